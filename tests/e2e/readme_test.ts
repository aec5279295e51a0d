/** Runs every command of the README and of the pages for beginners in order, in a clean copy. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { CURL, need, NPM_REGISTRY, testWith } from "../support/needs.ts";
import { isFree } from "../support/ports.ts";
import { commandsOf, Terminal } from "./support/readme.ts";
import { copyTree } from "./support/tree.ts";

const PAGES = [
  "README.md",
  "docs/http.md",
  "docs/command_line.md",
  "docs/cluster.md",
  "docs/operations.md",
];

/** The ports of the example configuration, which the commands use. */
const PORTS = [3801, 3802, 3803, 3811, 3812, 3813];
const FREE_PORTS = need(`the ports ${PORTS.join(", ")}`, () => PORTS.every(isFree));

/** The expected output of commands. Each row must match a command. */
const ANSWERS: readonly [command: RegExp, output: RegExp][] = [
  [/^curl -X PUT .*"hello"/, /"done":"true"/],
  [/^curl \S+:3802\S+greeting$/, /hello$/],
  [/^curl -i \S+:3802\S+greeting$/, /200 OK[\s\S]*keva-consistency: linearizable[\s\S]*hello$/i],
  [/If-None-Match/, /HTTP\/1\.1 412/],
  [/storage\/keys/, /"key":"greeting","revision":\d+,[^}]*"value":"hello"/],
  [/storage\/txn/, /"branch":"then","results":\[\{"value":"\d+"/],
  [/Idempotency-Key.*:3801/, /HTTP\/1\.1 200/],
  [/Idempotency-Key.*:3802/, /idempotency-replayed: true/i],
  [/storage\/watch/, /event: put\n[^]*"value":"hello"[^]*event: synced/],
  [/^curl -X DELETE \S+storage/, /"existed":true/],
  [/^curl -X DELETE \S+leases/, /"revision":\d+/],
  [/^curl -i \S+:3801\S+greeting$/, /HTTP\/1\.1 204/],
  [/consistency=stale/, /keva-consistency: stale/i],
  [/keva check-config/, /./],
  [/keva get greeting/, /^hello$/],
  [/keva import/, /^stored \d items\nto undo revisions? .*: keva revert .*$/],
  [/keva drain host3$/, /^host3 is safe to stop: host1 and host2 have all data\.$/m],
  [/keva drain host3 --undo/, /^host3 is no longer drained\.$/m],
  [/keva status/, /All 3 nodes are up/],
];

testWith("README and pages for beginners: every command works as printed, in order", [
  CURL,
  NPM_REGISTRY,
  FREE_PORTS,
], typeAll);

async function typeAll(): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "keva-e2e-" });
  copyTree(ROOT, directory);
  const terminal = new Terminal(directory, { npm_config_prefer_offline: "true" });
  const unneeded = new Set(ANSWERS);
  try {
    for (const command of PAGES.flatMap(commandsOn)) {
      const startedAt = performance.now();
      const { output } = await terminal.type(command);
      console.log(`$ ${command}  # ${Math.round(performance.now() - startedAt)} ms`);
      for (const answer of ANSWERS.filter(([pattern]) => pattern.test(command))) {
        assert.match(output, answer[1], command);
        unneeded.delete(answer);
      }
    }
    assert.deepEqual([...unneeded].map(([pattern]) => pattern.source), []);
  } finally {
    await terminal.interrupt();
    await Deno.remove(directory, { recursive: true });
  }
}

/** Without the text that only packages show. */
function commandsOn(page: string): string[] {
  const text = Deno.readTextFileSync(`${ROOT}/${page}`);
  return commandsOf(text.replaceAll(/^<!-- package$[^]*?^-->$/gm, ""));
}
