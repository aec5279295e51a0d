/**
 * The binary encoding of commands and their outcomes. The node that received a request encodes the
 * command once. The same bytes are then sent to other nodes, stored in the log, and applied.
 *
 * ```
 * command   sent, or kind u8 (18), time u64, author (u16 length), sent with a time of 0 (level 4)
 * sent      named, or kind u8 (17), time u64, account (u16 length), is admin u8, as of u64, named
 *           with a time of 0 (level 4)
 * named     plain, or kind u8 (16), time u64, name of the request, plain with a time of 0
 * plain     kind u8 (1 write, 3 transaction, 4 action), time u64 (ms since 1970; 0 until the leader
 *           sets it), then an action (level 3, see `action_codec.ts`), or
 *           checks: count u16, then kind u8 and
 *             1 revision       key, revision u64
 *             2 exists         key
 *             3 value          key, value
 *             32 record        of u8 (1 token, 2 policy, 3 setting), name, revision u64
 *           of a write, mutations: count u16, then kind u8 and
 *             1 put            key, content type, value
 *             2 delete         key
 *             16 put for       lifetime u64 (ms, not 0), key, content type, value
 *             17 put until     time u64 (ms since 1970, not 0), key, content type, value
 *             18 expire        count u32
 *             19 put in lease  lease i64 (not 0), key, content type, value (level 3)
 *             20, 21           a put of kind 1, 16, 17 or 19 that keeps its key's type: always, or if
 *                              the value fits (level 5)
 *             32 set record    of u8, name, body
 *             33 delete record of u8, name
 *           of a transaction, steps and else-steps: each count u16, then steps
 * step      kind u8 and
 *             1, 2, 16, 17, 19 to 21 as in a write
 *             3 get            key
 *             4 delete range   start, has end u8 (0 or 1), end
 *             5 sum            key, operand i64
 *             6 min            key, operand i64
 *             7 max            key, operand i64
 *             8 append         key, most bytes u32, value
 *             9 combine        key, u8 (0 sum, 1 min, 2 max), content type, value (level 2)
 *             10 put stamped   a step of kind 1, 16 or 17 (level 2)
 * outcome   kind u8 (1 write applied), revision u64, existed: count u16, u8 each
 *           kind u8 (2 check failed), check u16, revision u64
 *           kind u8 (3 transaction applied), revision u64, failed check u16 (ffff: none),
 *             results: count u16, then results
 *           kind u8 (4 step failed), else u8 (0 or 1), step u16, reason u8 (position in
 *             STEP_FAILURES, from 1)
 *           kind u8 (5 action applied), revision u64, result of the action (level 3)
 *           kind u8 (6 refused), reason u8 (position in REFUSALS, from 1) (level 3)
 *           kind u8 (7 applied, and its result erased), revision u64 (level 4)
 *           kind u8 (16 repeated), outcome of the first request
 *           kind u8 (17 request reused)
 *           kind u8 (32 records full)
 * result    kind u8 and
 *             1 got            state u8 (0 no item, 1 item, 2 item that expires), for state 2 the
 *                              expiry time u64 (ms), for 1 and 2 revision u64, content type, value
 *             2 changed        existed u8
 *             3 deleted        count u32
 *             4 number         i64
 *             5 appended       bytes u32
 * ```
 *
 * Keys, values and bodies are preceded by their length as u32, content types and names as u16.
 */

