/** keva drain with a cluster in memory. */

import assert from "node:assert/strict";
import { on, withCluster } from "../machines.ts";

Deno.test("drain says that a node is safe to stop, or why it is not", () =>
  withCluster(async (cluster) => {
    const keva = (...args: string[]) => on(cluster, args);
    const safe = "n1 is safe to stop: n2 and n3 have all data.\n";
    assert.deepEqual(await keva("drain", "n1", "--timeout", "60"), {
      exit: 0,
      stdout: safe,
      stderr: "",
    });
    const refused = await keva("get", "k", "--timeout", "0.2");
    assert.equal(refused.exit, 1);
    assert.match(refused.stderr, /^keva: this node was drained, to be stopped\. Send the request/);
    const status = await keva("status");
    assert.match(status.stdout, /\nn1 is drained: it serves no clients until it restarts\.\n/);
    assert.equal(status.exit, 0);
    const back = await keva("drain", "n1", "--undo");
    assert.deepEqual(back, { exit: 0, stdout: "n1 is no longer drained.\n", stderr: "" });
    assert.equal((await keva("put", "k", "v")).exit, 0);

    await cluster.stop("n3");
    const needed = await keva("drain", "n1", "--timeout", "5");
    assert.deepEqual([needed.exit, needed.stdout], [1, ""]);
    assert.match(
      needed.stderr,
      /^keva: without n1, . of 3 nodes would be healthy and up to date, and writes need 2: .*n3 cannot be reached\. Let the other nodes catch up/,
    );
    assert.equal((await keva("put", "k", "w")).exit, 0);
    const unknown = await keva("drain", "n\x1b4");
    assert.equal(unknown.exit, 1);
    assert.equal(
      unknown.stderr,
      "keva: the cluster has no node n\\u{1b}4. Its nodes are n1, n2, n3.\n",
    );
  }, 3));
