/**
 * Notices: JSON messages between nodes, sent as status replies with reserved ids. An older version
 * takes a notice for a reply to a request that it never made, and ignores it. So a new kind of
 * notice needs no new format level.
 */

import { fromUtf8, utf8 } from "../../base/mod.ts";
import type { PeerMessage } from "../../peers/mod.ts";

const IDS = {
  diskReport: 0,
  keyReport: Number.MAX_SAFE_INTEGER,
  relayed: Number.MAX_SAFE_INTEGER - 1,
};
type Kind = keyof typeof IDS;

/** Another version may send other fields, so the receiver checks those that it uses. */
export type NoticeBody = Readonly<Record<string, unknown>>;
type Notice = { readonly kind: Kind; readonly body: NoticeBody };

export function encodeNotice(kind: Kind, body: NoticeBody): PeerMessage {
  return { kind: "statusReply", id: IDS[kind], status: utf8(JSON.stringify(body)) };
}

/** The notice in `message`, or else the message itself. A malformed notice has no fields. */
export function decodeNotice(message: PeerMessage): PeerMessage | Notice {
  if (message.kind !== "statusReply") return message;
  const kind = (Object.keys(IDS) as Kind[]).find((kind) => IDS[kind] === message.id);
  return kind === undefined ? message : { kind, body: decodeObject(message.status) };
}

/** The fields of a JSON object. Anything else has none. */
export function decodeObject(bytes: Uint8Array): NoticeBody {
  const text = fromUtf8(bytes);
  try {
    const value: unknown = text.ok && JSON.parse(text.value);
    return typeof value === "object" && value !== null ? value as NoticeBody : {};
  } catch {
    return {};
  }
}
