/**
 * A model of level 3 that keeps every revision. It shares no logic with the state machine: keys and
 * values are text, each revision is a map, and events are the difference between two maps.
 */

import assert from "node:assert/strict";
import { latin1Text, limits } from "../../../src/base/mod.ts";
import type {
  Action,
  ActionCheck,
  ActionResult,
  ActionStep,
  Change,
  Command,
  CommandRefusalReason,
  Item,
  KeyOrRange,
  KeyRange,
  KeyValue,
  KvState,
  Lease,
  Mutation,
  Outcome,
  RangeQuery,
  Step,
} from "../../../src/state/kv/mod.ts";
import { itemsIn } from "../../support/state.ts";

export type Row = {
  readonly key: string;
  readonly value: string;
  readonly created: number;
  readonly revision: number;
  readonly version: number;
  /** 0: none. */
  readonly lease: bigint;
};

/** `row` is null for a deletion. */
export type Event = {
  readonly revision: number;
  readonly key: string;
  readonly row: Row | null;
  readonly previous: Row | null;
};

export type Answer =
  | { readonly rows: readonly Row[]; readonly count: number; readonly more: boolean }
  | { readonly succeeded: boolean; readonly answers: readonly Answer[] }
  | { readonly leases: readonly Lease[] };

/** Null: a write or transaction of the lower levels was applied. */
export type Expected = Answer | CommandRefusalReason | null;

type Rows = ReadonlyMap<string, Row>;
type Version = { readonly revision: number; readonly rows: Rows; readonly events: Event[] };

const NO_LEASES = { leases: [] };

export class RevisionModel {
  applied = 0;
  timeMs = 0;
  compacted = 0;
  level = 1;
  readonly leases = new Map<bigint, Lease>();
  /** One for each entry that has changed an item. */
  readonly #versions: Version[] = [{ revision: 0, rows: new Map(), events: [] }];
  /** The items while an entry is applied. */
  #draft = new Map<string, Row>();

  /** Applies the next entry. Null: it concerns no item of the model. Checks are taken to hold. */
  apply(command: Command | null, timeMs = 0): Expected {
    this.applied++;
    this.timeMs = Math.max(this.timeMs, timeMs);
    if (command === null) return null;
    const before = this.#last.rows;
    this.#draft = new Map(before);
    const added: bigint[] = [];
    try {
      const answer = this.#execute(command, added);
      this.#checkLeases(added);
      this.#commit(before);
      return answer;
    } catch (refusal) {
      if (typeof refusal !== "string") throw refusal;
      return refusal as CommandRefusalReason;
    }
  }

  /** The last revision that has changed an item. */
  get lastChange(): number {
    return this.#last.revision;
  }

  /** In the order of their keys. */
  rowsAt(revision: number, keys: KeyOrRange): Row[] {
    return select(this.#versionAt(revision).rows, keys);
  }

  /** The answer to an operation without writes. */
  read(operation: ActionStep, revision: number): Answer {
    const { rows } = this.#versionAt(revision);
    return this.#operate(operation, { before: rows, rows: new Map(rows), added: [] });
  }

  /** By revision, then by key. */
  events(keys: KeyOrRange, after: number, upTo = Infinity): Event[] {
    return this.#versions.slice(this.#placeOf(after) + 1, this.#placeOf(upTo) + 1)
      .flatMap(({ events }) => events).filter(({ key }) => isIn(key, keys));
  }

  get #last(): Version {
    return this.#versions.at(-1) as Version;
  }

