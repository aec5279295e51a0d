/** Runs every command of docs/data.md in order. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { clusterTest } from "./support/cluster.ts";
import { Operator } from "./support/page.ts";
import { commandsOf } from "./support/readme.ts";

/** The expected output of commands. Each row must match a command. */
const ANSWERS: readonly [command: RegExp, output: RegExp][] = [
  [/get colour/, /^red$/],
  [/--values/, /^colour\/apple +red\ncolour\/lemon +yellow\n$/],
  [/--delimiter/, /^colour\/\n$/],
  [/keva txn/, /"branch": ?"then"[^]*"existed": ?true[^]*"value": ?"1"/],
  [/lease list/, /\b[0-9a-f]{16}\b/],
];

clusterTest("docs/data.md: every command works as printed", {}, async ({ cluster }) => {
  await cluster.start();
  const user = new Operator(cluster, cluster.node("n1"));
  const unneeded = new Set(ANSWERS);
  for (const command of commandsOf(Deno.readTextFileSync(`${ROOT}/docs/data.md`))) {
    const { stdout } = await user.type(command);
    for (const answer of ANSWERS.filter(([pattern]) => pattern.test(command))) {
      assert.match(stdout, answer[1], command);
      unneeded.delete(answer);
    }
  }
  assert.deepEqual([...unneeded].map(([pattern]) => pattern.source), []);
});
