/**
 * How a database of Deno KV is stored. Its entries are the items under `deno/NAME/`, the encoding
 * of a value is the content type, and the versionstamp is the revision.
 */

import { bytesEqual, concat, err, ok, type Result, utf8 } from "../../base/mod.ts";
import {
  U64_CONTENT_TYPE,
  V8_CONTENT_TYPE,
  VERSIONSTAMP_KEY_BYTES,
  versionstampOf,
} from "../../model/mod.ts";
import type { Item, ListRequest, StepRequest, TransactRequest } from "../service/mod.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import type { Decoded } from "../protobuf/schema.ts";
import {
  type ENTRY,
  LIMITS,
  type MUTATION,
  MutationType,
  type READ_INPUT,
  ValueEncoding,
  type WATCH_INPUT,
  type WRITE_INPUT,
} from "./messages.ts";

type Mutation = Decoded<typeof MUTATION>;

const CONTENT_TYPES: Readonly<Record<number, string>> = {
  [ValueEncoding.v8]: V8_CONTENT_TYPE,
  [ValueEncoding.u64]: U64_CONTENT_TYPE,
  [ValueEncoding.bytes]: "application/octet-stream",
};
const COMBINATIONS: Readonly<Record<number, "sum" | "min" | "max">> = {
  [MutationType.sum]: "sum",
  [MutationType.min]: "min",
  [MutationType.max]: "max",
};
const MUTATION_TYPES: readonly number[] = Object.values(MutationType);
const VERSIONSTAMP_BYTES = 10;
const UNKNOWN_REVISION = Number.MAX_SAFE_INTEGER;

export class Database {
  readonly #prefix: Uint8Array;

  constructor(name: string) {
    this.#prefix = utf8(`deno/${name}/`);
  }

