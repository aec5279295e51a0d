/** A command beyond the limits of the log must not reach it, whichever node has made it. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import { type Command, type Mutation, raiseLevelCommand } from "../../../src/state/kv/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

const key = utf8("k");
const PUT = { kind: "put", key, value: key, contentType: "" } as const;
const RECORD = { kind: "setRecord", of: "setting", name: "n", body: key } as const;
const write = (...mutations: Mutation[]): Command => ({ checks: [], mutations });
const longest = { ...PUT, value: new Uint8Array(limits.valueBytesCeiling) };

const INVALID: Record<string, Command> = {
  "a long record": write({ ...RECORD, body: new Uint8Array(limits.recordBodyBytesMax + 1) }),
  "a record without a name": write({ ...RECORD, name: "" }),
  "an empty key": write({ ...PUT, key: utf8("") }),
  "a long key": write({ ...PUT, key: new Uint8Array(limits.keyBytesMax + 1) }),
  "a long content type": write({ ...PUT, contentType: "t".repeat(256) }),
  "no lifetime": write({ ...PUT, lifetime: { afterMs: 0 } }),
  "a long command": write(longest, longest),
  "a count that does not fit its field": { checks: [], mutations: new Array(2 ** 16).fill(PUT) },
  "a long name of the request": { ...write(PUT), request: "r".repeat(257) },
  "a long lease": { action: { kind: "grant", id: 1n, ttlMs: limits.leaseTtlMsMax + 1 } },
  "an unknown level": raiseLevelCommand([], LEVELS.max + 1),
};

Deno.test("leader and followers refuse their own commands beyond the limits, and go on", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  for (const id of cluster.ids) {
    for (const [what, command] of Object.entries(INVALID)) {
      const deadlineAt = cluster.clock.now() + 5_000;
      const answer = await cluster.wait(cluster.node(id).execute(command, deadlineAt));
      assert.ok(!answer.ok, what);
      assert.deepEqual(
        [answer.error.code, answer.error.effect],
        ["parameterInvalid", "none"],
        what,
      );
    }
    assert.equal(valueOf(await cluster.put(id, "k", "v")).kind, "writeApplied");
  }
  await cluster.converged();
});
