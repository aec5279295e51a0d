/** Items take about the memory that the quota counts for them, and next to none of V8's heap. */

import assert from "node:assert/strict";
import { ROOT } from "../../../../tools/paths.ts";

/** Runs in its own process, because other tests share the heap of this one. */
const MEASURE = `
import { utf8 } from "${ROOT}/src/base/mod.ts";
import { encodeCommand, KvState, raiseLevelCommand } from "${ROOT}/src/state/kv/mod.ts";
import { nativeHash } from "${ROOT}/src/server/platform/hash.ts";
import { ValueStore } from "${ROOT}/src/state/values/mod.ts";
const memory = () => (gc(), gc(), Deno.memoryUsage());
const states = [];
const found = {};
for (const [keyBytes, count] of [[32, 40_000], [2_000, 4_000]]) {
  for (const kind of ["ttl", "lease"]) {
    const [hash, settings] = [nativeHash(), { fileBytes: 16_384, cacheBytes: 0 }];
    const state = KvState.empty(hash, new ValueStore({ hash, settings }));
    states.push(state);
    state.history.bytesMax = 0;
    const apply = (command) => state.apply(state.applied + 1, encodeCommand(command));
    apply(raiseLevelCommand([], 3));
    for (let id = 1n; id <= 8n; id++) apply({ action: { kind: "grant", id, ttlMs: 1_000 } });
    const before = memory();
    for (let at = 0; at < count; at++) {
      const key = utf8(String(at * 7_919 % count).padStart(keyBytes, "0"));
      const lifetime = kind === "ttl" ? { afterMs: 1 + at % 100 } : { lease: BigInt(1 + at % 8) };
      apply({ checks: [], mutations: [{ kind: "put", key, value: key.subarray(0, 1), contentType: "", lifetime }] });
    }
    state.tidy(60_000);
    const after = memory();
    const heap = (after.heapUsed - before.heapUsed) / state.usedBytes;
    const buffers = (after.external - before.external) / state.usedBytes;
    found[kind + " " + keyBytes] = { size: state.size, count, heap, buffers };
  }
}
console.log(JSON.stringify(found));`;

Deno.test("items with an expiry time or a lease keep no second copy of their keys", async () => {
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--v8-flags=--expose-gc", MEASURE],
    cwd: ROOT,
  }).output();
  const text = new TextDecoder().decode(stdout);
  assert.notEqual(text, "", new TextDecoder().decode(stderr));
  const found: Record<string, Record<"size" | "count" | "heap" | "buffers", number>> = JSON.parse(
    text,
  );
  assert.equal(Object.keys(found).length, 4);
  for (const { size, count, heap, buffers } of Object.values(found)) {
    assert.ok(size === count && heap < 0.5 && heap + buffers < 1.8, text);
  }
});
