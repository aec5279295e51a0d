/**
 * The first frames of a link. The dialer sends its identity and the node that it wants to reach.
 * The other side answers with its own identity, or with the reason for refusing the link.
 *
 * ```
 * hello, welcome   kinds 1, 2: magic "KEVA", lowest and highest level u16, cluster id (16 bytes),
 *                  from, to: texts, data-directory id (16 bytes), boot counter u64; if the lowest
 *                  level is at least 3: process u32
 * refusal          kind 3: text; if both nodes support level 5: code u8
 * renewal          kind 7: like hello, when the peer moves an existing link to this connection
 * call             kind 8: like hello, with an empty `to`, for a call instead of a link (`call.ts`)
 * ```
 */

import {
  assert,
  type ByteReader,
  bytesEqual,
  ByteWriter,
  decode,
  DecodeError,
  err,
  type Hash,
  ok,
  printableText,
  type Result,
  utf8,
} from "../../base/mod.ts";
import { hasFeature, type Levels } from "../../model/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import { encodeFrame, type Frame } from "./frame.ts";
import { refusalCodeOfLevel4 } from "./level4.ts";
import { type Refusal, REFUSAL_CODES } from "./types.ts";

const MAGIC = utf8("KEVA");
const ID_BYTES = 16;
const SHOWN_CHARACTERS_MAX = 64;
/** Nodes of older releases must understand a greeting far enough to refuse it with a reason. */
const PROCESS_FROM_LEVEL = 3;
const HELLO = 1;
const WELCOME = 2;
const REFUSAL = 3;
const RENEWAL = 7;
const CALL = 8;

/** The identity that this node sends in the handshake of each connection. */
export type SelfIdentity = {
  readonly id: NodeId;
  /** The id of the cluster, 16 bytes long. */
  readonly cluster: Uint8Array;
  /** The id of the data directory, 16 bytes long. */
  readonly directory: Uint8Array;
  /** How often a node was started on this data directory. */
  readonly boot: number;
  /**
   * A random id of this process, never 0. It tells apart two copies of a data directory whose boot
   * counters are equal.
   */
  readonly process?: number;
  /** `min` is the current level (format version) of the cluster; `max` is this node's highest. */
  readonly levels: Levels;
};

/** The identity that another node has sent in a handshake. */
export type Greeting = Omit<SelfIdentity, "id"> & { readonly from: NodeId; readonly to: NodeId };

export function encodeHello(hash: Hash, self: SelfIdentity, to: NodeId): Uint8Array {
  return encodeGreeting(hash, HELLO, self, to);
}

export function encodeLinkRenewalHello(hash: Hash, self: SelfIdentity, to: NodeId): Uint8Array {
  return encodeGreeting(hash, RENEWAL, self, to);
}

export function encodeCallGreeting(hash: Hash, self: SelfIdentity): Uint8Array {
  return encodeGreeting(hash, CALL, self, "");
}

export function encodeWelcome(hash: Hash, self: SelfIdentity, to: NodeId): Uint8Array {
  return encodeGreeting(hash, WELCOME, self, to);
}

export function encodeRefusal(
  hash: Hash,
  { code, reason }: Refusal,
  { self, to }: { readonly self: SelfIdentity; readonly to: Greeting },
): Uint8Array {
  const body = new ByteWriter().text(reason);
  if (hasTypedMessages(self, to.levels.max)) body.u8(REFUSAL_CODES.indexOf(code));
  return encodeFrame(hash, REFUSAL, body.finish());
}

/** Whether both this node and a peer that supports `peerLevel` do without `level4.ts`. */
export function hasTypedMessages(self: SelfIdentity, peerLevel: number): boolean {
  return hasFeature({ level: Math.min(self.levels.max, peerLevel) }, "typedMessages");
}

/** Decodes the first frame from the node that has opened the connection. */
export function decodeHello(frame: Frame): Result<Greeting, string> {
  if (![HELLO, RENEWAL, CALL].includes(frame.kind)) {
    return err("the first frame is not a greeting");
  }
  return decode(frame.body, readGreeting);
}

