/**
 * Format level 4 has no frames for notices. It sends them as status replies with reserved ids, and
 * all but a part of the history as JSON. This file translates them, and checks what arrives.
 */

import { jsonObjectOf, utf8 } from "../../base/mod.ts";
import type { FramedMessage, Notice, PeerMessage } from "./types.ts";

const IDS: Readonly<Record<Notice["kind"], number>> = {
  diskReport: 0,
  keyReport: Number.MAX_SAFE_INTEGER,
  relayed: Number.MAX_SAFE_INTEGER - 1,
  historyPart: Number.MAX_SAFE_INTEGER - 2,
  priority: Number.MAX_SAFE_INTEGER - 3,
};
const KINDS = new Map(Object.entries(IDS).map(([kind, id]) => [id, kind as Notice["kind"]]));

const KEY = /^[0-9a-f]{64}$/;

export function framed(message: PeerMessage): FramedMessage {
  if (!isNotice(message)) return message;
  const { kind, ...fields } = message;
  const status = message.kind === "historyPart"
    ? message.bytes
    : utf8(JSON.stringify(message.kind === "keyReport" ? message.keys : fields));
  return { kind: "statusReply", id: IDS[kind], status };
}

/** Undefined for a notice that is malformed. */
export function unframed(message: FramedMessage): PeerMessage | undefined {
  if (message.kind !== "statusReply") return message;
  const kind = KINDS.get(message.id);
  if (kind === undefined) return message;
  if (kind === "historyPart") return { kind, bytes: message.status };
  const body = jsonObjectOf(message.status);
  const { priority, id, request, answer, diskFull, applied, lastIndex, roomBytes } = body;
  switch (kind) {
    case "priority":
      return typeof priority === "number" ? { kind, priority } : undefined;
    case "relayed":
      return typeof id === "string" ? { kind, id, request, answer } : undefined;
    case "keyReport": {
      const lists = Object.entries(body).filter(([, keys]) =>
        Array.isArray(keys) && keys.every(isKey)
      );
      return { kind, keys: Object.fromEntries(lists) as Record<string, string[]> };
    }
    case "diskReport": {
      if (!isIndex(applied) || !isIndex(lastIndex)) return undefined;
      const room = typeof roomBytes === "number" && { roomBytes };
      return { kind, diskFull: diskFull === true, applied, lastIndex, ...room };
    }
  }
}

function isNotice(message: PeerMessage): message is Notice {
  return message.kind in IDS;
}

function isIndex(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

function isKey(value: unknown): boolean {
  return typeof value === "string" && KEY.test(value);
}
