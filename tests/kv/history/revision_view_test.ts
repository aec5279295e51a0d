/** Earlier revisions, and the changes of whole entries, compared with a model that keeps them all. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../src/base/mod.ts";
import {
  encodeCommand,
  type KeyOrRange,
  type KeyRange,
  KvState,
  type RevisionView,
  type StoredItem,
  withValue,
} from "../../../src/kv/mod.ts";
import { nativeHash } from "../../../src/platform/mod.ts";
import { valueIn } from "../../support/state.ts";
import { withLimits } from "../../support/with_limits.ts";
import { byKey, eventOf, type Row, rowOf } from "../revision_model.ts";
import { forTwins, reloaded, type Twins } from "../twins.ts";

/** Some entries are applied between the calls of a read, as on a node. False: it is forgotten. */
function prepare(
  twins: Twins,
  view: RevisionView,
  { keys, reverse, seen }: { keys: KeyOrRange; reverse?: boolean; seen: Set<string> },
): boolean {
  if (twins.random.chance(1, 4)) twins.run(1);
  while (true) {
    const readiness = view.prepare(keys, reverse);
    assert.ok(typeof readiness === "string");
    seen.add(readiness);
    assert.equal(readiness === "forgotten", view.revision < twins.state.history.floor);
    if (readiness !== "behind") return readiness === "ready";
  }
}

function checkPast(twins: Twins, seen: Set<string>): void {
  const { actions, model, random } = twins;
  const revision = Math.min(actions.revision(), model.applied);
  const [key, range, reverse] = [actions.key(), actions.range(), random.chance(1, 2)];
  const wanted = model.rowsAt(revision, range);

  const view = twins.state.at(revision);
  const rowsOf = (items: StoredItem[]) =>
    items.map((one) => rowOf(one.key, withValue(one, valueIn(twins.state, one))));

  if (!prepare(twins, view, { keys: key, seen })) return;
  const stored = view.get(key);
  assert.deepEqual(rowsOf(stored ? [stored] : []), model.rowsAt(revision, key));

  let count = 0;
  for (let rest: KeyRange | null = range; rest !== null;) {
    if (!prepare(twins, view, { keys: rest, seen })) return;
    const part = view.count(rest);
    count += part.count;
    if ((rest = part.rest) !== null) seen.add("cut count");
  }
  assert.equal(count, wanted.length);

  const rows: Row[] = [];
  for (let rest: KeyRange | null = range; rest !== null;) {
    if (!prepare(twins, view, { keys: rest, reverse, seen })) return;
    const part = view.page(rest, reverse, random.between(1, 4));
    rows.push(...rowsOf(part.items));
    if ((rest = part.rest) !== null) seen.add(reverse ? "cut down" : "cut up");
  }
  assert.deepEqual(rows, reverse ? wanted.toReversed() : wanted);
}

for (const historyBytes of [2_000, 1_000_000]) {
  Deno.test(`KvState.at() gives every revision that a history of ${historyBytes} bytes has`, async () => {
    const seen = new Set<string>();
    await withLimits(
      { historyBytes, historyBlockBytes: 300, rangeChangesPerTurnMax: 2 },
      () =>
        forTwins(20, (twins) => {
          twins.run(5);
          twins.raise();
          for (let round = 0; round < 30; round++) {
            twins.run(twins.random.below(6));
            if (twins.random.chance(1, 20)) twins.state = reloaded(twins.state);
            checkPast(twins, seen);
          }
        }),
    );
    const all = ["behind", "cut count", "cut down", "cut up", "forgotten", "ready"];
    assert.deepEqual([...seen].sort(), all);
  });
}

Deno.test("ChangeReader.entriesSince() gives one change for each key and entry, and whole entries", () =>
  withLimits({ historyBytes: 5_000, historyBlockBytes: 100 }, () =>
    forTwins(30, async (twins) => {
      const { actions, model, random, state: { history, changes } } = twins.raise();
      for (let round = 0; round < 30; round++) {
        twins.run(2);
        const after = Math.min(actions.revision(), model.applied);
        const query = {
          range: actions.range(),
          upTo: random.between(after, model.applied),
          countMax: actions.pick([1, 3, Infinity]),
          bytesMax: actions.pick([1, 30, Infinity]),
          wantsPrevious: true,
        };
        const batch = await changes.entriesSince(after, query);
        assert.equal(batch === null, after < history.floor);
        if (batch === null) continue;
        assert.ok(batch.upTo <= query.upTo && (batch.upTo > after || after === query.upTo));
        const wanted = model.events(query.range, after, batch.upTo);
        assert.deepEqual(byKey(batch.changes.map(eventOf)), wanted);
      }
    })));

Deno.test("reads of earlier revisions share a limit on their memory, which idle ones give back", () =>
  withLimits({ changedKeysBytesMax: 300_000 }, () => {
    const state = new KvState(nativeHash());
    for (let at = 0; at < 3_000; at++) {
      const put = { kind: "put", key: utf8(`${at}`), value: utf8(""), contentType: "" } as const;
      state.apply(at + 1, encodeCommand({ checks: [], mutations: [put] }));
    }
    for (const revision of [10, 20, 30]) {
      const view = state.at(revision);
      let count = 0;
      for (let rest: KeyRange | null = { start: utf8(""), end: null }; rest !== null;) {
        if (view.prepare(rest) !== "ready") continue;
        assert.ok(state.viewBytes <= limits.changedKeysBytesMax);
        const part = view.count(rest);
        [count, rest] = [count + part.count, part.rest];
      }
      assert.equal(count, revision);
    }
    assert.ok(state.viewBytes > 0);
    for (const timeMs of [0, 60_000]) state.tidy(timeMs);
    assert.equal(state.viewBytes, 0);
  }));
