/** The command keva watch with a slow program. */

import assert from "node:assert/strict";
import { KevaClient } from "../../src/mod.ts";
import { BINARY, clusterTest } from "./support/cluster.ts";
import { RunningProcess } from "./support/process.ts";

clusterTest(
  "a program that is too slow for keva watch gets the changes without gaps up to a reset",
  { nodes: 1, settings: "[storage]\nhistory_bytes = 1048576\n" },
  async ({ cluster }) => {
    await cluster.start();
    const client = new KevaClient({ endpoints: [cluster.endpoints], timeoutMs: 60_000 });
    const from = String((await client.put("w/0", "")).revision);
    const script = 'echo "$KEVA_WATCH_EVENT $KEVA_WATCH_KEY"; until [ -e go ]; do sleep 0.05; done';
    const args = ["watch", "w/", "--from", from, "-e", cluster.endpoints, "--", "sh", "-c", script];
    const watch = new RunningProcess(BINARY, { args, cwd: cluster.directory });
    try {
      await watch.line(/^put w\/0$/);
      // Far more than the buffers of the connection hold.
      const value = "x".repeat(10_000);
      for (let first = 1; first <= 5_000; first += 50) {
        const keys = Array.from({ length: 50 }, (_, i) => `w/${first + i}`);
        await client.txn({ then: keys.map((key) => ({ op: "put", key, value })) });
      }
      // Only replaced values fill the history.
      for (let left = 4; left > 0; left--) await client.put("other", "x".repeat(600_000));
      Deno.writeTextFileSync(`${cluster.directory}/go`, "");
      await watch.line(/^reset $/);
      await client.put("w/last", "");
      await watch.line(/^put w\/last$/);
      watch.signal("SIGTERM");
      assert.equal((await watch.end()).code, 0);
    } finally {
      await Promise.all([watch.kill(), client.close()]);
    }
    const events = watch.lines.filter((line) => !line.startsWith("keva: "));
    const before = events.slice(0, events.indexOf("reset "));
    assert.deepEqual(before, before.map((_, i) => `put w/${i}`));
    assert.match(watch.text, /^keva: warning: changes up to revision \d+ are missing/m);
  },
);
