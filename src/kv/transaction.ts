/**
 * Plans a transaction before anything is changed. The result is a list of plain mutations, or the
 * first step that is not possible.
 */

import {
  concat,
  err,
  fromUtf8,
  latin1Bytes,
  latin1Text,
  limits,
  ok,
  type Result,
  utf8,
  versionstampOf,
} from "../base/mod.ts";
import { combine, combined } from "./binary_numbers.ts";
import { expiryOf } from "./expiries.ts";
import type {
  Item,
  KeyMutation,
  KeyRange,
  Revision,
  Step,
  StepFailure,
  StepResult,
} from "./types.ts";

/** The state before the transaction. */
export type Before = {
  readonly timeMs: number;
  get(key: Uint8Array): Item | undefined;
  items(range: KeyRange, reverse: boolean): Iterable<[key: Uint8Array, item: Item]>;
};

export type Plan = {
  readonly mutations: readonly KeyMutation[];
  readonly results: readonly StepResult[];
};

export type Refused = { readonly step: number; readonly reason: StepFailure };

/** The cost of planning: items accessed, and bytes read or written. */
export type Cost = { readonly items: number; readonly bytes: number };

type NumberStep = Extract<Step, { readonly operand: bigint }>;
type Outcome = Result<StepResult, StepFailure>;

const NUMBER = /^-?[0-9]{1,19}$/;
const NUMBER_BYTES_MAX = 20;
/** The content type of a number that a transaction creates. */
const NUMBER_TYPE = "text/plain";

export function planSteps(
  steps: readonly Step[],
  before: Before,
  revision: Revision,
): { readonly plan: Result<Plan, Refused>; readonly cost: Cost } {
  const draft = new Draft(before, revision);
  const results: StepResult[] = [];
  for (const [step, one] of steps.entries()) {
    const result = draft.take(one);
    const reason = result.ok ? draft.excess : result.error;
    if (reason !== null) return { plan: err({ step, reason }), cost: draft.cost };
    if (result.ok) results.push(result.value);
  }
  return { plan: ok({ mutations: draft.mutations, results }), cost: draft.cost };
}

/** The state after the steps that were planned so far. */
class Draft {
  readonly mutations: KeyMutation[] = [];
  readonly #before: Before;
  readonly #revision: Revision;
  #items = 0;
  #bytesRead = 0;
  #bytesWritten = 0;
  /** Changed items by the text of their key; null when deleted. */
  readonly #changed = new Map<string, Item | null>();

  constructor(before: Before, revision: Revision) {
    this.#before = before;
    this.#revision = revision;
  }

  get cost(): Cost {
    return { items: this.#items, bytes: this.#bytesRead + this.#bytesWritten };
  }

  /** The limit that the transaction has exceeded, or null. */
  get excess(): StepFailure | null {
    if (this.#items > limits.transactionItemsMax) return "tooManyItems";
    if (this.#bytesWritten > limits.transactionBytesMax) return "tooManyBytes";
    return this.#bytesRead > limits.transactionResultBytesMax ? "resultsTooLong" : null;
  }

  take(step: Step): Outcome {
    switch (step.kind) {
      case "get":
        return ok({ kind: "got", item: this.#read(step.key) });
      case "put":
        return ok({ kind: "changed", existed: this.#put(step) });
      case "delete":
        return ok({ kind: "changed", existed: this.#delete(step.key) });
      case "deleteRange":
        return ok({ kind: "deleted", count: this.#deleteRange(step.range) });
      case "append":
        return this.#append(step);
      case "combine": {
        const result = combine(this.#get(step.key), step);
        return result.ok ? this.take({ kind: "put", key: step.key, ...result.value }) : result;
      }
      case "putStamped": {
        const stamp = latin1Bytes(`\x02${versionstampOf(this.#revision).toHex()}\x00`);
        return this.take({ ...step, kind: "put", key: concat([step.key, stamp]) });
      }
      default:
        return this.#calculate(step);
    }
  }

  #get(key: Uint8Array): Item | null {
    this.#items++;
    const changed = this.#changed.get(latin1Text(key));
    return changed === undefined ? this.#before.get(key) ?? null : changed;
  }

  #read(key: Uint8Array): Item | null {
    const item = this.#get(key);
    if (item !== null) this.#bytesRead += item.value.length + item.contentType.length;
    return item;
  }

  #put(put: Extract<KeyMutation, { kind: "put" }>): boolean {
    const { key, value, contentType, lifetime } = put;
    const existed = this.#get(key) !== null;
    const item = { value, contentType, revision: this.#revision };
    const expiresMs = expiryOf(lifetime, this.#before.timeMs);
    this.#changed.set(latin1Text(key), expiresMs === 0 ? item : { ...item, expiresMs });
    this.#bytesWritten += value.length;
    this.mutations.push(put);
    return existed;
  }

  /** Changes only the value. Content type and expiry time stay the same. */
  #change(key: Uint8Array, item: Item | null, value: Uint8Array, typeOfNew: string): void {
    const contentType = item?.contentType ?? typeOfNew;
    const atMs = item?.expiresMs;
    const lifetime = atMs === undefined ? {} : { lifetime: { atMs } };
    this.#put({ kind: "put", key, value, contentType, ...lifetime });
  }

  #delete(key: Uint8Array): boolean {
    if (this.#get(key) === null) return false;
    this.#changed.set(latin1Text(key), null);
    this.mutations.push({ kind: "delete", key });
    return true;
  }

  /** Deletes in the order of keys, and stops when the limit on items is exceeded. */
  #deleteRange(range: KeyRange): number {
    const texts = new Set<string>();
    const [low, high] = [
      latin1Text(range.start),
      range.end === null ? null : latin1Text(range.end),
    ];
    for (const text of this.#changed.keys()) {
      if (text >= low && (high === null || text < high)) texts.add(text);
    }
    const room = limits.transactionItemsMax - this.#items;
    for (const [key] of this.#before.items(range, false)) {
      if (texts.size > room) break;
      texts.add(latin1Text(key));
    }
    const before = this.mutations.length;
    for (const text of [...texts].sort()) this.#delete(latin1Bytes(text));
    return this.mutations.length - before;
  }

  #append({ key, value, bytesMax }: Extract<Step, { kind: "append" }>): Outcome {
    const item = this.#get(key);
    const whole = item === null ? value : concat([item.value, value]);
    if (whole.length > bytesMax) return err("valueTooLong");
    this.#change(key, item, whole, "");
    return ok({ kind: "appended", bytes: whole.length });
  }

  #calculate({ kind, key, operand }: NumberStep): Outcome {
    const item = this.#get(key);
    const present = item === null ? null : numberOf(item.value);
    if (item !== null && present === null) return err("notANumber");
    const value = present === null ? operand : combined(kind, present, operand);
    if (!isInt64(value)) return err("overflow");
    this.#change(key, item, utf8(String(value)), NUMBER_TYPE);
    return ok({ kind: "number", value });
  }
}

function numberOf(value: Uint8Array): bigint | null {
  if (value.length > NUMBER_BYTES_MAX) return null;
  const text = fromUtf8(value);
  if (!text.ok || !NUMBER.test(text.value)) return null;
  const number = BigInt(text.value);
  return isInt64(number) ? number : null;
}

function isInt64(number: bigint): boolean {
  return BigInt.asIntN(64, number) === number;
}
