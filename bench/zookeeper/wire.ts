/**
 * The records of ZooKeeper's client protocol (`zookeeper.jute`) that the load needs. Numbers are
 * big-endian. Packets, strings and values begin with their length in four bytes.
 */

import { concat } from "../../src/base/mod.ts";
import { randomValue, type Span } from "../load/session.ts";
import { KEY_BYTES } from "../workload.ts";

export const LENGTH_BYTES = 4;

const OPCODES = { getData: 4, setData: 5, sync: 9, create2: 15 } as const;
export type Kind = keyof typeof OPCODES;

/** Sessions are not closed but expire. Under load they need no pings. */
const SESSION_TIMEOUT_MS = 30_000;
const ANY_VERSION = -1;
const ALL_PERMISSIONS = 31;
const PERSISTENT = 0;
const NO_NODE = -101;
const FALSE = Uint8Array.of(0);

/** In a request, after its length, xid, opcode, the length of the path, and its slash. */
const KEY_AT = 17;
const VALUE_AT = KEY_AT + KEY_BYTES + LENGTH_BYTES;

/** In an answer without its length, which begins with xid, zxid and error. */
const ERROR_AT = 12;
const BODY_AT = 16;
const STAT_BYTES = 68;
/** In a `Stat`: the transaction that changed the key last. */
const MZXID_AT = 8;

/** Asks for a new session, so the last zxid, the session's id and its password are zero. */
export function opening(): Uint8Array {
  const [version, zero, password] = [int(0), new Uint8Array(8), sized(new Uint8Array(16))];
  return sized(version, zero, int(SESSION_TIMEOUT_MS), zero, password, FALSE);
}

/** Encoded once, and changed in place for each key. */
export class Request {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #hasValue: boolean;

  constructor(kind: Kind, valueBytes: number) {
    const path = text("/".padEnd(1 + KEY_BYTES));
    this.#bytes = sized(int(0), int(OPCODES[kind]), path, ...afterPath(kind, valueBytes));
    this.#view = new DataView(this.#bytes.buffer);
    this.#hasValue = kind === "create2" || kind === "setData";
  }

  /** The bytes are valid until the next call. */
  encode(xid: number, key: Uint8Array): Uint8Array {
    this.#view.setInt32(LENGTH_BYTES, xid);
    this.#bytes.set(key, KEY_AT);
    if (this.#hasValue) this.#bytes.set(key, VALUE_AT);
    return this.#bytes;
  }
}

function afterPath(kind: Kind, valueBytes: number): Uint8Array[] {
  switch (kind) {
    case "sync":
      return [];
    case "getData":
      return [FALSE]; // No watch.
    case "setData":
      return [sized(randomValue(valueBytes)), int(ANY_VERSION)];
    case "create2": {
      const acl = [int(1), int(ALL_PERMISSIONS), text("world"), text("anyone")];
      return [sized(randomValue(valueBytes)), ...acl, int(PERSISTENT)];
    }
  }
}

/** A packet without its length. `view` is of the whole of `bytes`. */
export type Answer = Span & { readonly view: DataView };

/** Null if it reports the success of the request `xid`. */
export function headFault({ view, start }: Answer, xid: number): string | null {
  if (view.getInt32(start) !== xid) return "wrong: the answer to another request";
  const code = view.getInt32(start + ERROR_AT);
  if (code === 0) return null;
  return code === NO_NODE ? "wrong: no value" : `error ${code}`;
}

/** From the `Stat` at the end of all answers except that to `sync`. 0 if there is none. */
export function revisionOf({ view, start, end }: Answer): number {
  if (end - start < BODY_AT + STAT_BYTES) return 0;
  const at = end - STAT_BYTES + MZXID_AT;
  return view.getUint32(at) * 2 ** 32 + view.getUint32(at + 4);
}

/** The value in an answer to `getData`. */
export function valueOf({ bytes, start, end }: Answer): Span {
  return { bytes, start: start + BODY_AT + LENGTH_BYTES, end: end - STAT_BYTES };
}

function int(value: number): Uint8Array {
  return Uint8Array.of(value >> 24, value >> 16, value >> 8, value);
}

function sized(...parts: Uint8Array[]): Uint8Array {
  const bytes = concat(parts);
  return concat([int(bytes.length), bytes]);
}

function text(value: string): Uint8Array {
  return sized(new TextEncoder().encode(value));
}
