/**
 * The library runs on the Deno of its user. So the tests of all that depends on the runtime also run
 * on the newest Deno of npm, which `.ci/run` installs. `NEWEST_DENO` can name another program.
 */

import assert from "node:assert/strict";
import { homedir } from "node:os";
import { ROOT } from "../../tools/paths.ts";
import { testFilesUnder } from "../../tools/test_files.ts";
import { program, testWith } from "../support/needs.ts";

const FOLDER = `${Deno.env.get("XDG_CACHE_HOME") ?? `${homedir()}/.cache`}/keva/deno`;
const DENO = Deno.env.get("NEWEST_DENO") ?? `${FOLDER}/node_modules/.bin/deno`;
const NEWEST_DENO = program(
  `the newest Deno: npm install --prefix ${FOLDER} deno@latest`,
  DENO,
  "--version",
);

for (const folder of ["contract", "platform", "server", "client", "embedding"]) {
  testWith(`tests/${folder} passes on the newest Deno`, [NEWEST_DENO], async () => {
    const files = testFilesUnder(`tests/${folder}`).filter((one) => !import.meta.url.endsWith(one));
    const args = ["test", "-A", "--no-check", ...files];
    const command = new Deno.Command(DENO, { args, cwd: ROOT, env: { NO_COLOR: "1" } });
    const { success, stdout, stderr } = await command.output();
    const printed = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
    assert.ok(success, printed.replace(/^.* \.\.\. ok .*\n/gm, ""));
  });
}