import {
  assert,
  type ByteReader,
  ByteWriter,
  type Clock,
  decode,
  DecodeError,
  err,
  limits,
  pooledBytes,
  processInChunks,
  type Result,
  setU32At,
} from "../../../base/mod.ts";
import { VERSIONSTAMP_KEY_BYTES } from "../../../model/mod.ts";
import {
  actionBytes,
  readAction,
  readActionResult,
  resultBytesMax,
  writeAction,
  writeActionResult,
} from "./action_codec.ts";
import {
  readBoolean,
  readContentType,
  readKey,
  readList,
  readRange,
  readValue,
  writeBoolean,
  writeList,
  writeRange,
} from "../items/item_codec.ts";
import { readLeaseId } from "../items/leases.ts";
import { readRecordBody, readRecordName, writeRecordName } from "../records.ts";
import { readRequestName, writeRequestName } from "../requests.ts";
import type {
  Check,
  Command,
  CommandRefusalReason,
  Item,
  KeyMutation,
  Lifetime,
  Mutation,
  OriginalOutcome,
  Outcome,
  Put,
  Step,
  StepFailure,
  StepResult,
} from "../types.ts";

export const WRITE_COMMAND_TAG = 1;
const TRANSACTION = 3;
const ACTION = 4;
const PLAIN_COMMANDS = [WRITE_COMMAND_TAG, TRANSACTION, ACTION];
const NAMED = 16;
const WITH_SENDER = 17;
const WITH_AUTHOR = 18;
const NAMED_COMMANDS = [...PLAIN_COMMANDS, NAMED];
const SENT_COMMANDS = [...NAMED_COMMANDS, WITH_SENDER];
const COMMANDS = [...SENT_COMMANDS, WITH_AUTHOR];

/** Kinds of mutations and steps. */
const PUT = 1;
const DELETE = 2;
const PUT_FOR = 16;
const PUT_UNTIL = 17;
const EXPIRE = 18;
const PUT_IN_LEASE = 19;
const KEEP_TYPE = { always: 20, ifFits: 21 };
const PUTS = [PUT, PUT_FOR, PUT_UNTIL, PUT_IN_LEASE];
const KEY_MUTATIONS: readonly number[] = [...PUTS, DELETE, ...Object.values(KEEP_TYPE)];
const MUTATIONS = [...KEY_MUTATIONS, EXPIRE, 32, 33];
/**
 * A command with an author may exceed `limits.commandBytesMax` by this much, so that adding the
 * author's name never makes a valid command too long.
 */
const AUTHOR_BYTES_MAX = 1024;
/** Where the time is in an encoded command. */
const TIME_OFFSET = 1;
const NO_CHECK = 0xffff;
const STEP_FAILURES: readonly StepFailure[] = [
  "notANumber",
  "overflow",
  "valueTooLong",
  "tooManyItems",
  "tooManyBytes",
  "resultsTooLong",
  "otherType",
  "boolean",
  "number",
  "list",
  "object",
  "null",
  "date",
];
const REFUSALS: readonly CommandRefusalReason[] = [
  "tooManyItems",
  "tooManyBytes",
  "resultsTooLong",
  "levelTooLow",
  "itemMissing",
  "leaseMissing",
  "leaseExists",
  "leaseFull",
  "leasesFull",
  "leaseChanged",
  "compacted",
  "futureRevision",
  "quotaExceeded",
  "prefixQuotaExceeded",
  "leaseUnchecked",
  "keyQuotaExceeded",
];
/** The kinds of outcome that a command can have when it is applied for the first time. */
const FIRST_OUTCOMES = [1, 2, 3, 4, 5, 6, 7, 32];

/** The arithmetic steps. Their kinds are numbered in this order, starting at `FIRST_NUMBER`. */
const NUMBERS = ["sum", "min", "max"] as const;
const FIRST_NUMBER = 5;
const COMBINE = 9;
const PUT_STAMPED = 10;
const STEPS = [...KEY_MUTATIONS, 3, 4, 5, 6, 7, 8, COMBINE, PUT_STAMPED];
/** The states of the item in the result of a get. */
const ABSENT = 0;
const PRESENT = 1;
const EXPIRING = 2;
/** Upper bounds for the encoded outcome of a short transaction, and for a result without its item. */
const OUTCOME_BYTES_MAX = 4 * 1024;
const RESULT_BYTES_MAX = 32;
const OPERATIONS_MAX = limits.transactionOperationsCeiling;
/** `encodeLongCommand` copies values of at least this length in parts, with pauses between. */
const LONG_VALUE_BYTES = 16 * 1024;

