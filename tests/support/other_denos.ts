/** The oldest supported Deno and the newest one, which `.ci/run` installs. */

import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { homedir } from "node:os";

type OtherDeno = {
  readonly age: string;
  readonly deno: string;
  readonly install: string;
  installIfMissing(): void;
};

export const CACHE = `${Deno.env.get("XDG_CACHE_HOME") ?? `${homedir()}/.cache`}/keva`;

export const OLDEST_DENO = otherDeno("oldest", {
  version: "2.7.14",
  prefix: `${CACHE}/oldest-deno`,
});
export const NEWEST_DENO = otherDeno("newest", { version: "latest", prefix: `${CACHE}/deno` });

function otherDeno(
  age: string,
  { version, prefix }: { version: string; prefix: string },
): OtherDeno {
  const given = Deno.env.get(`${age.toUpperCase()}_DENO`);
  const deno = given ?? `${prefix}/node_modules/.bin/deno`;
  const args = ["install", "--prefix", prefix, `deno@${version}`];
  const installIfMissing = () => {
    if (given === undefined && !existsSync(deno)) execFileSync("npm", args);
  };
  return { age, deno, install: `npm ${args.join(" ")}`, installIfMissing };
}
