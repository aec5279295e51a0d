/**
 * Random actions on a few keys. They take revisions, values and leases from a model, so that compares
 * hold about as often as they fail.
 */

import { latin1Bytes, prefixEnd } from "../../../src/base/mod.ts";
import type {
  Action,
  ActionCheck,
  ActionStep,
  Command,
  KeyOrRange,
  KeyRange,
  NumberRange,
  Step,
} from "../../../src/state/kv/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { RevisionModel } from "./revision_model.ts";

type Model = Pick<RevisionModel, "applied" | "compacted" | "lastChange" | "rowsAt"> & {
  readonly leases: { keys(): Iterable<bigint> };
};

export type RandomActionsOptions = {
  readonly random: SeededRandom;
  readonly model: Model;
  /** Of all keys and ranges. */
  readonly prefix?: string;
  readonly ttlMsMax?: number;
};

/** Neighbours in byte order, and prefixes of each other. */
const NAMES = ["a", "a\0", "a/1", "a/2", "ab", "b", "b/1", "c", "d", "\xff"];
const BOUNDS = [...NAMES, "", "a/", "a0", "b\0"];
const CHOSEN_IDS = [1n, -1n, 2n ** 63n - 1n];
const ANY: NumberRange = [0, Number.MAX_SAFE_INTEGER];

export class RandomActions {
  /** All keys that the actions touch. */
  readonly all: KeyRange;
  readonly #random: SeededRandom;
  readonly #model: Model;
  readonly #prefix: string;
  readonly #ttlMsMax: number;
  #values = 0;

