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
  | { readonly act: "close"; readonly which: number };

const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 6, arbitrary: fc.record({ act: fc.constant("put" as const), key: fc.nat(5) }) },
  { weight: 2, arbitrary: fc.record({ act: fc.constant("delete" as const), key: fc.nat(5) }) },
  { weight: 2, arbitrary: fc.record({ act: fc.constant("move" as const), key: fc.nat(5) }) },
  { weight: 2, arbitrary: fc.record({ act: fc.constant("open" as const) }) },
  { weight: 1, arbitrary: fc.record({ act: fc.constant("close" as const), which: fc.nat(9) }) },
);

Deno.test("Views show what there was when they were opened, until they are closed (S13)", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const state = new ReplicatedData(hash);
      const open: { readonly view: PointInTimeView; readonly expected: string[] }[] = [];
      for (const one of steps) {
        if (one.act === "open") {
          open.push({ view: state.views.open(state.applied), expected: present(state) });
        } else if (one.act === "close") open.splice(one.which, 1)[0]?.view.close();
        else apply(state, one.act, `k${one.key}`);
      }
      for (const { view, expected } of open) assert.deepEqual(shown(view), expected);
    }),
    { numRuns: 500 },
  );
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