// --- Commands ------------------------------------------------------------------------------------

/** A command with the time at which the leader appended it. */
export type TimestampedCommand = Command & {
  readonly timeMs: number;
  readonly named?: IdempotentRequest;
};

/** A request's idempotency key in UTF-8 (`name`), and its encoded command without it (`plain`). */
export type IdempotentRequest = { readonly name: Uint8Array; readonly plain: Uint8Array };

/**
 * Encodes without checking limits, so the result must pass `checkCommandSupported` before it is
 * logged.
 */
export function encodeCommand(command: Command): Uint8Array {
  const writer = new ByteWriter(pooledBytes(96 + commandBytes(command)));
  writeCommand(writer, command);
  return writer.finish();
}

/** Like `encodeCommand`, but avoids copying a long value, or pauses while copying it. */
export async function encodeLongCommand(
  command: Command,
  clock: Pick<Clock, "yield">,
): Promise<Uint8Array> {
  const writer = new ByteWriter(undefined, LONG_VALUE_BYTES);
  writeCommand(writer, command);
  const pieces = writer.pieces();
  const whole = besideValue(command, pieces);
  if (whole !== null) return whole;
  const encoded = new Uint8Array(writer.length);
  await processInChunks(clock, pieces, (part, at) => encoded.set(part, at));
  return encoded;
}

/**
 * Avoids copying a long value, by writing the rest of the command into the unused bytes before it.
 * Returns null if that is not possible.
 */
function besideValue(
  command: Command,
  [head, value, ...more]: readonly Uint8Array[],
): Uint8Array | null {
  const [put] = "mutations" in command ? command.mutations : [];
  if (put?.kind !== "put" || put.value !== value || more.length > 0) return null;
  if (head === undefined || head.length > (put.valueRoomBytes ?? 0)) return null;
  const start = value.byteOffset - head.length;
  const whole = new Uint8Array(value.buffer, start, head.length + value.length);
  whole.set(head);
  return whole;
}

/** An estimate of the length of the encoded command. */
export function commandBytes(command: Command): number {
  if ("action" in command) return actionBytes(command.action);
  if ("mutations" in command) return sizeOf(command.checks) + sizeOf(command.mutations);
  return sizeOf(command.checks) + sizeOf(command.steps) + sizeOf(command.elseSteps);
}

function writeCommand(writer: ByteWriter, command: Command): void {
  const { request, sender, author } = command;
  if (author !== undefined) writer.u8(WITH_AUTHOR).u64(0).text(author);
  if (sender !== undefined) {
    writeBoolean(writer.u8(WITH_SENDER).u64(0).text(sender.account), sender.isAdmin);
    writer.u64(sender.asOf);
  }
  if (request !== undefined) writeRequestName(writer.u8(NAMED).u64(0), request);
  if ("action" in command) return writeAction(writer.u8(ACTION).u64(0), command.action);
  writer.u8("mutations" in command ? WRITE_COMMAND_TAG : TRANSACTION).u64(0);
  writeList(writer, command.checks, writeCheck);
  if ("mutations" in command) writeList(writer, command.mutations, writeMutation);
  else {
    writeList(writer, command.steps, writeStep);
    writeList(writer, command.elseSteps, writeStep);
  }
}

/** An upper bound for the encoded outcome of `command`, or 0 if that is only a few bytes. */
export function outcomeBytesMax(command: Command): number {
  if ("mutations" in command) return 0;
  if ("action" in command) return resultBytesMax(command.action);
  const steps = [...command.steps, ...command.elseSteps];
  const itemBytes = steps.some(({ kind }) => kind === "get") ? limits.transactionResultBytesMax : 0;
  return Math.max(OUTCOME_BYTES_MAX, RESULT_BYTES_MAX * (steps.length + 1)) + itemBytes;
}