/** Decodes the answer to this node's greeting. `refusal` is null if the answer is malformed. */
export function decodeWelcomeOrRefusal(
  frame: Frame,
): Result<Greeting, { readonly reason: string; readonly refusal: Refusal | null }> {
  const malformed = (reason: string) => err({ reason, refusal: null });
  if (frame.kind === WELCOME) {
    const welcome = decode(frame.body, readGreeting);
    return welcome.ok ? welcome : malformed(welcome.error);
  }
  if (frame.kind !== REFUSAL) return malformed("the answer is neither greeting nor refusal");
  const refusal = decode(frame.body, readRefusal);
  if (!refusal.ok) return malformed(refusal.error);
  return err({ reason: refusal.value.reason, refusal: refusal.value });
}

function readRefusal(reader: ByteReader): Refusal {
  const text = reader.text();
  const code = reader.remaining === 0 ? refusalCodeOfLevel4(text) : REFUSAL_CODES[reader.u8()];
  return { code: code ?? "other", reason: `refused: ${printableText(text)}` };
}

/** A refusal on which the other node need not act. */
export function plainRefusal(reason: string): Refusal {
  return { code: "other", reason };
}

export function isCall(frame: Frame): boolean {
  return frame.kind === CALL;
}

/** Whether the dialer moves an existing link to this connection. */
export function isLinkRenewalHello(frame: Frame): boolean {
  return frame.kind === RENEWAL;
}

/** Checks that `greeting` is for this node. The error is sent to the other side and logged. */
export function checkGreeting(greeting: Greeting, self: SelfIdentity): Result<void, Refusal> {
  const { levels, cluster, from, to } = greeting;
  const refused = (reason: string) => err(plainRefusal(reason));
  const name = printableNodeId(from);
  if (levels.max < self.levels.min) {
    return refused(tooOld(name, { supports: levels.max, needed: self.levels.min }));
  }
  if (levels.min > self.levels.max) {
    return refused(tooOld(self.id, { supports: self.levels.max, needed: levels.min }));
  }
  if (!bytesEqual(cluster, self.cluster)) {
    return refused(
      `${name} belongs to cluster ${cluster.toHex()}, but ${self.id} to ${self.cluster.toHex()}: the ` +
        "names of their clusters differ, or they were not restored from the same backup with the " +
        "same --after-revision",
    );
  }
  if (to !== self.id) {
    return refused(`${name} wants to reach ${printableNodeId(to)}, but this is ${self.id}`);
  }
  if (from === self.id) {
    return err({ code: "sameName", reason: `${name} claims the identity of this node` });
  }
  return ok();
}

function tooOld(name: string, level: { supports: number; needed: number }): string {
  return `the version of Keva on ${name} is too old for this cluster, which needs format version ` +
    `${level.needed}, while ${name} supports ${level.supports}: install the version of the others`;
}

/** An unverified node id, shortened and escaped for the log. */
export function printableNodeId(id: NodeId): string {
  const text = printableText(id.slice(0, SHOWN_CHARACTERS_MAX));
  return id.length > SHOWN_CHARACTERS_MAX ? `${text}…` : text;
}

function encodeGreeting(hash: Hash, kind: number, self: SelfIdentity, to: NodeId): Uint8Array {
  assert(self.cluster.length === ID_BYTES && self.directory.length === ID_BYTES, "ids of 16 bytes");
  const body = new ByteWriter().raw(MAGIC).u16(self.levels.min).u16(self.levels.max);
  body.raw(self.cluster).text(self.id).text(to).raw(self.directory).u64(self.boot);
  if (self.levels.min >= PROCESS_FROM_LEVEL) body.u32(self.process ?? 0);
  return encodeFrame(hash, kind, body.finish());
}

function readGreeting(reader: ByteReader): Greeting {
  if (!bytesEqual(reader.raw(MAGIC.length), MAGIC)) throw new DecodeError("not a Keva node");
  const greeting = {
    levels: { min: reader.u16(), max: reader.u16() },
    cluster: reader.raw(ID_BYTES),
    from: reader.text(),
    to: reader.text(),
    directory: reader.raw(ID_BYTES),
    boot: reader.u64(),
  };
  const process = greeting.levels.min >= PROCESS_FROM_LEVEL ? reader.u32() : 0;
  return process === 0 ? greeting : { ...greeting, process };
}
