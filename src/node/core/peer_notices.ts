/**
 * Notices: messages between nodes, sent as status replies with reserved ids. An older version
 * takes a notice for a reply to a request that it never made, and ignores it. So a new kind of
 * notice needs no new format level.
 */

import { fromUtf8, utf8 } from "../../base/mod.ts";
import type { PeerMessage } from "../../consensus/peers/mod.ts";

const IDS = {
  diskReport: 0,
  keyReport: Number.MAX_SAFE_INTEGER,
  relayed: Number.MAX_SAFE_INTEGER - 1,
  priority: Number.MAX_SAFE_INTEGER - 3,
};
/** A notice with a part of the history is binary. All others are JSON. */
const HISTORY_ID = Number.MAX_SAFE_INTEGER - 2;

type Kind = keyof typeof IDS;

/** The JSON fields of a notice. Receivers must validate them, as they may vary between versions. */
export type NoticeBody = Readonly<Record<string, unknown>>;
type Notice = { readonly kind: Kind; readonly body: NoticeBody } | {
  readonly kind: "historyPart";
  readonly bytes: Uint8Array;
};

export function encodeHistoryNotice(bytes: Uint8Array): PeerMessage {
  return { kind: "statusReply", id: HISTORY_ID, status: bytes };
}

export function encodeNotice(kind: Kind, body: NoticeBody): PeerMessage {
  return { kind: "statusReply", id: IDS[kind], status: utf8(JSON.stringify(body)) };
}

/**
 * Decodes `message` if it is a notice, and returns any other message unchanged. A malformed notice
 * gets an empty body.
 */
export function decodeNotice(message: PeerMessage): PeerMessage | Notice {
  if (message.kind !== "statusReply") return message;
  if (message.id === HISTORY_ID) return { kind: "historyPart", bytes: message.status };
  const kind = (Object.keys(IDS) as Kind[]).find((kind) => IDS[kind] === message.id);
  return kind === undefined ? message : { kind, body: decodeObject(message.status) };
}

/** Parses `bytes` as a JSON object. Returns `{}` for invalid JSON or a primitive value. */
export function decodeObject(bytes: Uint8Array): NoticeBody {
  const text = fromUtf8(bytes);
  try {
    const value: unknown = text.ok && JSON.parse(text.value);
    return typeof value === "object" && value !== null ? value as NoticeBody : {};
  } catch {
    return {};
  }
}
