/**
 * What autopilots ask and answer each other, in calls (`peers/call.ts`) on a port of their own.
 *
 * ```
 * look        kind u8 (1), 1 u8, without which a replica of 0.4.0 sends no history
 * claim       kind u8 (2), claim, initial members: count u8, each a text
 * apply       kind u8 (3), name, revision u64
 * report      kind u8 (4), name, process, holds u8, leader u8, flag u8, registry if the flag is 1;
 *             if the node runs: history
 * promise     kind u8 (5)
 * invitation  kind u8 (6), text as bytes
 * refusal     kind u8 (7), reason
 * ```
 */

import { type ByteReader, ByteWriter, decode, type Result, utf8 } from "../../base/mod.ts";
import {
  type MemberRegistry,
  readRegistry,
  readU8PrefixedList,
  writeRegistry,
} from "../../consensus/members/mod.ts";
import {
  type LogHistorySummary,
  type NodeId,
  readHistory,
  writeHistory,
} from "../../consensus/raft/mod.ts";

/** What a replica has on disk. `memory` means no data, but the knowledge that a cluster exists. */
const HOLDINGS = ["nothing", "memory", "data"] as const;

export type Report = {
  readonly kind: "report";
  readonly name: NodeId;
  /** A random id of the replica's process, which tells two replicas with one name apart. */
  readonly process: string;
  readonly holds: typeof HOLDINGS[number];
  /** Whether the replica's node runs and knows a leader. */
  readonly hasLeader: boolean;
  /** The newest member registry that the replica's node knows. Null if the node does not run. */
  readonly registry: MemberRegistry | null;
  readonly history?: LogHistorySummary | undefined;
};

/** The first initial member's request that the receiver promises to support no other founder. */
export type FoundingRequest = {
  readonly kind: "claim";
  readonly claim: string;
  readonly initialMembers: readonly NodeId[];
};

/** A replica's request for an invitation. It replaces a same-named member older than `asOf`. */
export type ReplicaInvitationRequest = {
  readonly kind: "apply";
  readonly name: NodeId;
  readonly asOf: number;
};

export type ReplicaReportRequest = { readonly kind: "look" };

export type Request = ReplicaReportRequest | FoundingRequest | ReplicaInvitationRequest;

export type Answer =
  | Report
  | { readonly kind: "promise" }
  | { readonly kind: "invitation"; readonly text: string }
  | { readonly kind: "refusal"; readonly reason: string };

const KINDS = { look: 1, claim: 2, apply: 3, report: 4, promise: 5, invitation: 6, refusal: 7 };

export function refusal(reason: string): Answer {
  return { kind: "refusal", reason };
}

export function encodeMessage(message: Request | Answer): Uint8Array {
  const writer = new ByteWriter().u8(KINDS[message.kind]);
  switch (message.kind) {
    case "look":
      return writer.u8(1).finish(); // Without it, 0.4.0 leaves the history out of its report.
    case "promise":
      return writer.finish();
    case "claim":
      writer.text(message.claim).u8(message.initialMembers.length);
      for (const name of message.initialMembers) writer.text(name);
      return writer.finish();
    case "apply":
      return writer.text(message.name).u64(message.asOf).finish();
    case "report":
      writer.text(message.name).text(message.process).u8(HOLDINGS.indexOf(message.holds));
      writer.u8(Number(message.hasLeader)).u8(Number(message.registry !== null));
      if (message.registry !== null) writeRegistry(writer, message.registry);
      return (message.history ? writeHistory(writer, message.history) : writer).finish();
    case "invitation":
      return writer.bytes(utf8(message.text)).finish();
    case "refusal":
      return writer.text(message.reason).finish();
  }
}

export function decodeMessage(bytes: Uint8Array): Result<Request | Answer, string> {
  return decode(bytes, readMessage);
}

function readMessage(reader: ByteReader): Request | Answer {
  switch (reader.tag(Object.values(KINDS), "kind of message")) {
    case KINDS.look:
      reader.flag();
      return { kind: "look" };
    case KINDS.claim: {
      const claim = reader.text();
      return {
        kind: "claim",
        claim,
        initialMembers: readU8PrefixedList(reader, () => reader.text()),
      };
    }
    case KINDS.apply:
      return { kind: "apply", name: reader.text(), asOf: reader.u64() };
    case KINDS.report:
      return {
        kind: "report",
        name: reader.text(),
        process: reader.text(),
        holds: HOLDINGS[reader.tag([...HOLDINGS.keys()], "holding")] as Report["holds"],
        hasLeader: reader.flag(),
        registry: reader.flag() ? readRegistry(reader) : null,
        ...reader.remaining > 0 && { history: readHistory(reader) },
      };
    case KINDS.promise:
      return { kind: "promise" };
    case KINDS.invitation:
      return { kind: "invitation", text: new TextDecoder().decode(reader.bytes()) };
    default:
      return refusal(reader.text());
  }
}