  constructor({ random, model, prefix = "", ttlMsMax = 20 }: RandomActionsOptions) {
    [this.#random, this.#model, this.#prefix, this.#ttlMsMax] = [random, model, prefix, ttlMsMax];
    const start = latin1Bytes(prefix);
    this.all = { start, end: prefixEnd(start) };
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  key(): Uint8Array {
    return latin1Bytes(this.#prefix + this.pick(NAMES));
  }

  /** A few are empty, or end before they begin. */
  range(): KeyRange {
    if (this.#random.chance(1, 3)) return this.all;
    const names = [this.pick(BOUNDS), this.pick(BOUNDS)];
    if (this.#random.chance(9, 10)) names.sort();
    const [start, end] = names.map((name) => latin1Bytes(this.#prefix + name));
    return {
      start: start as Uint8Array,
      end: this.pick([end as Uint8Array, this.all.end]),
    };
  }

  keys(): KeyOrRange {
    return this.#flip() ? this.key() : this.range();
  }

  /** Each is different from all others. */
  value(): Uint8Array {
    return latin1Bytes(`${this.#random.below(10)}-${++this.#values}`);
  }

  /** Mostly one that exists. */
  lease(): bigint {
    const ids = [...this.#model.leases.keys()];
    return this.pick(ids.length > 0 && this.#random.chance(7, 8) ? ids : CHOSEN_IDS);
  }

  /** Often one that is a limit of something, and sometimes one of the future. */
  revision(): number {
    const { applied, compacted, lastChange } = this.#model;
    const back = this.#random.below(this.pick([3, 20, 200]));
    const near = this.pick([compacted, lastChange, applied]) + this.#random.between(-1, 1);
    const kept = this.#random.between(compacted, applied);
    return Math.max(1, this.pick([applied + 2 - back, near, lastChange, kept, kept]));
  }

  /** Anything that changes the state, at any level. Keva's own writes count and take leases too. */
  command(): Command {
    const dice = this.#random.below(10);
    if (dice < 5) return { action: this.write() };
    if (dice < 7) return { action: this.leaseAction() };
    if (dice === 7 && this.#flip()) return { action: this.compaction() };
    if (dice === 8) return { checks: [], mutations: [this.put()] };
    const step = (): Step =>
      this.pick<Step>([
        this.put(),
        { kind: "delete", key: this.key() },
        { kind: "append", key: this.key(), value: this.value(), bytesMax: 1_000_000 },
      ]);
    return { checks: [], steps: this.#some(6, step), elseSteps: [] };
  }

  put(): Extract<Step, { kind: "put" }> {
    const lifetime = this.#random.chance(1, 4) && { lifetime: { lease: this.lease() } };
    return { kind: "put", key: this.key(), value: this.value(), contentType: "", ...lifetime };
  }

  compaction(): Extract<Action, { kind: "compact" }> {
    return { kind: "compact", revision: this.revision() };
  }

  leaseAction(): Exclude<Action, ActionStep | { kind: "compact" }> {
    const ids = [this.lease(), ...this.#some(2, () => this.lease())];
    const id = this.pick([0n, 0n, ...CHOSEN_IDS, 2n ** 62n + BigInt(this.#model.applied + 2)]);
    const grant = { kind: "grant", id, ttlMs: this.#random.between(1, this.#ttlMsMax) } as const;
    const asOf = this.pick([this.revision(), Number.MAX_SAFE_INTEGER]);
    return this.pick([
      grant,
      grant,
      { kind: "renew", ids },
      { kind: "renew", ids },
      { kind: "revoke", id: this.lease(), asOf },
      { kind: "expireLeases", ids },
    ]);
  }

  /**
   * Contains a write. It may put a key twice, or put and then delete it. But all puts have the same
   * value and none follows a delete, so that the last change of a key is known from any of its puts.
   */
  write(): ActionStep {
    const value = this.value();
    let hasRemoved = false;
    const write = (): ActionStep => {
      const returnsPrevious = this.#flip();
      hasRemoved ||= this.#random.chance(1, 6);
      if (hasRemoved) return { kind: "delete", keys: this.keys(), returnsPrevious };
      const lease = this.pick([0n, 0n, 0n, 0n, 0n, this.lease(), this.lease(), null]);
      return { kind: "put", key: this.key(), value, lease, returnsPrevious };
    };
    const first = write();
    if (this.#flip()) {
      const keepsValue = first.kind === "put" && this.#random.chance(1, 8);
      return keepsValue ? { ...first, value: null } : first;
    }
    const branch = this.#branch(() => this.#random.chance(2, 3) ? write() : this.query(), 2);
    return { ...branch, steps: [first, ...branch.steps] };
  }

  read(): ActionStep {
    return this.#flip() ? this.query() : this.#branch(() => this.query(), 2);
  }

  query(): Extract<ActionStep, { kind: "range" }> {
    const bounds = () =>
      this.pick<NumberRange>([ANY, ANY, ANY, ANY, [this.revision(), ANY[1]], [0, this.revision()]]);
    return {
      kind: "range",
      keys: this.#random.chance(1, 4) ? this.key() : this.range(),
      limit: this.pick([0, 0, 1, 2, 5]),
      sortBy: this.pick(["key", "key", "key", "version", "created", "revision", "value"]),
      descending: this.#flip(),
      returns: this.pick(["items", "items", "keys", "count"]),
      revisions: bounds(),
      created: bounds(),
    };
  }

  #branch(leaf: () => ActionStep, depth: number): Extract<ActionStep, { kind: "if" }> {
    const one = () =>
      depth > 0 && this.#random.chance(1, 4) ? this.#branch(leaf, depth - 1) : leaf();
    const checks = this.#some(2, () => this.#compare());
    return { kind: "if", checks, steps: this.#some(4, one), elseSteps: this.#some(3, one) };
  }

  #compare(): ActionCheck {
    const keys = this.#random.chance(1, 4) ? this.range() : this.key();
    const relation = this.pick(["equal", "equal", "notEqual", "less", "greater"] as const);
    const [row] = this.#model.rowsAt(this.#model.applied, keys);
    const target = this.pick(["version", "created", "revision", "lease", "value"] as const);
    if (target === "value") {
      const operand = this.pick([latin1Bytes(row?.value ?? ""), this.value()]);
      return { keys, relation, target, operand };
    }
    const operand = BigInt.asIntN(64, BigInt(row?.[target] ?? 0) + this.pick([0n, 0n, 1n, -1n]));
    return { keys, relation, target, operand };
  }

  #some<T>(countMax: number, make: () => T): T[] {
    return Array.from({ length: this.#random.below(countMax + 1) }, make);
  }

  #flip(): boolean {
    return this.#random.chance(1, 2);
  }
}