  #placeOf(revision: number): number {
    return this.#versions.findLastIndex((version) => version.revision <= revision);
  }

  #versionAt(revision: number): Version {
    return this.#versions[this.#placeOf(revision)] as Version;
  }

  #commit(before: Rows): void {
    const [rows, revision] = [this.#draft, this.applied];
    const events = [...new Set([...before.keys(), ...rows.keys()])].sort()
      .map((key) => ({
        revision,
        key,
        row: rows.get(key) ?? null,
        previous: before.get(key) ?? null,
      }))
      .filter(({ row, previous }) => row !== previous);
    if (events.length > 0) this.#versions.push({ revision, rows, events });
  }

  #execute(command: Command, added: Scope["added"]): Answer | null {
    const scope = { before: this.#last.rows, rows: this.#draft, added };
    if ("action" in command) {
      if (this.level < 3) throw "levelTooLow";
      if (command.action.kind === "put") this.#needLease(command.action.lease);
      return this.#act(command.action, scope);
    }
    for (const one of "mutations" in command ? command.mutations : command.steps) {
      this.#step(one, scope);
    }
    return null;
  }

  #step(step: Step | Mutation, scope: Scope): void {
    if (step.kind === "setRecord") {
      const level = step.body[0] as number;
      if (this.level < 3 && level >= 3 && scope.rows.size > 0) this.compacted = this.applied;
      this.level = level;
    } else if (step.kind === "delete") scope.rows.delete(latin1Text(step.key));
    else if (step.kind === "put") {
      const lease = step.lifetime && "lease" in step.lifetime ? step.lifetime.lease : 0n;
      this.#put({ key: latin1Text(step.key), value: latin1Text(step.value), lease }, scope);
    } else if (step.kind === "append") {
      const key = latin1Text(step.key);
      const { value = "", lease = 0n } = scope.rows.get(key) ?? {};
      this.#put({ key, value: value + latin1Text(step.value), lease }, scope);
    } else throw new Error(`the model has no step ${step.kind}`);
  }

  #put(written: Pick<Row, "key" | "value" | "lease">, { before, rows, added }: Scope): void {
    const { key, lease } = written;
    const revision = this.applied;
    const old = this.level >= 3 ? rows.get(key) : undefined;
    const version = old === undefined ? 1 : old.version + (old.revision === revision ? 0 : 1);
    rows.set(key, { ...written, created: old?.created ?? revision, revision, version });
    if (lease !== 0n && before.get(key)?.lease !== lease) added.push(lease);
  }

  /** Items that leave a lease make no room for others of the same entry. */
  #checkLeases(added: Scope["added"]): void {
    const taken = [...this.#last.rows.values()].map(({ lease }) => lease);
    for (const id of added) {
      if (!this.leases.has(id)) throw "leaseMissing";
      taken.push(id);
      if (taken.filter((lease) => lease === id).length > limits.leaseItemsMax) throw "leaseFull";
    }
  }

  #act(action: Action, scope: Scope): Answer {
    const { leases } = this;
    switch (action.kind) {
      case "grant": {
        if (leases.has(action.id)) throw "leaseExists";
        if (leases.size >= limits.leasesMax) throw "leasesFull";
        let id = action.id || 2n ** 62n + BigInt(this.applied);
        while (leases.has(id)) id--;
        return { leases: [this.#start(id, action.ttlMs)] };
      }
      case "renew":
        return {
          leases: action.ids.flatMap((id) => leases.get(id) ?? [])
            .map(({ id, ttlMs }) => this.#start(id, ttlMs)),
        };
      case "revoke": {
        const { id, asOf } = action;
        if (!leases.has(id)) throw "leaseMissing";
        if (scope.rows.values().some((row) => row.lease === id && row.revision > asOf)) {
          throw "leaseChanged";
        }
        this.#end(id);
        return NO_LEASES;
      }
      case "expireLeases":
        for (const { id, expiresMs } of leases.values()) {
          if (action.ids.includes(id) && expiresMs <= this.timeMs) this.#end(id);
        }
        return NO_LEASES;
      case "revokeLeases":
        throw new Error("the model has no owners of leases");
      case "compact":
        if (action.revision <= this.compacted) throw "compacted";
        if (action.revision > this.applied - 1) throw "futureRevision";
        this.compacted = action.revision;
        return NO_LEASES;
      default:
        return this.#operate(action, scope);
    }
  }

  #start(id: bigint, ttlMs: number): Lease {
    const lease = { id, ttlMs, expiresMs: this.timeMs + ttlMs };
    this.leases.set(id, lease);
    return lease;
  }

  #needLease(id: bigint | null): void {
    if (id && !this.leases.has(id)) throw "leaseMissing";
  }

  #end(id: bigint): void {
    this.leases.delete(id);
    for (const { key, lease } of this.#draft.values()) if (lease === id) this.#draft.delete(key);
  }

  #operate(operation: ActionStep, scope: Scope): Answer {
    const { before, rows } = scope;
    switch (operation.kind) {
      case "range":
        return range(operation, select(rows, operation.keys));
      case "put": {
        const key = latin1Text(operation.key);
        const old = rows.get(key);
        const value = operation.value === null ? old?.value : latin1Text(operation.value);
        const lease = operation.lease ?? old?.lease;
        if (value === undefined || lease === undefined) throw "itemMissing";
        this.#needLease(operation.lease);
        this.#put({ key, value, lease }, scope);
        const returned = old && operation.returnsPrevious ? [old] : [];
        return { rows: returned, count: returned.length, more: false };
      }
      case "delete": {
        const gone = select(rows, operation.keys);
        for (const { key } of gone) rows.delete(key);
        return { rows: operation.returnsPrevious ? gone : [], count: gone.length, more: false };
      }
      case "if": {
        const succeeded = operation.checks.every((compare) => isTrue(compare, before));
        const taken = succeeded ? operation.steps : operation.elseSteps;
        return { succeeded, answers: taken.map((one) => this.#operate(one, scope)) };
      }
    }
  }
}