/** Decodes a command. Its keys and values are views of `bytes`, not copies. */
export function decodeCommand(bytes: Uint8Array): Result<TimestampedCommand, string> {
  const bytesMax = limits.commandBytesMax + (bytes[0] === WITH_AUTHOR ? AUTHOR_BYTES_MAX : 0);
  if (bytes.length > bytesMax) return err(`command of ${bytes.length} bytes`);
  return decode(bytes, readCommand);
}

/** Tells a transaction from other commands without decoding it. */
export function isEncodedTransaction(command: Uint8Array): boolean {
  return plainKindOf(command) === TRANSACTION;
}

export function isEncodedWrite(command: Uint8Array): boolean {
  return plainKindOf(command) === WRITE_COMMAND_TAG;
}

function plainKindOf(command: Uint8Array): number | undefined {
  let at = 0;
  const skipName = (): number => {
    const lengthAt = at + TIME_OFFSET + 8;
    return lengthAt + 2 + (command[lengthAt] ?? 0) + 256 * (command[lengthAt + 1] ?? 0);
  };
  if (command[at] === WITH_AUTHOR) at = skipName();
  if (command[at] === WITH_SENDER) at = skipName() + 1 + 8;
  if (command[at] === NAMED) at = skipName();
  return command[at];
}

/** Writes the leader's time into an encoded command. */
export function setCommandTimestamp(command: Uint8Array, timeMs: number): void {
  assert(command.length > TIME_OFFSET + 8 && timeMs >= 0, "only an encoded command has a time");
  setU32At(command, TIME_OFFSET, timeMs % 2 ** 32);
  setU32At(command, TIME_OFFSET + 4, Math.floor(timeMs / 2 ** 32));
}

function writeCheck(writer: ByteWriter, check: Check): void {
  switch (check.kind) {
    case "revision":
      return void writer.u8(1).bytes(check.key).u64(check.revision);
    case "exists":
      return void writer.u8(2).bytes(check.key);
    case "value":
      return void writer.u8(3).bytes(check.key).bytes(check.value);
    case "record":
      writeRecordName(writer.u8(32), check);
      writer.u64(check.revision);
  }
}

function writeMutation(writer: ByteWriter, mutation: Mutation): void {
  switch (mutation.kind) {
    case "put":
    case "delete":
      return writeKeyMutation(writer, mutation);
    case "expire":
      return void writer.u8(EXPIRE).u32(mutation.countMax);
    case "setRecord":
      writeRecordName(writer.u8(32), mutation);
      return void writer.bytes(mutation.body);
    case "deleteRecord":
      return writeRecordName(writer.u8(33), mutation);
  }
}

export function writeOutcome(writer: ByteWriter, outcome: Outcome): ByteWriter {
  switch (outcome.kind) {
    case "writeApplied":
      writer.u8(1).u64(outcome.revision);
      return writeList(writer, outcome.existed, writeBoolean);
    case "checkFailed":
      return writer.u8(2).u16(outcome.check).u64(outcome.revision);
    case "transactionApplied":
      writer.u8(3).u64(outcome.revision).u16(outcome.failedCheck ?? NO_CHECK);
      return writeList(writer, outcome.results, writeResult);
    case "stepFailed":
      writeBoolean(writer.u8(4), outcome.isElse);
      return writer.u16(outcome.step).u8(STEP_FAILURES.indexOf(outcome.reason) + 1);
    case "actionApplied":
      writeActionResult(writer.u8(5).u64(outcome.revision), outcome.result);
      return writer;
    case "refused":
      return writer.u8(6).u8(REFUSALS.indexOf(outcome.reason) + 1);
    case "resultErased":
      return writer.u8(7).u64(outcome.revision);
    case "repeated":
      return writeOutcome(writer.u8(16), outcome.first);
    case "requestReused":
      return writer.u8(17);
    case "recordsFull":
      return writer.u8(32);
  }
}

