/**
 * What nodes without a link ask and answer each other, in calls (`peers/call.ts`).
 *
 * ```
 * introduction  kind u8 (1), location, flag u8, registry if the flag is 1; perhaps the history, and
 *               then perhaps a receipt
 * receipt       number u64, proof (32 bytes)
 * application   kind u8 (2), secret (32 bytes), spare u8, location, keys, version; perhaps the quota
 *               u64; then perhaps the quota u64 that replaces it, and the quota for keys u64
 * admission     kind u8 (3), registry
 * refusal       kind u8 (4), final u8, reason
 * conflict      kind u8 (5), what u8 (0: name, 1: address), reason
 * ```
 */

import {
  type ByteReader,
  ByteWriter,
  decode,
  DecodeError,
  type NodeLocation,
  type Result,
} from "../../base/mod.ts";
import { type LogHistorySummary, readHistory, writeHistory } from "../raft/mod.ts";
import {
  type MemberRegistry,
  readKeys,
  readLocation,
  readRegistry,
  type RegistryEntry,
  writeKeys,
  writeLocation,
  writeRegistry,
} from "./registry.ts";
import { SECRET_BYTES } from "./invitation.ts";

/** A node's address and newest member registry, which nodes exchange when they lack a link. */
export type PeerDiscoveryMessage = {
  readonly kind: "introduction";
  readonly location: NodeLocation;
  readonly registry: MemberRegistry | null;
  /** A summary of the sender's log. If it contradicts the receiver's, `registry` is ignored. */
  readonly history?: LogHistorySummary | undefined;
  /** Proof that the called node may have lost data. It is sent only together with `history`. */
  readonly receipt?: PastMembershipProof | undefined;
};

/** Proof that the called node once knew the caller as a member; see `node/members/receipts.ts`. */
export type PastMembershipProof = { readonly number: number; readonly proof: Uint8Array };

/** A new node asks to join. Its name and data directory are in the handshake of the call. */
export type Application = Pick<RegistryEntry, "location" | "keys" | "version"> & {
  readonly kind: "application";
  readonly secret: Uint8Array;
  readonly isSpare: boolean;
  readonly quota?: { readonly bytes: number; readonly keyBytes?: number } | undefined;
};

/** What a joining node must change to be admitted, because a member already uses it. */
export type JoinConflictKind = "name" | "address";

export type MemberRpcMessage =
  | PeerDiscoveryMessage
  | Application
  | { readonly kind: "admission"; readonly registry: MemberRegistry }
  /** With `isFinal`, nothing was changed, and asking again would not help. */
  | { readonly kind: "refusal"; readonly isFinal: boolean; readonly reason: string }
  | { readonly kind: "conflict"; readonly what: JoinConflictKind; readonly reason: string };

const KINDS = { introduction: 1, application: 2, admission: 3, refusal: 4, conflict: 5 } as const;
/** The size limit of a request to join, so that its content fits into a member's record. */
const APPLICATION_BYTES_MAX = 1024;
const PROOF_BYTES = 32;

export function encodeMemberRpc(message: MemberRpcMessage): Uint8Array {
  const writer = new ByteWriter().u8(KINDS[message.kind]);
  switch (message.kind) {
    case "introduction":
      writeLocation(writer, message.location).u8(Number(message.registry !== null));
      if (message.registry !== null) writeRegistry(writer, message.registry);
      if (message.history === undefined) return writer.finish();
      writeHistory(writer, message.history);
      return (message.receipt ? writeMembershipProof(writer, message.receipt) : writer).finish();
    case "application":
      writeLocation(writer.raw(message.secret).u8(Number(message.isSpare)), message.location);
      writeKeys(writer, message.keys).text(message.version);
      if (message.quota === undefined) return writer.finish();
      writer.u64(message.quota.bytes);
      if (message.quota.keyBytes) writer.u64(message.quota.bytes).u64(message.quota.keyBytes);
      return writer.finish();
    case "admission":
      return writeRegistry(writer, message.registry).finish();
    case "refusal":
      return writer.u8(Number(message.isFinal)).text(message.reason).finish();
    case "conflict":
      return writer.u8(Number(message.what === "address")).text(message.reason).finish();
  }
}

export function decodeMemberRpc(bytes: Uint8Array): Result<MemberRpcMessage, string> {
  return decode(bytes, readCall);
}

export function writeMembershipProof(
  writer: ByteWriter,
  { number, proof }: PastMembershipProof,
): ByteWriter {
  return writer.u64(number).raw(proof);
}

export function readMembershipProof(reader: ByteReader): PastMembershipProof {
  return { number: reader.u64(), proof: reader.raw(PROOF_BYTES) };
}

function readCall(reader: ByteReader): MemberRpcMessage {
  switch (reader.tag(Object.values(KINDS), "kind of call")) {
    case KINDS.introduction: {
      const location = readLocation(reader);
      const registry = reader.flag() ? readRegistry(reader) : null;
      const history = reader.remaining > 0 && { history: readHistory(reader) };
      const receipt = reader.remaining > 0 && { receipt: readMembershipProof(reader) };
      return { kind: "introduction", location, registry, ...history, ...receipt };
    }
    case KINDS.application:
      if (reader.remaining > APPLICATION_BYTES_MAX) throw new DecodeError("application too long");
      return {
        kind: "application",
        secret: reader.raw(SECRET_BYTES),
        isSpare: reader.flag(),
        location: readLocation(reader),
        keys: readKeys(reader),
        version: reader.text(),
        ...reader.remaining > 0 && { quota: { bytes: reader.u64() } },
        ...reader.remaining > 0 && { quota: { bytes: reader.u64(), keyBytes: reader.u64() } },
      };
    case KINDS.admission:
      return { kind: "admission", registry: readRegistry(reader) };
    case KINDS.conflict:
      return { kind: "conflict", what: reader.flag() ? "address" : "name", reason: reader.text() };
    default:
      return { kind: "refusal", isFinal: reader.flag(), reason: reader.text() };
  }
}
