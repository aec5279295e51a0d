/** The oldest supported Deno and the newest one, which `.ci/run` installs. */

import { homedir } from "node:os";

type OtherDeno = { readonly age: string; readonly deno: string; readonly install: string };

const CACHE = `${Deno.env.get("XDG_CACHE_HOME") ?? `${homedir()}/.cache`}/keva`;

export const OLDEST_DENO = otherDeno("oldest", {
  version: "2.7.14",
  prefix: `${CACHE}/oldest-deno`,
});
export const NEWEST_DENO = otherDeno("newest", { version: "latest", prefix: `${CACHE}/deno` });

function otherDeno(
  age: string,
  { version, prefix }: { version: string; prefix: string },
): OtherDeno {
  const deno = Deno.env.get(`${age.toUpperCase()}_DENO`) ?? `${prefix}/node_modules/.bin/deno`;
  return { age, deno, install: `npm install --prefix ${prefix} deno@${version}` };
}
