import assert from "node:assert/strict";
import {
  encodeCommand,
  KvState,
  type Mutation,
  RecordTable,
  SettingRecord,
  type Write,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";

type Size = { readonly name: string; readonly bytes: number };

function sizes(ignoresMalformed = false): RecordTable<Size> {
  return new RecordTable<Size>({
    kind: "setting",
    prefix: "size/",
    nameOf: ({ name }) => name,
    read: (reader, name) => ({ name, bytes: reader.u8() }),
    write: (writer, { bytes }) => writer.u8(bytes),
    ignoresMalformed,
  });
}

const COUNT = new SettingRecord<number>({
  name: "count",
  read: (reader) => reader.u8(),
  write: (writer, count) => writer.u8(count),
});

function apply(state: KvState, command: Write): string | undefined {
  return state.apply(state.applied + 1, encodeCommand(command))?.kind;
}

function change(state: KvState, ...mutations: Mutation[]): void {
  assert.equal(apply(state, { checks: [], mutations }), "writeApplied");
}

Deno.test("a table has only the records with its prefix, and sees their changes", () => {
  const [state, table] = [new KvState(nativeHash()), sizes()];
  change(state, table.set({ name: "b", bytes: 2 }), table.set({ name: "a", bytes: 1 }));
  assert.deepEqual(state.record("setting", "size/a")?.body, Uint8Array.of(1));
  const before = table.get(state, "a");
  change(state, COUNT.set(7), table.set({ name: "b", bytes: 3 }));
  assert.equal(table.get(state, "a"), before);
  assert.deepEqual(table.all(state), [
    { name: "a", bytes: 1, revision: 1 },
    { name: "b", bytes: 3, revision: 2 },
  ]);
  const checks = [table.unchanged(state, "a")];
  change(state, table.delete("a"));
  assert.deepEqual(table.names(state), ["b"]);
  assert.equal(apply(state, { checks, mutations: [table.delete("b")] }), "checkFailed");
});

Deno.test("a malformed record fails an assertion, unless its table ignores it", () => {
  const state = new KvState(nativeHash());
  change(state, { kind: "setRecord", of: "setting", name: "size/a", body: Uint8Array.of(1, 2) });
  assert.throws(() => sizes().all(state), /setting size\/a is a record that this version can read/);
  assert.deepEqual(sizes(true).all(state), []);
  assert.deepEqual(sizes(true).names(state), ["a"]);
});

Deno.test("of two updates of a setting from the same state, only the first applies", () => {
  const state = new KvState(nativeHash());
  for (const count of [1, 2]) {
    const [first, second] = [COUNT.update(state, count), COUNT.update(state, 9)];
    assert.equal(apply(state, first), "writeApplied");
    assert.equal(apply(state, second), "checkFailed");
    assert.equal(COUNT.get(state), count);
  }
});
