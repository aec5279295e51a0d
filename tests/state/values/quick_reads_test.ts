/** Reads take the quick way when they can: through the cache, or without another thread. */

import assert from "node:assert/strict";
import type { Clock, Disk, DiskFile } from "../../../src/base/mod.ts";
import { encodeCommand, KvState } from "../../../src/state/kv/mod.ts";
import { nativeHash, realPorts } from "../../../src/server/platform/mod.ts";
import { ValueStore } from "../../../src/state/values/mod.ts";
import { FileReader } from "../../../src/state/values/reader.ts";
import { applyTo, itemIn } from "../../support/state.ts";

/** Returns a function that tries a blocking read of a given duration, and then waits twice as long. */
function timedReads(): (ms: number) => boolean {
  let [nowMs, nextMs] = [0, 0];
  const file: Partial<DiskFile> = {
    readAt: (_, { length }) => {
      nowMs += nextMs;
      return length;
    },
  };
  const disk: Partial<Disk> = { open: () => file as DiskFile };
  const folder = { disk: disk as Disk, clock: { now: () => nowMs } as Clock, path: "values" };
  const reader = new FileReader(folder, { neverBlocks: false });
  return (ms) => {
    nextMs = ms;
    const bytes = reader.readNow(1, 0, 8);
    nowMs += 2 * ms;
    return bytes !== undefined;
  };
}

function afterQuickReads(): (ms: number) => boolean {
  const read = timedReads();
  for (let left = 10_000; left > 0; left--) assert.ok(read(0.005));
  return read;
}

Deno.test("reads go on blocking if a rare one is interrupted by another process", () => {
  const read = afterQuickReads();
  for (let at = 0; at < 10_000; at++) assert.ok(read(at % 200 === 0 ? 4 : 0.005));
});

Deno.test("reads soon stop blocking when the disk becomes slow, and at once if it hangs", () => {
  const [slow, hanging] = [afterQuickReads(), afterQuickReads()];
  assert.equal(Array.from({ length: 10 }, () => slow(10)).filter(Boolean).length, 5);
  assert.deepEqual([hanging(500), hanging(500)], [true, false]);
});

Deno.test("a value that was just written is read from the cache", async () => {
  const [{ disk, clock }, hash, path] = [realPorts(), nativeHash(), Deno.makeTempDirSync()];
  const settings = { fileBytes: 4_096, cacheBytes: 65_536, neverBlocks: true };
  const values = new ValueStore({ hash, folder: { disk, clock, path }, settings });
  values.begin(assert.fail);
  const state = KvState.empty(hash, values);
  const [key, value] = [Uint8Array.of(1), new Uint8Array(100).fill(7)];
  const put = { kind: "put", key, value, contentType: "" } as const;
  applyTo(state, 1, encodeCommand({ checks: [], mutations: [put] }));
  assert.ok((await values.sync(state.freeze().files)).ok);
  assert.deepEqual(itemIn(state, key)?.value, value);
  await values.close();
  Deno.removeSync(path, { recursive: true });
});