export function decodeOutcome(bytes: Uint8Array): Result<Outcome, string> {
  return decode<Outcome>(bytes, (reader) => {
    const kind = reader.tag([...FIRST_OUTCOMES, 16, 17], "outcome");
    if (kind === 17) return { kind: "requestReused" };
    if (kind !== 16) return readOutcomeOf(reader, kind);
    return { kind: "repeated", first: readFirstOutcome(reader) };
  });
}

/** Decodes the outcome that a command had when it was applied for the first time. */
export function decodeOriginalOutcome(bytes: Uint8Array): Result<OriginalOutcome, string> {
  return decode<OriginalOutcome>(bytes, readFirstOutcome);
}

function readFirstOutcome(reader: ByteReader): OriginalOutcome {
  return readOutcomeOf(reader, reader.tag(FIRST_OUTCOMES, "first outcome"));
}

function readOutcomeOf(reader: ByteReader, kind: number): OriginalOutcome {
  switch (kind) {
    case 1:
      return {
        kind: "writeApplied",
        revision: reader.u64(),
        existed: readList(reader, readBoolean),
      };
    case 2:
      return { kind: "checkFailed", check: reader.u16(), revision: reader.u64() };
    case 3: {
      const revision = reader.u64();
      const check = reader.u16();
      const failedCheck = check === NO_CHECK ? null : check;
      const results = readList(reader, readResult, OPERATIONS_MAX);
      return { kind: "transactionApplied", revision, failedCheck, results };
    }
    case 4: {
      const isElse = readBoolean(reader);
      const step = reader.u16();
      return { kind: "stepFailed", isElse, step, reason: readReason(reader, STEP_FAILURES) };
    }
    case 5:
      return { kind: "actionApplied", revision: reader.u64(), result: readActionResult(reader) };
    case 6:
      return { kind: "refused", reason: readReason(reader, REFUSALS) };
    case 7:
      return { kind: "resultErased", revision: reader.u64() };
    default:
      return { kind: "recordsFull" };
  }
}

function readReason<T>(reader: ByteReader, reasons: readonly T[]): T {
  return reasons[reader.tag(reasons.map((_, at) => at + 1), "reason") - 1] as T;
}

function readCommand(reader: ByteReader): TimestampedCommand {
  const kind = reader.tag(COMMANDS, "command");
  const timeMs = reader.u64();
  if (kind !== WITH_AUTHOR) return readSent(reader, kind, timeMs);
  const author = reader.text();
  return Object.assign(readSent(reader, readInnerKind(reader, SENT_COMMANDS), timeMs), { author });
}

function readSent(reader: ByteReader, kind: number, timeMs: number): TimestampedCommand {
  if (kind !== WITH_SENDER) return readNamed(reader, kind, timeMs);
  const sender = { account: reader.text(), isAdmin: readBoolean(reader), asOf: reader.u64() };
  return { ...readNamed(reader, readInnerKind(reader, NAMED_COMMANDS), timeMs), sender };
}

function readNamed(reader: ByteReader, kind: number, timeMs: number): TimestampedCommand {
  if (kind !== NAMED) return readPlain(reader, kind, timeMs);
  const name = readRequestName(reader);
  const plain = reader.rest;
  const named = readInnerKind(reader, PLAIN_COMMANDS);
  return { ...readPlain(reader, named, timeMs), named: { name, plain } };
}

function readInnerKind(reader: ByteReader, kinds: readonly number[]): number {
  const kind = reader.tag(kinds, "named command");
  if (reader.u64() !== 0) throw new DecodeError("the inner command has a time");
  return kind;
}

