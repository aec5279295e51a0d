/**
 * Sums, minima and maxima of the numbers of Deno KV. V8's serialisation format is read and written
 * here and not by the runtime, because nodes of all versions must compute the same bytes.
 *
 * ```
 * value   ff, version, then  49 zigzag varint | 55 varint | 4e double | 5a bigint
 * bigint  varint (2 × bytes + 1 if negative), magnitude in little-endian words of 8 bytes
 * ```
 */

import {
  type ByteReader,
  ByteWriter,
  decode,
  DecodeError,
  err,
  ok,
  type Result,
} from "../../../base/mod.ts";
import { U64_CONTENT_TYPE, V8_CONTENT_TYPE } from "../../../model/mod.ts";
import type { Item, Step, StepFailure } from "../types.ts";

type Typed = Pick<Item, "value" | "contentType">;

const VERSION_TAG = 0xff;
const VERSION = 15;
const [INT32, UINT32, DOUBLE, BIGINT] = [0x49, 0x55, 0x4e, 0x5a];
/** The size limit for a number. With longer bigints, a thousand sums would block the node. */
export const BINARY_NUMBER_BYTES_MAX = 1_024;
/** Every NaN is stored with these bits, because processors differ in the NaN that they compute. */
const NAN_BITS = 0x7ff8n << 48n;

export function combineDenoKvNumbers(
  stored: Typed | null,
  step: Extract<Step, { kind: "combine" }>,
): Result<Typed, StepFailure> {
  const { how, value, contentType } = step;
  const operand = numberIn(step);
  if (operand === null || (how !== "sum" && contentType !== U64_CONTENT_TYPE)) {
    return err("otherType");
  }
  if (stored === null) return ok({ value, contentType });
  const present = numberIn(stored);
  if (typeof present === "number" && typeof operand === "number") {
    return ok({ value: doubleValue(present + operand), contentType: V8_CONTENT_TYPE });
  }
  if (typeof present !== "bigint" || typeof operand !== "bigint") return err("otherType");
  if (stored.contentType === U64_CONTENT_TYPE) {
    if (BigInt.asUintN(64, operand) !== operand) return err("otherType");
    const result = BigInt.asUintN(64, combineIntegers(how, present, operand));
    return ok({ value: littleEndian(result, 8), contentType: U64_CONTENT_TYPE });
  }
  if (contentType === U64_CONTENT_TYPE) return err("otherType");
  const sum = bigintValue(present + operand);
  return sum.length > BINARY_NUMBER_BYTES_MAX
    ? err("otherType")
    : ok({ value: sum, contentType: V8_CONTENT_TYPE });
}

export function combineIntegers(
  how: "sum" | "min" | "max",
  present: bigint,
  operand: bigint,
): bigint {
  if (how === "sum") return present + operand;
  const isLess = operand < present;
  return isLess === (how === "min") ? operand : present;
}

function numberIn({ value, contentType }: Typed): number | bigint | null {
  if (contentType === U64_CONTENT_TYPE) return value.length === 8 ? magnitudeOf(value) : null;
  if (contentType !== V8_CONTENT_TYPE || value.length > BINARY_NUMBER_BYTES_MAX) return null;
  const number = decode(value, readNumber);
  return number.ok ? number.value : null;
}

function readNumber(reader: ByteReader): number | bigint {
  reader.tag([VERSION_TAG], "header");
  readVarint(reader);
  const tag = reader.tag([INT32, UINT32, DOUBLE, BIGINT], "number");
  if (tag === DOUBLE) {
    return new DataView(Uint8Array.from(reader.raw(8)).buffer).getFloat64(0, true);
  }
  const bits = readVarint(reader);
  if (tag !== BIGINT) return tag === UINT32 ? bits : bits >>> 1 ^ -(bits & 1);
  const magnitude = magnitudeOf(reader.raw(bits >>> 1));
  return bits & 1 ? -magnitude : magnitude;
}

function readVarint(reader: ByteReader): number {
  for (let [value, shift] = [0, 0]; shift < 32; shift += 7) {
    const byte = reader.u8();
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) return value >>> 0;
  }
  throw new DecodeError("a number is too long");
}

function doubleValue(number: number): Uint8Array {
  const view = new DataView(new ArrayBuffer(8));
  if (Number.isNaN(number)) view.setBigUint64(0, NAN_BITS, true);
  else view.setFloat64(0, number, true);
  return Uint8Array.of(VERSION_TAG, VERSION, DOUBLE, ...new Uint8Array(view.buffer));
}

function bigintValue(number: bigint): Uint8Array {
  const magnitude = number < 0n ? -number : number;
  const length = number === 0n ? 0 : 8 * Math.ceil(magnitude.toString(16).length / 16);
  const writer = new ByteWriter().u8(VERSION_TAG).u8(VERSION).u8(BIGINT);
  let bits = 2 * length + (number < 0n ? 1 : 0);
  for (; bits >= 0x80; bits >>>= 7) writer.u8(bits & 0x7f | 0x80);
  writer.u8(bits);
  if (length > 0) writer.raw(littleEndian(magnitude, length));
  return writer.finish();
}

function magnitudeOf(bytes: Uint8Array): bigint {
  return BigInt(`0x0${bytes.toReversed().toHex()}`);
}

function littleEndian(magnitude: bigint, length: number): Uint8Array {
  return Uint8Array.fromHex(magnitude.toString(16).padStart(2 * length, "0")).reverse();
}
