/**
 * Validation and authorisation of transactions, and their errors, which name the check or step.
 *
 * The caller needs the permissions for all checks and steps of both branches. Otherwise an error
 * would reveal which branch was taken, and so what is stored.
 */

import { limits } from "../../../base/mod.ts";
import { type StrictKind, VERSIONSTAMP_KEY_BYTES } from "../../../model/mod.ts";
import {
  type Check,
  type LeaseId,
  leaseIdOfLifetime,
  type Outcome,
  type Step,
  type StepFailure,
  type StepResult,
  type Transaction,
} from "../../../state/kv/mod.ts";
import type { Access, Caller } from "../access.ts";
import { refusal, type ServiceError } from "../errors.ts";
import type { LeaseService } from "./leases.ts";
import { prefixRange } from "../key_ranges.ts";
import { typeMismatch } from "../put_types.ts";
import type { WriteAnswer } from "../types.ts";
import {
  checkCommandSize,
  checkContentType,
  checkKey,
  checkLifetime,
  checkOperationCount,
  checkValue,
} from "../validation.ts";

export type KeyCheck = Extract<Check, { readonly key: Uint8Array }>;

export type StepRequest =
  | Exclude<Step, { readonly kind: "append" | "deleteRange" }>
  | { readonly kind: "append"; readonly key: Uint8Array; readonly value: Uint8Array }
  | {
    readonly kind: "deleteRange";
    readonly prefix: Uint8Array;
    readonly start?: Uint8Array | undefined;
    readonly end?: Uint8Array | undefined;
  };

export type TransactRequest = {
  readonly checks: readonly KeyCheck[];
  /** The steps to execute if all checks hold. */
  readonly steps: readonly StepRequest[];
  /** The steps to execute if a check fails. */
  readonly elseSteps: readonly StepRequest[];
};

export type TransactAnswer = WriteAnswer & {
  /** Position of the first check that did not hold; null: all held. */
  readonly failedCheck: number | null;
  /** The results of the steps that were done, in order. */
  readonly results: readonly StepResult[];
};

type CheckContext = {
  readonly caller: Caller;
  readonly access: Access;
  readonly leases: LeaseService;
  readonly valueBytesMax: number;
};

/** An upper bound for the encoded size of a check or step, without its keys and values. */
const OPERATION_BYTES = 64 + limits.contentTypeBytesMax;

export function transactionOf(request: TransactRequest, valueBytesMax: number): Transaction {
  const convert = (step: StepRequest) => stepOf(step, valueBytesMax);
  const { checks, steps, elseSteps } = request;
  return { checks, steps: steps.map(convert), elseSteps: elseSteps.map(convert) };
}

/** The default of `limits.value_bytes_max` in the releases before format level 3. */
const FORMER_VALUE_BYTES_MAX = 1024 * 1024;

/**
 * The limit with which stored data of 0.1.0 remembers these appends. It is part of the command,
 * so a retry with an idempotency key is only recognised if it has the limit of the first attempt.
 */
export function formerAppendLimit(
  { steps, elseSteps }: TransactRequest,
  valueBytesMax: number,
): number | undefined {
  const appends = steps.concat(elseSteps).some(({ kind }) => kind === "append");
  return appends && valueBytesMax === limits.valueBytesMax ? FORMER_VALUE_BYTES_MAX : undefined;
}

/** The reason why `request` is not valid or not allowed, or null. */
export function checkTransaction(
  request: TransactRequest,
  context: CheckContext,
): ServiceError | null {
  const { checks, steps, elseSteps } = request;
  return checkOperationCount(checks.length + steps.length + elseSteps.length) ??
    firstRefused("checks", checks, (check) => checkCondition(check, context)) ??
    firstRefused("then", steps, (step) => checkStep(step, context)) ??
    firstRefused("else", elseSteps, (step) => checkStep(step, context)) ??
    checkSize([...checks, ...steps, ...elseSteps]);
}

/** Whether the answer can reveal stored values. */
export function revealsValues({ checks, steps, elseSteps }: TransactRequest): boolean {
  return checks.some(({ kind }) => kind === "value") ||
    [...steps, ...elseSteps].some((step) => reads(step));
}

