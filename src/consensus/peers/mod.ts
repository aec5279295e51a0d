/**
 * Links between nodes. A link is a connection that carries messages in one direction, and
 * the peer is the node at its other end.
 *
 * Duty: encode and decode the messages between nodes, and keep one link per peer and direction over
 * the Network port. Links have bounded queues and reconnect by themselves.
 * Invariants: numbered P1… in the files that maintain them; no input from the network throws.
 */

export { answerCall, call, type ReceivedCall } from "./call.ts";
export type { SelfIdentity } from "./handshake.ts";
export {
  type CallTarget,
  type LinkKeyStatus,
  Links,
  type LinksOptions,
  type PeerAddresses,
} from "./links.ts";
export {
  KeyedTransport,
  type KeysByNode,
  type PeerConnection,
  PlainTransport,
  type Transport,
} from "./transport.ts";
export type { PeerBootRecord, PeerBootRecordStore } from "./peer_identities.ts";
export type { LinkDependencies } from "./outgoing.ts";
export type {
  BackupReport,
  ClockReport,
  DiskReport,
  ForwardedCommands,
  ForwardReply,
  KeyReport,
  PeerMessage,
  PeerReport,
  PriorityReport,
  Refusal,
  Relayed,
  SnapshotAck,
  SnapshotChunk,
  StateDigest,
  StatusReply,
  StatusRequest,
  ValueReply,
  ValueRequest,
} from "./types.ts";