/** Reads the rest of a command whose kind and time have been read already. */
function readPlain(reader: ByteReader, kind: number, timeMs: number): TimestampedCommand {
  if (kind === ACTION) return { timeMs, action: readAction(reader) };
  const most = kind === TRANSACTION ? OPERATIONS_MAX : limits.operationsPerLargeCommandMax;
  const checks = readList(reader, readCheck, most);
  const left = most - checks.length;
  if (kind === WRITE_COMMAND_TAG) {
    return { timeMs, checks, mutations: readList(reader, readMutation, left) };
  }
  const steps = readList(reader, readStep, left);
  const elseSteps = readList(reader, readStep, left - steps.length);
  return { timeMs, checks, steps, elseSteps };
}

function readCheck(reader: ByteReader): Check {
  const kind = reader.tag([1, 2, 3, 32], "check kind");
  if (kind === 32) return { kind: "record", ...readRecordName(reader), revision: reader.u64() };
  const key = readKey(reader);
  if (kind === 1) return { kind: "revision", key, revision: reader.u64() };
  return kind === 2 ? { kind: "exists", key } : { kind: "value", key, value: readValue(reader) };
}

function readMutation(reader: ByteReader): Mutation {
  const kind = reader.tag(MUTATIONS, "mutation kind");
  if (kind === EXPIRE) return { kind: "expire", countMax: reader.u32() };
  if (kind === 33) return { kind: "deleteRecord", ...readRecordName(reader) };
  if (kind === 32) {
    return { kind: "setRecord", ...readRecordName(reader), body: readRecordBody(reader) };
  }
  return readKeyMutation(reader, kind);
}

function sizeOf(parts: readonly (Check | Mutation | Step)[]): number {
  let size = 0;
  for (const part of parts) {
    size += 16;
    if ("key" in part) size += part.key.length;
    if ("value" in part) size += part.value.length;
    if (part.kind === "setRecord") size += part.name.length + part.body.length;
  }
  return size;
}

// --- Steps ---------------------------------------------------------------------------------------

function writeStep(writer: ByteWriter, step: Step): void {
  switch (step.kind) {
    case "put":
    case "delete":
      return writeKeyMutation(writer, step);
    case "get":
      return void writer.u8(3).bytes(step.key);
    case "deleteRange":
      return writeRange(writer.u8(4), step.range);
    case "combine":
      writer.u8(COMBINE).bytes(step.key).u8(NUMBERS.indexOf(step.how));
      return void writer.text(step.contentType).bytes(step.value);
    case "putStamped":
      return writeKeyMutation(writer.u8(PUT_STAMPED), { ...step, kind: "put" });
    case "append":
      return void writer.u8(8).bytes(step.key).u32(step.bytesMax).bytes(step.value);
    default:
      writer.u8(FIRST_NUMBER + NUMBERS.indexOf(step.kind)).bytes(step.key).i64(step.operand);
  }
}

function readStep(reader: ByteReader): Step {
  const kind = reader.tag(STEPS, "step kind");
  if (KEY_MUTATIONS.includes(kind)) return readKeyMutation(reader, kind);
  if (kind === 4) return { kind: "deleteRange", range: readRange(reader, limits.keyBytesMax) };
  if (kind === PUT_STAMPED) return readStamped(reader);
  const key = readKey(reader);
  if (kind === 3) return { kind: "get", key };
  if (kind === COMBINE) {
    const how = NUMBERS[reader.tag([0, 1, 2], "combination")];
    const contentType = readContentType(reader);
    return { kind: "combine", how, key, contentType, value: readValue(reader) };
  }
  if (kind === 8) {
    const bytesMax = reader.u32();
    if (bytesMax > limits.valueBytesCeiling) throw new DecodeError("limit of an append too high");
    return { kind: "append", key, value: readValue(reader), bytesMax };
  }
  return { kind: NUMBERS[kind - FIRST_NUMBER] as "sum", key, operand: reader.i64() };
}

function readStamped(reader: ByteReader): Step {
  const put = readPut(reader, reader.tag(PUTS, "put kind"));
  if (put.key.length + VERSIONSTAMP_KEY_BYTES > limits.keyBytesMax) {
    throw new DecodeError("key too long");
  }
  return { ...put, kind: "putStamped" };
}