export function stepFailedError(
  { isElse, step, reason }: Extract<Outcome, { kind: "stepFailed" }>,
  { steps, elseSteps }: TransactRequest,
  valueBytesMax: number,
): ServiceError {
  const failed = (isElse ? elseSteps : steps)[step] as StepRequest & { readonly key: Uint8Array };
  const error = isKind(reason)
    ? typeMismatch(failed.key, reason)
    : refusal("stepFailed", REASONS[reason](valueBytesMax));
  const place = `${isElse ? "else" : "then"}[${step}]`;
  return { ...error, detail: `${place} (${failed.kind}): ${error.detail}` };
}

function isKind(reason: StepFailure): reason is StrictKind {
  return !(reason in REASONS);
}

const REASONS: Readonly<
  Record<Exclude<StepFailure, StrictKind>, (valueBytesMax: number) => string>
> = {
  notANumber: () => "The value that is there is no signed 64-bit number in decimal.",
  otherType: () =>
    "The stored value and the operand are not numbers of the same type and of at most 1 KiB.",
  overflow: () => "The sum is no signed 64-bit number.",
  valueTooLong: (max) => `The value would have more than ${max} bytes.`,
  tooManyItems: () => `Up to here it is about more than ${limits.transactionItemsMax} items.`,
  tooManyBytes: () => `Up to here it writes more than ${limits.transactionBytesMax} bytes.`,
  resultsTooLong: () => `Up to here it reads more than ${limits.transactionResultBytesMax} bytes.`,
};

function firstRefused<T>(
  list: string,
  operations: readonly T[],
  check: (operation: T) => ServiceError | null,
): ServiceError | null {
  for (const [position, operation] of operations.entries()) {
    const refused = check(operation);
    if (refused !== null) return { ...refused, detail: `${list}[${position}]: ${refused.detail}` };
  }
  return null;
}

/** Authorises a check. Comparing a value needs `read`; for other checks `write` is enough too. */
function checkCondition(check: KeyCheck, { caller, access }: CheckContext): ServiceError | null {
  const { kind, key } = check;
  const refused = checkKey(key);
  if (refused !== null) return refused;
  if (kind !== "value" && access.check(caller, "write", key) === null) return null;
  return access.check(caller, "read", key);
}

function checkStep(step: StepRequest, context: CheckContext): ServiceError | null {
  const { caller, access, valueBytesMax } = context;
  if (step.kind === "deleteRange") {
    const range = prefixRange(step.prefix, step.start, step.end);
    const bounds = [step.prefix, step.start ?? step.prefix, step.end ?? step.prefix];
    const long = bounds.find(({ length }) => length > limits.keyBytesMax);
    return (long && checkKey(long)) ?? access.checkRange(caller, "write", range);
  }
  const { kind, key } = step;
  const lease = leaseIn(step);
  return checkKey(key) ??
    (reads(step) ? access.check(caller, "read", key) : null) ??
    (kind === "putStamped" ? checkStampedKey(key, context) : null) ??
    (kind === "get" ? null : access.check(caller, "write", key)) ??
    ("value" in step ? checkValue(step.value, valueBytesMax) : null) ??
    ("contentType" in step ? checkContentType(step.contentType) : null) ??
    ("lifetime" in step ? checkLifetime(step.lifetime) : null) ??
    (lease === undefined ? null : context.leases.checkItems(caller, lease));
}

function leaseIn(step: StepRequest): LeaseId | undefined {
  return "lifetime" in step ? leaseIdOfLifetime(step.lifetime) : undefined;
}

/**
 * Checks a put that appends a versionstamp to its key. The versionstamp is not known yet, so the
 * caller must be allowed to write all keys with this prefix.
 */
function checkStampedKey(key: Uint8Array, { caller, access }: CheckContext): ServiceError | null {
  return checkKey(new Uint8Array(key.length + VERSIONSTAMP_KEY_BYTES)) ??
    access.checkRange(caller, "write", prefixRange(key));
}

function reads(step: StepRequest): boolean {
  return step.kind === "get" || step.kind === "combine" || "operand" in step;
}

function checkSize(operations: readonly (KeyCheck | StepRequest)[]): ServiceError | null {
  let bytes = OPERATION_BYTES;
  for (const operation of operations) {
    bytes += OPERATION_BYTES;
    bytes += "key" in operation ? operation.key.length : 2 * limits.keyBytesMax;
    if ("value" in operation) bytes += operation.value.length;
  }
  return checkCommandSize("transaction", bytes);
}

function stepOf(step: StepRequest, bytesMax: number): Step {
  if (step.kind === "append") return { ...step, bytesMax };
  if (step.kind !== "deleteRange") return step;
  return { kind: "deleteRange", range: prefixRange(step.prefix, step.start, step.end) };
}
