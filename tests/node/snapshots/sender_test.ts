/** How fast snapshots are sent. */

import assert from "node:assert/strict";
import { type Log, ok } from "../../../src/base/mod.ts";
import { SnapshotSender } from "../../../src/node/snapshots/sender.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import type { InstallSnapshotMessage } from "../../../src/consensus/raft/mod.ts";
import type { SnapshotStore } from "../../../src/storage/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const SIZE_BYTES = 32 * 1024 * 1024;

Deno.test("SnapshotSender limits the rate for a learner, unless it cannot catch up", async () => {
  const clock = new VirtualClock();
  const position = { index: 9, term: 1 };
  const readRaw = (_: number, length: number) => ok(new Uint8Array(length));
  let isOpen = false;
  const reader = { head: {}, sizeBytes: SIZE_BYTES, readRaw, close: () => isOpen = false };
  const sender: SnapshotSender = new SnapshotSender({
    clock,
    hash: nativeHash(),
    log: { info: () => {} } as unknown as Log,
    store: { open: () => ok(reader), isDamaged: () => false } as unknown as SnapshotStore,
    send: (to, { term, attempt, offset: from, bytes }) => {
      const offset = from + bytes.length;
      const ack = { term, attempt, position, offset, done: offset === SIZE_BYTES };
      clock.soon(() => sender.acknowledged(to, { kind: "snapshotAck", ...ack }));
      return true;
    },
    isVoter: (id) => id === "voter",
    onFailure: assert.fail,
    onSuspect: assert.fail,
    timeoutMs: 5_000,
  });
  const secondsTo = async (to: string) => {
    const startedAt = clock.now();
    isOpen = true;
    sender.start({ to, term: 1, snapshot: { position } } as InstallSnapshotMessage);
    await clock.until(() => !isOpen);
    return Math.round((clock.now() - startedAt) / 1_000);
  };
  assert.equal(await secondsTo("voter"), 0);
  assert.deepEqual([await secondsTo("learner"), await secondsTo("learner")], [1, 0]);
  await clock.advance(60_000);
  assert.equal(await secondsTo("learner"), 1);
});
