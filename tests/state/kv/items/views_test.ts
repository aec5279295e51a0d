/** Each view shows the items of its own moment, whichever other views are opened or closed. */

import assert from "node:assert/strict";
import { EMPTY, latin1Text, utf8 } from "../../../../src/base/mod.ts";
import { ReplicatedData } from "../../../../src/state/kv/data.ts";
import type { PointInTimeView } from "../../../../src/state/kv/items/views.ts";
import type { StoredItem } from "../../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { fc } from "../../../support/property.ts";
import { valueIn } from "../../../support/state.ts";

const hash = nativeHash();

type Act = "put" | "delete" | "move";
type Step =
  | { readonly act: Act; readonly key: number }
  | { readonly act: "open" }
  | { readonly act: "close" | "read"; readonly which: number };

const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 6, arbitrary: fc.record({ act: fc.constant("put" as const), key: fc.nat(5) }) },
  { weight: 2, arbitrary: fc.record({ act: fc.constant("delete" as const), key: fc.nat(5) }) },
  { weight: 2, arbitrary: fc.record({ act: fc.constant("move" as const), key: fc.nat(5) }) },
  { weight: 2, arbitrary: fc.record({ act: fc.constant("open" as const) }) },
  { weight: 1, arbitrary: fc.record({ act: fc.constant("close" as const), which: fc.nat(9) }) },
  { weight: 2, arbitrary: fc.record({ act: fc.constant("read" as const), which: fc.nat(3) }) },
);

Deno.test("Views show what there was when they were opened, until they are closed (S13)", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const state = new ReplicatedData(hash);
      const open: { view: PointInTimeView; rest: Generator<StoredItem>; expected: string[] }[] = [];
      for (const one of steps) {
        // Long keys fill the chunks in which old versions are kept and freed.
        if ("key" in one) apply(state, one.act, `k${one.key}`.padEnd(20_000));
        else if (one.act === "open") {
          const view = state.views.open(state.applied);
          open.push({ view, rest: view.entriesOnce(), expected: present(state) });
        } else if (one.act === "close") open.splice(one.which, 1)[0]?.view.close();
        else {
          const { rest, expected } = open[one.which] ?? {};
          const stored = rest?.next().value;
          assert.equal(stored && textOf(stored), expected?.shift());
        }
      }
      for (const { rest, expected } of open) assert.deepEqual(Array.from(rest, textOf), expected);
    }),
    { numRuns: 500 },
  );
});

Deno.test("Closing a view frees the old versions that no other view needs", () => {
  for (const closed of [0, 1]) {
    const state = new ReplicatedData(hash);
    const applyAll = (act: Act) => {
      for (let key = 0; key < 2_000; key++) apply(state, act, `k${key}`.padEnd(1_000));
    };
    const open = () => ({ view: state.views.open(state.applied), expected: present(state) });
    applyAll("put");
    const views = [open()];
    applyAll("move");
    const onceBytes = state.views.keptBytes;
    views.push(open());
    applyAll("move");
    views.splice(closed, 1)[0]?.view.close();
    views.push(open());
    assert.ok(state.views.keptBytes < 1.2 * onceBytes);
    for (const { view, expected } of views) assert.deepEqual(shown(view), expected);
  }
});

Deno.test("Views share an old version, so that closing one takes no memory", () => {
  for (const closed of [0, 1]) {
    const state = new ReplicatedData(hash);
    const names = Array.from({ length: 2_000 }, (_, key) => `k${key}`.padEnd(1_000));
    for (const name of names) apply(state, "put", name);
    const expected = present(state);
    const views = [state.views.open(state.applied), state.views.open(state.applied)];
    for (const name of names) apply(state, "move", name);
    const ownBytes = () => views.map(({ kept }) => kept.sizeBytes);
    const before = ownBytes();
    views[closed]?.close();
    assert.deepEqual(ownBytes(), before);
    assert.ok(state.views.keptBytes < 1.2 * 2_000 * 1_000);
    assert.deepEqual(shown(views[1 - closed] as PointInTimeView), expected);
  }
});

Deno.test("Views that are closed are not read", () => {
  const state = new ReplicatedData(hash);
  apply(state, "put", "k");
  const view = state.views.open(state.applied);
  apply(state, "put", "k");
  view.close();
  view.close();
  assert.throws(() => shown(view), /before it is closed/);
});

Deno.test("Views read half may be read on while the state moves on", () => {
  const state = new ReplicatedData(hash);
  for (let key = 0; key < 500; key++) apply(state, "put", `k${key}`);
  const expected = present(state);
  const view = state.views.open(state.applied);
  const seen: string[] = [];
  for (const stored of view.entriesOnce()) {
    seen.push(textOf(stored));
    apply(
      state,
      (["delete", "put", "move"] as const)[seen.length % 3] as Act,
      `k${(seen.length * 7) % 500}`,
    );
  }
  assert.deepEqual(seen, expected);
});

function apply(state: ReplicatedData, act: Act, name: string): void {
  const [key, revision] = [utf8(name), ++state.applied];
  const stored = state.find(key);
  if (act === "put") state.put(key, { value: utf8(`at ${revision}`), contentType: "", revision });
  else if (act === "delete") state.delete(key);
  else if (stored) state.moveValue(stored, valueIn({ values: state.files.store }, stored));
}

function present(state: ReplicatedData): string[] {
  return Array.from(state.items.range({ start: EMPTY, end: null }, false), textOf);
}

function shown(view: PointInTimeView): string[] {
  return Array.from(view.entriesOnce(), textOf);
}

/** A view must keep the old place of a moved value, because its checkpoint lacks newer files. */
function textOf({ key, revision, file, offset }: StoredItem): string {
  return `${latin1Text(key)} ${revision} ${file} ${offset}`;
}
