/**
 * A state in memory with a copy of its items at every revision, and random commands for it that
 * need stored values. A state on a disk must give the same outcomes, items and history.
 */

import assert from "node:assert/strict";
import { compareBytes, EMPTY, latin1Bytes, latin1Text, utf8 } from "../../../src/base/mod.ts";
import { U64_CONTENT_TYPE } from "../../../src/model/mod.ts";
import {
  type Check,
  type Command,
  type Cursor,
  encodeCommand,
  type Item,
  type KeyOrRange,
  type KeyRange,
  KvState,
  type Outcome,
  rangeOfKeys,
  setCommandTimestamp,
  type Step,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import { applyTo, itemIn, itemsIn } from "../../support/state.ts";
import { valueOf } from "../../support/value_of.ts";
import { RandomActions } from "./random_actions.ts";
import { type Row, rowOf } from "./revision_model.ts";

export const ALL: KeyRange = { start: EMPTY, end: null };

/** Items by their keys as Latin-1 text, in the order of the keys. */
export type ItemMap = ReadonlyMap<string, Item>;

export class EveryRevision {
  readonly state = new KvState(nativeHash());
  /** The entries and their outcomes. That of index 1 is the first. */
  readonly log: { readonly payload: Uint8Array; readonly outcome: Outcome }[] = [];
  readonly leases = new Set<bigint>();
  readonly #items: ItemMap[] = [new Map()];

  get applied(): number {
    return this.state.applied;
  }

  get compacted(): number {
    return this.state.compacted;
  }

  get lastChange(): number {
    return this.applied;
  }

  apply(command: Command, timeMs: number): Uint8Array {
    const payload = encodeCommand(command);
    setCommandTimestamp(payload, timeMs);
    this.applyPayload(payload);
    return payload;
  }

  applyPayload(payload: Uint8Array): void {
    const outcome = applyTo(this.state, this.applied + 1, payload);
    this.log.push({ payload, outcome });
    this.#items.push(new Map(itemsIn(this.state).map(([key, item]) => [latin1Text(key), item])));
    this.leases.clear();
    for (const { id } of this.state.leases.frozen()) this.leases.add(id);
  }

  itemsAt(revision: number, keys: KeyOrRange = ALL): ItemMap {
    const { start, end } = rangeOfKeys(keys);
    const isIn = (key: Uint8Array) =>
      compareBytes(key, start) >= 0 && (end === null || compareBytes(key, end) < 0);
    return new Map([...this.#items[revision] as ItemMap].filter(([key]) => isIn(latin1Bytes(key))));
  }

  rowsAt(revision: number, keys: KeyOrRange): Row[] {
    return [...this.itemsAt(revision, keys)].map(([key, item]) => rowOf(latin1Bytes(key), item));
  }

  /** Fails unless `state` has the items of its revision, with their values. */
  async checkItems(state: KvState): Promise<void> {
    const wanted = this.itemsAt(state.applied);
    const found = valueOf(await state.load([...state.range(ALL, false)]));
    assert.deepEqual(found.map(({ key, item }) => [latin1Text(key), item]), [...wanted]);
  }

  /**
   * Fails unless the changes of `state` lead from the items at its floor through every revision to
   * the present ones (S9). The state must not change meanwhile.
   */
  async checkChanges(state: KvState, countMax = Infinity): Promise<void> {
    const { floor } = state.history;
    const items = new Map(this.itemsAt(floor));
    let cursor: Cursor = { revision: floor, position: Infinity };
    let next = { revision: floor, position: 0 };
    const reach = (revision: number) => {
      for (; next.revision < revision; next = { revision: next.revision + 1, position: 0 }) {
        assert.deepEqual(items, this.#items[next.revision], `the items at ${next.revision}`);
      }
    };
    while (state.history.hasAnyAfter(cursor)) {
      const batch = await state.changes.since(cursor, { countMax, bytesMax: 2_000 });
      assert.ok(batch !== null, `the changes after ${cursor.revision} are lost`);
      assert.notDeepEqual(batch.upTo, cursor);
      for (const { revision, position, key, item } of batch.changes) {
        reach(revision);
        assert.deepEqual([revision, position], [next.revision, next.position++]);
        if (item === null) assert.ok(items.delete(latin1Text(key)));
        else items.set(latin1Text(key), item);
      }
      cursor = batch.upTo;
    }
    reach(state.applied + 1);
  }
}

/** Adds values of many sizes, long entries, and all of Keva's own steps that read a value. */
export class ValueCommands extends RandomActions {
  readonly #random: SeededRandom;
  readonly #model: EveryRevision;

  constructor(random: SeededRandom, model: EveryRevision) {
    super({ random, model, ttlMsMax: 5_000 });
    [this.#random, this.#model] = [random, model];
  }

  override value(): Uint8Array {
    const length = this.pick([0, 1, 8, 30, 30, 30, 200, 700]);
    if (this.#random.chance(1, 4)) return utf8(`${this.#random.below(1_000)}`);
    return this.#random.bytes(length);
  }

  override command(): Command {
    const dice = this.#random.below(12);
    if (dice < 6) return super.command();
    if (dice === 6) return { action: this.read() };
    if (dice === 7) return { checks: [], mutations: [{ kind: "expire", countMax: 3 }] };
    if (dice === 8) {
      const keys = this.#many(25, () => utf8(`b/${this.#random.below(30)}`));
      return { checks: [], mutations: keys.map((key) => ({ ...this.put(), key })) };
    }
    const checks = this.#many(2, () => this.#check());
    if (dice === 9) return { checks, mutations: [this.put()] };
    const steps = () => this.#many(4, () => this.#step());
    const request = this.#random.chance(1, 5) && { request: `${this.#random.below(20)}` };
    return { checks, steps: steps(), elseSteps: steps(), ...request };
  }

  /** A value that differs has the right length, because no other one would be read. */
  #check(): Check {
    const key = this.key();
    const value = itemIn(this.#model.state, key)?.value ?? EMPTY;
    return { kind: "value", key, value: this.pick([value, value, value.map((byte) => byte ^ 1)]) };
  }

  #step(): Step {
    const key = this.key();
    const number = { value: this.#random.bytes(8), contentType: U64_CONTENT_TYPE };
    return this.pick<Step>([
      { kind: "get", key },
      { kind: "get", key },
      { kind: this.pick(["sum", "min", "max"]), key, operand: 7n },
      { kind: "append", key, value: this.value(), bytesMax: 1_000 },
      { kind: "combine", how: "sum", key, ...number },
      { kind: "put", key, ...number, lifetime: { afterMs: this.#random.between(1, 9_000) } },
      this.#random.chance(1, 4) ? { kind: "deleteRange", range: this.range() } : this.put(),
    ]);
  }

  #many<T>(countMax: number, make: () => T): T[] {
    return Array.from({ length: this.#random.below(countMax + 1) }, make);
  }
}
