/** Earlier revisions, and the changes of whole entries, compared with a model that keeps them all. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../src/base/mod.ts";
import type { KeyRange, KvState, RevisionView } from "../../../src/kv/mod.ts";
import { withLimits } from "../../support/with_limits.ts";
import { byKey, type Event, eventOf, type Row, rowOf, rowsOf } from "../revision_model.ts";
import { forTwins, reloaded, Twins } from "../twins.ts";

/** Some entries are applied between the calls of a read, as on a node. Null: it is forgotten. */
function viewOf(twins: Twins, revision: number, seen: Set<string>): RevisionView | null {
  while (true) {
    if (twins.random.chance(1, 4)) twins.run(1);
    const past = twins.state.at(revision);
    seen.add(typeof past === "string" ? past : "read");
    assert.equal(past === "forgotten", revision < twins.state.history.pastFloor);
    if (past !== "indexing") return past === "forgotten" ? null : past;
  }
}

function checkPast(twins: Twins, seen: Set<string>): void {
  const { actions, model, random } = twins;
  const revision = Math.min(actions.revision(), model.applied);
  const [key, range, reverse] = [actions.key(), actions.range(), random.chance(1, 2)];
  const wanted = model.rowsAt(revision, range);

  const past = viewOf(twins, revision, seen);
  if (past === null) return;
  const item = past.get(key);
  assert.deepEqual(item ? [rowOf(key, item)] : [], model.rowsAt(revision, key));

  let count = 0;
  for (let rest: KeyRange | null = range; rest !== null;) {
    const part: ReturnType<RevisionView["count"]> | undefined = viewOf(twins, revision, seen)
      ?.count(rest);
    if (part === undefined) return;
    count += part.count;
    if ((rest = part.rest) !== null) seen.add("cut count");
  }
  assert.equal(count, wanted.length);

  const rows: Row[] = [];
  for (let rest: KeyRange | null = range; rest !== null;) {
    const part: ReturnType<RevisionView["page"]> | undefined = viewOf(twins, revision, seen)
      ?.page(rest, reverse, random.between(1, 4));
    if (part === undefined) return;
    rows.push(...rowsOf(part.items));
    if ((rest = part.rest) !== null) seen.add(reverse ? "cut down" : "cut up");
  }
  assert.deepEqual(rows, reverse ? wanted.toReversed() : wanted);
}

for (const changes of [6, 40, 10_000]) {
  Deno.test(`KvState.at() gives every revision that a history of ${changes} changes has`, async () => {
    const bytes = changes * limits.changeBytesMin;
    const small = { historyBytes: bytes, extendedHistoryBytes: 2 * bytes };
    const seen = new Set<string>();
    await withLimits({ ...small, rangeChangesPerTurnMax: 2 }, () =>
      forTwins(30, (twins) => {
        twins.run(5);
        twins.raise();
        for (let round = 0; round < 30; round++) {
          twins.run(twins.random.below(6));
          if (twins.random.chance(1, 20)) twins.state = reloaded(twins.state);
          checkPast(twins, seen);
        }
      }));
    const all = ["cut count", "cut down", "cut up", "forgotten", "indexing", "read"];
    assert.deepEqual([...seen].sort(), all);
  });
}

Deno.test("KvState.at() is right when the history has reused its pages and slabs", async () => {
  const bytes = 3_000 * limits.changeBytesMin;
  await withLimits({ historyBytes: bytes, extendedHistoryBytes: bytes }, () => {
    const twins = new Twins().raise();
    while (twins.state.history.log.end < 9_000) {
      twins.run(50);
      checkPast(twins, new Set());
    }
    const { state, model, actions: { all } } = twins;
    const { floor } = state.history;
    assert.ok(floor > 0);
    assert.deepEqual(
      rowsOf(indexed(state, floor).page(all, false, 99).items),
      model.rowsAt(floor, all),
    );
    assert.deepEqual(byKey(eventsAfter(state, floor)), model.events(all, floor));
  });
});

Deno.test("History.entriesSince() gives one change for each key and entry, and whole entries", async () => {
  const bytes = 30 * limits.changeBytesMin;
  await withLimits(
    { historyBytes: bytes, extendedHistoryBytes: bytes },
    () =>
      forTwins(60, (twins) => {
        const { actions, model, random, state: { history } } = twins.raise();
        for (let round = 0; round < 30; round++) {
          twins.run(2);
          const after = Math.min(actions.revision(), model.applied);
          const query = {
            range: actions.range(),
            upTo: random.between(after, model.applied),
            countMax: actions.pick([1, 3, Infinity]),
            bytesMax: actions.pick([1, 30, Infinity]),
          };
          const batch = history.entriesSince(after, query);
          assert.equal(batch === null, after < history.pastFloor);
          if (batch === null) continue;
          assert.ok(batch.upTo <= query.upTo && (batch.upTo > after || after === query.upTo));
          const wanted = model.events(query.range, after, batch.upTo);
          assert.deepEqual(byKey(batch.changes.map(eventOf)), wanted);
        }
      }),
  );
});

Deno.test("History frees memory after a compaction, but keeps the compacted revision", async () => {
  const bytes = 2 * limits.changeBytesMin;
  await withLimits({ historyBytes: bytes }, () => {
    const twins = new Twins().raise();
    const { state, model, actions: { all } } = twins;
    const key = utf8("a");
    const put = { kind: "put", key, value: key, lease: 0n, returnsPrevious: false } as const;
    for (let count = 0; count < 9; count++) twins.apply({ action: put });
    twins.apply({ action: { kind: "delete", keys: key, returnsPrevious: false } });
    const deletion = state.applied;
    for (let count = 0; count < 9; count++) twins.apply({ action: put });
    assert.equal(state.history.floor, 0);
    twins.apply({ action: { kind: "compact", revision: deletion } });
    twins.apply({ action: put });
    assert.equal(state.history.floor, deletion - 1);
    assert.equal(indexed(state, deletion).get(key), undefined);
    assert.deepEqual(eventsAfter(state, deletion - 1), model.events(all, deletion - 1));
  });
});

function indexed(state: KvState, revision: number): RevisionView {
  const past = state.at(revision);
  assert.ok(past !== "forgotten");
  return past === "indexing" ? indexed(state, revision) : past;
}

function eventsAfter({ history, applied }: KvState, revision: number): Event[] {
  const range = { start: utf8(""), end: null };
  const query = { range, upTo: applied, countMax: Infinity, bytesMax: Infinity };
  return history.entriesSince(revision, query)?.changes.map(eventOf) ?? [];
}
