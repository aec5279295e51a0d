/**
 * Golden scripts of the Raft core. Their transcripts show what each node sends, stores and commits.
 *
 * `KEVA_UPDATE=1 npx deno test -A tests/consensus/raft` updates the transcripts. Review the changes like
 * code, because the transcripts define the correct behaviour.
 */

import assert from "node:assert/strict";
import { UPDATE } from "../../support/golden.ts";
import { diffLines } from "./harness/diff.ts";
import { formatScript, parseScript, runScript } from "./harness/script.ts";

const SCRIPTS = new URL("./scripts/", import.meta.url);

const names = [...Deno.readDirSync(SCRIPTS)].map(({ name }) => name).sort();

for (const name of names) {
  Deno.test(name.replace(/\.txt$/, ""), () => {
    const file = new URL(name, SCRIPTS);
    const { source, expected } = parseScript(Deno.readTextFileSync(file));
    assert.match(source, /^# \S/, "a script begins by saying what it shows");
    const actual = runScript(source);
    if (UPDATE) return Deno.writeTextFileSync(file, formatScript({ source, expected: actual }));
    assert.ok(actual === expected, `${name}\n${diffLines(expected, actual)}`);
  });
}