function writeResult(writer: ByteWriter, result: StepResult): void {
  switch (result.kind) {
    case "got": {
      const { item } = result;
      if (item === null) return void writer.u8(1).u8(ABSENT);
      if (item.expiresMs === undefined) writer.u8(1).u8(PRESENT);
      else writer.u8(1).u8(EXPIRING).u64(item.expiresMs);
      return void writer.u64(item.revision).text(item.contentType).bytes(item.value);
    }
    case "changed":
      return writeBoolean(writer.u8(2), result.existed);
    case "deleted":
      return void writer.u8(3).u32(result.count);
    case "number":
      return void writer.u8(4).i64(result.value);
    case "appended":
      return void writer.u8(5).u32(result.bytes);
  }
}

function readResult(reader: ByteReader): StepResult {
  switch (reader.tag([1, 2, 3, 4, 5], "result kind")) {
    case 1:
      return { kind: "got", item: readItem(reader) };
    case 2:
      return { kind: "changed", existed: readBoolean(reader) };
    case 3:
      return { kind: "deleted", count: reader.u32() };
    case 4:
      return { kind: "number", value: reader.i64() };
    default:
      return { kind: "appended", bytes: reader.u32() };
  }
}

function readItem(reader: ByteReader): Item | null {
  const state = reader.tag([ABSENT, PRESENT, EXPIRING], "item");
  if (state === ABSENT) return null;
  const expires = state === EXPIRING ? { expiresMs: reader.u64() } : {};
  const revision = reader.u64();
  const contentType = readContentType(reader);
  return { value: readValue(reader), contentType, revision, ...expires };
}

// --- Parts of mutations and steps ----------------------------------------------------------------

function writeKeyMutation(writer: ByteWriter, mutation: KeyMutation): void {
  if (mutation.kind === "delete") return void writer.u8(DELETE).bytes(mutation.key);
  if (mutation.keepsType) writer.u8(KEEP_TYPE[mutation.keepsType]);
  writeLifetime(writer, mutation.lifetime);
  writer.bytes(mutation.key).text(mutation.contentType).bytes(mutation.value);
}

/** Writes a put's kind byte, which says what sort of lifetime it has, and then that lifetime. */
function writeLifetime(writer: ByteWriter, lifetime: Lifetime | undefined): void {
  if (lifetime === undefined) return void writer.u8(PUT);
  if ("lease" in lifetime) return void writer.u8(PUT_IN_LEASE).i64(lifetime.lease);
  const [kind, ms] = "afterMs" in lifetime
    ? [PUT_FOR, lifetime.afterMs]
    : [PUT_UNTIL, lifetime.atMs];
  writer.u8(kind).u64(ms);
}

/** Reads a put or delete whose `kind` has been read already. */
function readKeyMutation(reader: ByteReader, kind: number): KeyMutation {
  if (kind === DELETE) return { kind: "delete", key: readKey(reader) };
  if (kind !== KEEP_TYPE.always && kind !== KEEP_TYPE.ifFits) return readPut(reader, kind);
  const put = readPut(reader, reader.tag(PUTS, "put kind"));
  put.keepsType = kind === KEEP_TYPE.always ? "always" : "ifFits";
  return put;
}

function readPut(reader: ByteReader, kind: number): Put & { keepsType?: Put["keepsType"] } {
  const lifetime = kind === PUT ? {} : { lifetime: readLifetime(reader, kind) };
  const key = readKey(reader);
  const contentType = readContentType(reader);
  return { kind: "put", key, contentType, value: readValue(reader), ...lifetime };
}

function readLifetime(reader: ByteReader, kind: number): Lifetime {
  if (kind === PUT_IN_LEASE) return { lease: readLeaseId(reader) };
  const ms = reader.u64();
  if (ms === 0) throw new DecodeError("a lifetime of 0");
  return kind === PUT_FOR ? { afterMs: ms } : { atMs: ms };
}
