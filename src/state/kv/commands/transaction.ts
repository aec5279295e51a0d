/**
 * Plans a transaction before anything is changed. The result is a list of plain mutations, or the
 * first step that is not possible.
 */

import { concat, err, fromUtf8, latin1Bytes, ok, type Result, utf8 } from "../../../base/mod.ts";
import { syntaxOf, versionstampOf } from "../../../model/mod.ts";
import {
  BINARY_NUMBER_BYTES_MAX,
  combineDenoKvNumbers,
  combineIntegers,
} from "./binary_numbers.ts";
import { preservedLifetime, type TransactionDraft, valueBytesOf } from "./draft.ts";
import type { Item, Step, StepFailure, StepResult } from "../types.ts";

type FailedStep = { readonly step: number; readonly reason: StepFailure };

type NumberStep = Extract<Step, { readonly operand: bigint }>;
type Planned = Result<StepResult, StepFailure>;

const NUMBER = /^-?[0-9]{1,19}$/;
const NUMBER_BYTES_MAX = 20;
/** The content type of a number that a transaction creates, and of a string that it appends to. */
const TEXT_TYPE = "text/plain";

/** Returns the steps' results, and collects their mutations in `draft` without applying them. */
export function planSteps(
  steps: readonly Step[],
  draft: TransactionDraft,
): Result<StepResult[], FailedStep> {
  const results: StepResult[] = [];
  for (const [step, one] of steps.entries()) {
    const result = planStep(one, draft);
    const reason = result.ok || draft.isLacking ? draft.exceededLimit : result.error;
    if (reason !== null) return err({ step, reason });
    if (result.ok) results.push(result.value);
  }
  return ok(results);
}

function planStep(step: Step, draft: TransactionDraft): Planned {
  switch (step.kind) {
    case "get":
      return ok({ kind: "got", item: read(step.key, draft) });
    case "put": {
      const put = step.keepsType ? draft.typed(step) : ok(step);
      return put.ok ? ok({ kind: "changed", existed: draft.put(put.value) !== null }) : put;
    }
    case "delete":
      return ok({ kind: "changed", existed: draft.delete(step.key) !== null });
    case "deleteRange":
      return ok({ kind: "deleted", count: draft.clearRange(step.range) });
    case "append":
      return append(step, draft);
    case "combine": {
      const item = draft.get(step.key);
      const result = combineDenoKvNumbers(
        item && draft.loadIfShort(item, BINARY_NUMBER_BYTES_MAX),
        step,
      );
      return result.ok ? planStep({ kind: "put", key: step.key, ...result.value }, draft) : result;
    }
    case "putStamped":
      return planStep({ ...step, kind: "put", key: stampedKey(step.key, draft.revision) }, draft);
    default:
      return calculate(step, draft);
  }
}

export function stampedKey(key: Uint8Array, revision: number): Uint8Array {
  return concat([key, latin1Bytes(`\x02${versionstampOf(revision).toHex()}\x00`)]);
}

/** Reads an item for a `get` step, without the fields that the outcome cannot encode. */
function read(key: Uint8Array, draft: TransactionDraft): Item | null {
  const item = draft.get(key);
  if (item === null) return null;
  draft.countReturned(valueBytesOf(item) + item.contentType.length);
  const { value, contentType, revision, expiresMs } = draft.loadResult(item);
  return { value, contentType, revision, ...expiresMs !== undefined && { expiresMs } };
}

function append(
  { key, value, bytesMax }: Extract<Step, { kind: "append" }>,
  draft: TransactionDraft,
): Planned {
  const item = draft.get(key);
  if ((item === null ? 0 : valueBytesOf(item)) + value.length > bytesMax) {
    return err("valueTooLong");
  }
  const whole = item === null ? value : concat([draft.load(item).value, value]);
  const contentType = item?.contentType ?? "";
  const put = { kind: "put", key, value: whole, contentType, ...preservedLifetime(item) } as const;
  const typed = draft.before.keepsTypes && syntaxOf(contentType)
    ? draft.typed({ ...put, contentType: TEXT_TYPE, keepsType: "always" })
    : ok(put);
  if (!typed.ok) return typed;
  draft.put(typed.value);
  return ok({ kind: "appended", bytes: whole.length });
}

function calculate({ kind, key, operand }: NumberStep, draft: TransactionDraft): Planned {
  const item = draft.get(key);
  const present = item === null ? null : numberOf(draft.loadIfShort(item, NUMBER_BYTES_MAX).value);
  if (item !== null && present === null) return err("notANumber");
  const value = present === null ? operand : combineIntegers(kind, present, operand);
  if (!isInt64(value)) return err("overflow");
  const contentType = item?.contentType ?? TEXT_TYPE;
  draft.put({
    kind: "put",
    key,
    value: utf8(String(value)),
    contentType,
    ...preservedLifetime(item),
  });
  return ok({ kind: "number", value });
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
