/** Earlier revisions, and the changes of whole entries, compared with a model that keeps them all. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import {
  encodeCommand,
  finish,
  type KeyRange,
  KvState,
  type RevisionView,
  searchChanges,
  type Steps,
  type StoredItem,
  withValue,
} from "../../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { valueIn } from "../../../support/state.ts";
import { withLimits } from "../../../support/with_limits.ts";
import { byKey, eventOf, type Row, rowOf } from "../revision_model.ts";
import { forTwins, reloaded, type Twins } from "../twins.ts";

/** Entries are applied and indexed between the steps of a read, as on a node. */
function run<T>(twins: Twins, view: RevisionView, steps: Steps<T>): T {
  while (true) {
    if (twins.random.chance(1, 12)) twins.run(1);
    if (twins.random.chance(1, 4)) finish(twins.state.history.index.extend());
    const { done, value } = steps.next();
    if (!done) continue;
    assert.equal(value === null, view.revision < twins.state.history.floor);
    return value;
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

  const stored = run(twins, view, view.get(key));
  if (stored === null) return void seen.add("forgotten");
  assert.deepEqual(rowsOf(stored ? [stored] : []), model.rowsAt(revision, key));

  const count = run(twins, view, view.count(range));
  if (count === null) return;
  assert.equal(count, wanted.length);

  const rows: Row[] = [];
  for (let rest: KeyRange | null = range; rest !== null;) {
    const next: KeyRange = rest;
    const part = run(twins, view, view.page(next, reverse, random.between(1, 4)));
    if (part === null) return;
    rows.push(...rowsOf(part.items));
    if ((rest = part.rest) !== null) seen.add(reverse ? "cut down" : "cut up");
  }
  assert.deepEqual(rows, reverse ? wanted.toReversed() : wanted);
}

for (const historyBytes of [2_000, 1_000_000]) {
  Deno.test(`KvState.at() gives every revision that a history of ${historyBytes} bytes has`, async () => {
    const seen = new Set<string>();
    await withLimits(
      { historyBytes, historyBlockBytes: 300, historyIndexFanout: 2 },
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
    const all = ["cut down", "cut up", "forgotten"];
    assert.deepEqual([...seen].sort(), all);
  });
}

Deno.test("ChangeReader.entriesSince() gives one change for each key and entry, and whole entries", () =>
  withLimits(
    {
      historyBytes: 5_000,
      historyBlockBytes: 100,
      historyIndexFanout: 2,
      watchBytesPerTurnMax: 900,
    },
    () =>
      forTwins(30, async (twins) => {
        const { actions, model, random, state: { history, changes } } = twins.raise();
        for (let round = 0; round < 30; round++) {
          twins.run(2);
          while (finish(history.index.extend()));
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
          const found = [...batch.changes];
          for await (const page of batch.long?.pages() ?? []) {
            found.push(...(await changes.load(page!, true))!);
          }
          assert.deepEqual(byKey(found.map(eventOf)), wanted);
        }
      }),
  ));

Deno.test("reads of the past examine little more after ten times as many other changes", () =>
  withLimits(
    { historyBlockBytes: 2_000, historyIndexFanout: 4, historyMemoryBytes: 0 },
    async () => {
      const state = new KvState(nativeHash());
      const put = (name: string) => {
        const one = { kind: "put", key: utf8(name), value: utf8("v"), contentType: "" } as const;
        state.apply(state.applied + 1, encodeCommand({ checks: [], mutations: [one] }));
      };
      for (let at = 0; at < 40; at++) put(`m/${at % 20}`);
      const [range, view] = [{ start: utf8("m/"), end: utf8("m0") }, state.at(20)];
      const readers: Record<string, () => unknown> = {
        get: () => finish(view.get(utf8("m/none"))),
        count: () => finish(view.count(range)),
        page: () => finish(view.page(range, false, 100)),
        changes: () => finish(view.changes(range, { until: state.applied, countMax: 100 })),
        search: () =>
          searchChanges(state, { keys: range, since: 0, visit: () => true, pause: async () => {} }),
        watch: async () => {
          const query = { range, upTo: state.applied, countMax: 1e9, bytesMax: 1e9 };
          for (let at = 20; at < query.upTo;) {
            at = (await state.changes.entriesSince(at, query))!.upTo;
          }
        },
      };
      for (const count of [2_000, 20_000]) {
        while (state.applied < count) {
          put(`${"az"[state.applied % 2]}/${state.applied % 701}`);
          while (finish(state.history.index.extend()));
        }
        for (const [name, read] of Object.entries(readers)) {
          const { cached } = state.values.readCounts;
          await read();
          const reads = state.values.readCounts.cached - cached;
          assert.ok(
            reads > 0 && reads < 200,
            `${name} reads ${reads} times after ${count} changes`,
          );
        }
      }
    },
  ));