  entryOf(key: Uint8Array, item: Item): Decoded<typeof ENTRY> {
    return {
      key: key.subarray(this.#prefix.length),
      value: item.value,
      encoding: encodingOf(item),
      versionstamp: versionstampOf(item.revision),
    };
  }

  rangesOf({ ranges }: Decoded<typeof READ_INPUT>): Result<ListRequest[], HttpError> {
    const entries = ranges.reduce((sum, { limit }) => sum + limit, 0);
    if (entries > LIMITS.entries || ranges.some(({ limit }) => limit < 1)) {
      return err(invalid(`A read asks for 1 to ${LIMITS.entries} entries.`));
    }
    // Clients read one key as a range whose end is one byte longer than the key, and Deno lets
    // reads name keys one byte over the limit. So the bounds get that much slack.
    const refused =
      checkKeyLengths(ranges.map(({ start }) => ({ key: start })), LIMITS.keyBytes + 1) ??
        checkKeyLengths(ranges.map(({ end }) => ({ key: end })), LIMITS.keyBytes + 2);
    if (refused !== null) return err(refused);
    return ok(ranges.map(({ start, end, limit, reverse }) => (
      {
        prefix: this.#prefix,
        start: this.#key(start),
        end: this.#key(end),
        limit,
        reverse,
        values: true,
      }
    )));
  }

  keysOf({ keys }: Decoded<typeof WATCH_INPUT>): Result<Uint8Array[], HttpError> {
    const refused = checkKeyLengths(keys, LIMITS.keyBytes + 1);
    return refused === null ? ok(keys.map(({ key }) => this.#key(key))) : err(refused);
  }

  transactionOf(write: Decoded<typeof WRITE_INPUT>): Result<TransactRequest, HttpError> {
    const refused = checkWrite(write);
    if (refused !== null) return err(refused);
    return ok({
      checks: write.checks.map(({ key, versionstamp }) => (
        { kind: "revision", key: this.#key(key), revision: revisionOf(versionstamp) }
      )),
      steps: write.mutations.map((mutation) => this.#stepOf(mutation)),
      elseSteps: [],
    });
  }

  #stepOf({ type, expireAtMs, value: { data, encoding }, ...mutation }: Mutation): StepRequest {
    const key = this.#key(mutation.key);
    if (type === MutationType.delete) return { kind: "delete", key };
    const item = { key, value: data, contentType: CONTENT_TYPES[encoding] as string };
    const how = COMBINATIONS[type];
    if (how !== undefined) return { kind: "combine", how, ...item };
    const kind = type === MutationType.set ? "put" : "putStamped";
    const atMs = Math.min(expireAtMs, Number.MAX_SAFE_INTEGER);
    return { kind, ...item, ...atMs > 0 && { lifetime: { atMs } } };
  }

  #key(key: Uint8Array): Uint8Array {
    return concat([this.#prefix, key]);
  }
}

/** The Deno KV encoding of an item. Values stored through other protocols are plain bytes. */
function encodingOf({ contentType, value }: Item): number {
  if (contentType === V8_CONTENT_TYPE) return ValueEncoding.v8;
  return contentType === U64_CONTENT_TYPE && value.length === 8
    ? ValueEncoding.u64
    : ValueEncoding.bytes;
}

/** Converts a versionstamp to a revision. One that Keva cannot have issued matches no item. */
function revisionOf(versionstamp: Uint8Array): number {
  if (versionstamp.length === 0) return 0;
  const revision = versionstamp.subarray(0, 8).reduce((sum, byte) => sum * 256 + byte, 0);
  const isOurs = revision > 0 && Number.isSafeInteger(revision) &&
    bytesEqual(versionstampOf(revision), versionstamp);
  return isOurs ? revision : UNKNOWN_REVISION;
}

function checkWrite(
  { checks, mutations, enqueues }: Decoded<typeof WRITE_INPUT>,
): HttpError | null {
  if (enqueues.length > 0) {
    return invalid("Queues are not available, because KV Connect cannot deliver their messages.");
  }
  if (checks.some(({ versionstamp: { length } }) => length > 0 && length !== VERSIONSTAMP_BYTES)) {
    return invalid(`A versionstamp has ${VERSIONSTAMP_BYTES} bytes.`);
  }
  let bytes = checks.reduce((sum, { key }) => sum + key.length, 0);
  for (const mutation of mutations) {
    const refused = checkMutation(mutation);
    if (refused !== null) return refused;
    bytes += mutation.key.length + mutation.value.data.length;
  }
  if (bytes > LIMITS.writeBytes) {
    return invalid(`The write has ${bytes} bytes; ${LIMITS.writeBytes} are allowed.`);
  }
  return checkKeyLengths(checks, LIMITS.keyBytes + 1) ??
    checkKeyLengths(mutations, LIMITS.keyBytes);
}

function checkMutation(mutation: Mutation): HttpError | null {
  const { key, type, value: { data, encoding }, sumMin, sumMax, sumClamp } = mutation;
  if (!MUTATION_TYPES.includes(type)) return invalid(`There is no mutation of type ${type}.`);
  if (key.length === 0) return invalid("A key has at least one part.");
  if (type === MutationType.delete) return null;
  if (type === MutationType.setStamped && key.length + VERSIONSTAMP_KEY_BYTES > LIMITS.keyBytes) {
    return invalid(`With its versionstamp, a key has more than ${LIMITS.keyBytes} bytes.`);
  }
  if (sumClamp || sumMin.length + sumMax.length > 0) return invalid("A sum cannot have bounds.");
  if (!(encoding in CONTENT_TYPES) || (encoding === ValueEncoding.u64 && data.length !== 8)) {
    return invalid("The encoding of a value is not valid.");
  }
  if (data.length <= LIMITS.valueBytes) return null;
  return invalid(`A value has ${data.length} bytes; ${LIMITS.valueBytes} are allowed.`);
}

function checkKeyLengths(all: readonly { key: Uint8Array }[], bytesMax: number): HttpError | null {
  const long = all.find(({ key }) => key.length > bytesMax);
  if (long === undefined) return null;
  return refusal(
    "keyTooLong",
    `A key has ${long.key.length} bytes; ${LIMITS.keyBytes} are allowed.`,
  );
}

function invalid(detail: string): HttpError {
  return refusal("bodyInvalid", detail);
}
