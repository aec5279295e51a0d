/** The workflows for GitHub. */

import assert from "node:assert/strict";
import { parse } from "yaml";
import { TARGETS } from "../../tools/build.ts";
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

Deno.test("a draft waits for CI, and for a cluster of every binary", () => {
  const { jobs } = parse(Deno.readTextFileSync(`${ROOT}/.github/workflows/release.yml`));
  assert.deepEqual(jobs.draft.needs, ["ci", "smoke"]);
  const tried: { target: string }[] = jobs.smoke.strategy.matrix.include;
  assert.deepEqual(tried.map(({ target }) => target), TARGETS);
});
