/**
 * The library runs on the Deno of its user. So the tests of all that depends on the runtime also run
 * on the oldest supported Deno and on the newest one of npm, which `.ci/run` installs. `OLDEST_DENO`
 * and `NEWEST_DENO` can name other programs.
 */

import assert from "node:assert/strict";
import { folderOf } from "../../tools/module_graph.ts";
import { ROOT } from "../../tools/paths.ts";
import { testFilesUnder } from "../../tools/test_files.ts";
import { program, testWith } from "../support/needs.ts";
import { NEWEST_DENO, OLDEST_DENO } from "../support/other_denos.ts";

async function run(deno: string, args: string[]): Promise<string> {
  const command = new Deno.Command(deno, { args, cwd: ROOT, env: { NO_COLOR: "1" } });
  const { success, stdout, stderr } = await command.output();
  const printed = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
  assert.ok(success, printed.replace(/^.* \.\.\. ok .*\n/gm, ""));
  return printed;
}

for (const { age, deno, install } of [OLDEST_DENO, NEWEST_DENO]) {
  // All tests run on the pinned version anyway.
  if (await run(deno, ["-V"]).catch(() => "") === `deno ${Deno.version.deno}\n`) continue;
  const needs = [program(`the ${age} Deno: ${install}`, deno, "--version")];
  for (const folder of ["contract", "server/platform", "server", "client", "embedding"]) {
    testWith(`tests/${folder} passes on the ${age} Deno`, needs, async () => {
      const files = testFilesUnder(`tests/${folder}`).filter((one) =>
        folderOf(one.replace("tests", "src")) === folder && !import.meta.url.endsWith(one)
      );
      await run(deno, ["test", "-A", "--no-check", ...files]);
    });
  }
}