type Scope = {
  readonly before: Rows;
  readonly rows: Map<string, Row>;
  /** The lease of each put whose key did not have it before the entry. */
  readonly added: bigint[];
};

function isIn(key: string, keys: KeyOrRange): boolean {
  if (keys instanceof Uint8Array) return key === latin1Text(keys);
  return key >= latin1Text(keys.start) && (keys.end === null || key < latin1Text(keys.end));
}

function select(rows: Rows, keys: KeyOrRange): Row[] {
  return [...rows.values()].filter(({ key }) => isIn(key, keys))
    .sort((a, b) => order(a.key, b.key));
}

function order<T extends string | number | bigint>(one: T, other: T): number {
  return one < other ? -1 : one > other ? 1 : 0;
}

function isTrue({ keys, target, relation, operand }: ActionCheck, rows: Rows): boolean {
  const found = select(rows, keys);
  if (found.length === 0 && target === "value") return false;
  const orders = target === "value"
    ? found.map(({ value }) => order(value, latin1Text(operand)))
    : (found.length === 0 ? [0n] : found.map((row) => BigInt(row[target])))
      .map((number) => order(number, operand));
  const wanted = { equal: [0], notEqual: [-1, 1], less: [-1], greater: [1] }[relation];
  return orders.every((one) => wanted.includes(one));
}

function range(query: RangeQuery, all: readonly Row[]): Answer {
  const { sortBy, descending, returns, limit, revisions, created } = query;
  if (returns === "count") return { rows: [], count: all.length, more: false };
  const matching = all
    .filter((row) => row.revision >= revisions[0] && row.revision <= revisions[1])
    .filter((row) => row.created >= created[0] && row.created <= created[1])
    .sort((a, b) => (descending ? -1 : 1) * order(a[sortBy], b[sortBy]));
  const rows = (limit === 0 ? matching : matching.slice(0, limit))
    .map((row) => returns === "keys" ? { ...row, value: "" } : row);
  return { rows, count: all.length, more: rows.length < matching.length };
}

// --- What the product says, in the terms of the model --------------------------------------------

export function rowOf(key: Uint8Array, item: Item): Row {
  const { revision, created = revision, version = 1, lease = 0n } = item;
  return { key: latin1Text(key), value: latin1Text(item.value), created, revision, version, lease };
}

export function rowsOf(items: readonly KeyValue[]): Row[] {
  return items.map(({ key, item }) => rowOf(key, item));
}

export function answerOf(result: ActionResult): Answer {
  if (result.kind === "leases") return { leases: result.leases };
  if (result.kind === "branch") {
    return { succeeded: result.succeeded, answers: result.results.map(answerOf) };
  }
  return { rows: rowsOf(result.items), count: result.count, more: result.more };
}

export function expectedOf(outcome: Outcome): Expected {
  if (outcome.kind === "refused") return outcome.reason;
  return outcome.kind === "actionApplied" ? answerOf(outcome.result) : null;
}

export function eventOf(change: Change): Event {
  const { revision, key, item, previous } = change;
  const row = item && rowOf(key, item);
  return { revision, key: latin1Text(key), row, previous: previous && rowOf(key, previous) };
}

/** Orders the events of each revision by key, but leaves the revisions as they came. */
export function byKey(events: readonly Event[]): Event[] {
  const runs: Event[][] = [];
  for (const event of events) {
    if (runs.at(-1)?.[0]?.revision === event.revision) runs.at(-1)?.push(event);
    else runs.push([event]);
  }
  return runs.flatMap((run) => run.sort((a, b) => order(a.key, b.key)));
}

/** Fails unless `state` has the leases of the model, and its items in `range`. */
export function assertSame(state: KvState, model: RevisionModel, range: KeyRange): void {
  const where = `after entry ${model.applied}`;
  const rows = model.rowsAt(model.applied, range);
  const own = Array.from(itemsIn(state, range), ([key, item]) => rowOf(key, item));
  assert.deepEqual(own, rows, `the items ${where} differ from the model`);
  assert.equal(state.compacted, model.compacted, `the compacted revision ${where} is wrong`);
  assert.equal(state.leases.size, model.leases.size, `the number of leases ${where} is wrong`);
  for (const [id, lease] of model.leases) {
    const keys = rows.filter((row) => row.lease === id).map(({ key }) => key);
    const found = [
      state.leases.get(id),
      state.leases.keys(id).toArray().map((key) => latin1Text(key)),
    ];
    assert.deepEqual(found, [lease, keys], `lease ${id} ${where} differs from the model`);
  }
}
