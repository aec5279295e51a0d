/** The limits of what is applied, or forwarded, at once. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../src/base/mod.ts";
import { encodeCommand, KvState, type Step } from "../../../src/state/kv/mod.ts";
import { Applier } from "../../../src/node/core/applier.ts";
import { ReplicaState } from "../../../src/node/core/replica_state.ts";
import { PendingWrites } from "../../../src/node/writes/pending_writes.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { type Entry, LOG_START, type Raft } from "../../../src/consensus/raft/mod.ts";
import type { SnapshotStore } from "../../../src/storage/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/** An applier, and a log of committed entries. */
function worldOf(payloads: readonly Uint8Array[], state = new KvState(nativeHash())) {
  const entries = payloads.map((payload, at): Entry => (
    { index: at + 1, term: 1, kind: "command", payload }
  ));
  const raft = {
    commit: entries.length,
    entries: (from: number, to: number, { countMax }: { countMax: number }) =>
      entries.slice(from - 1, Math.min(to, from - 1 + countMax)),
    applied: () => {},
  } as unknown as Raft;
  const ignore = () => {};
  const hooks = {
    onApplied: ignore,
    onRestored: ignore,
    onDropped: ignore,
    onFailure: ignore,
    onResumed: ignore,
    onUnreadable: () => Promise.resolve(),
  };
  const hash = nativeHash();
  const snapshots = {} as SnapshotStore;
  const replica = new ReplicaState(raft);
  const options = { clock: new VirtualClock(), hash, snapshots, levelMax: 2, replica, hooks };
  const start = { position: LOG_START, membership: { voters: [], learners: [] } };
  return { raft, applier: new Applier(options, { kv: state, ref: start, changes: 0 }) };
}

function transaction(steps: readonly Step[]): Uint8Array {
  return encodeCommand({ checks: [], steps, elseSteps: [] });
}

Deno.test("Applier.advance() applies fewer entries per turn if they take much work", () => {
  const append = (bytes: number): Step => (
    { kind: "append", key: utf8("k"), value: new Uint8Array(bytes), bytesMax: 8 * 1024 * 1024 }
  );
  const grow = new Array<Step>(2).fill(append(0));
  const heavy = new Array(10).fill(transaction(grow));
  const { raft, applier } = worldOf([transaction([append(4 * 1024 * 1024)]), ...heavy]);
  const turns: number[] = [];
  for (let more = true; more;) {
    const before = applier.applied;
    more = applier.advance(raft);
    turns.push(applier.applied - before);
  }
  assert.equal(applier.applied, 11);
  // Each entry counts as 16 MiB of work, 8 to plan and 8 to write, which is the limit of a turn.
  assert.ok(turns.every((entries) => entries <= 2), turns.join(" "));
  // A start would write all of these values again, so they count towards the next snapshot.
  assert.ok(applier.sinceSnapshot.bytes >= 11 * 4 * 1024 * 1024);
});

Deno.test("Applier.sinceSnapshot counts each changed item, and each entry that changes none", () => {
  const put = (key: string): Step => ({
    kind: "put",
    key: utf8(key),
    value: utf8("v"),
    contentType: "",
  });
  const { raft, applier } = worldOf([transaction(["a", "b", "c"].map(put)), transaction([])]);
  applier.advance(raft);
  const { entries, changes } = applier.sinceSnapshot;
  assert.deepEqual({ entries, changes }, { entries: 2, changes: 4 });
});

Deno.test("Applier.advance() applies cheap entries up to the limit on their number", () => {
  const put = transaction([{ kind: "put", key: utf8("k"), value: utf8("v"), contentType: "" }]);
  const { raft, applier } = worldOf(new Array(limits.applyEntriesPerTurnMax + 1).fill(put));
  assert.equal(applier.advance(raft), true);
  assert.equal(applier.applied, limits.applyEntriesPerTurnMax);
  assert.equal(applier.advance(raft), false);
});

Deno.test("Applier.advance() plans no later entry while one waits for its values", () => {
  const state = new KvState(nativeHash());
  const keys = Array.from({ length: 100 }, (_, at) => utf8(`k${at}`));
  const puts = keys.map((key): Step => ({ kind: "put", key, value: utf8("v"), contentType: "" }));
  const gets = transaction(keys.map((key) => ({ kind: "get", key })));
  const { raft, applier } = worldOf([transaction(puts), ...new Array(250).fill(gets)], state);
  let requested = 0;
  state.values.readNow = () => undefined;
  state.values.readEach = (places) => (requested += places.length, new Promise(() => {}));
  applier.advance(raft);
  assert.equal(applier.applied, 1);
  assert.ok(state.work < 4 * keys.length, `${state.work}`);
  assert.ok(requested > keys.length, "the values of the next entries are read meanwhile");
  assert.ok(requested < limits.applyEntriesPerTurnMax + 2 * keys.length, `${requested}`);
});

Deno.test("PendingWrites.forward() limits each frame so that the outcomes also fit into one", () => {
  const pending = new PendingWrites(1);
  const outcomeBytesMax = limits.transactionResultBytesMax;
  for (let i = 0; i < 50; i++) {
    const command = Uint8Array.of(1);
    pending.push({ command, outcomeBytesMax, deadlineAt: 1_000, settle: () => {} });
  }
  const frames: number[] = [];
  pending.forward("n2", 0, (_to, { commands }) => frames.push(commands.length) > 0);
  assert.equal(frames.reduce((sum, count) => sum + count), 50);
  for (const count of frames) assert.ok(count * outcomeBytesMax < limits.peerFrameBytesMax);
});
