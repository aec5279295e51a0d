/** The workflows for GitHub. */

import assert from "node:assert/strict";
import { filesUnder, ROOT } from "../../tools/paths.ts";
import { program, testWith } from "../support/needs.ts";

const ACTIONLINT = program("actionlint (conda-forge)", "actionlint", "-version");

testWith("actionlint accepts the workflows", [ACTIONLINT], async () => {
  const args = filesUnder(".github/workflows");
  assert.notDeepEqual(args, []);
  const { code, stdout, stderr } = await new Deno.Command("actionlint", { args, cwd: ROOT })
    .output();
  assert.equal(code, 0, new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr));
});
