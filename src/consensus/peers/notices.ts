/** Notices are rare and small, so they are sent as JSON, and checked when they arrive. */

import { jsonObjectOf, utf8 } from "../../base/mod.ts";
import type { FramedMessage, Notice, PeerMessage, PeerReport } from "./types.ts";

const KINDS: Readonly<Record<Notice["kind"], true>> = {
  reportRequest: true,
  report: true,
  diskReport: true,
  keyReport: true,
  relayed: true,
  priority: true,
};

const KEY = /^[0-9a-f]{64}$/;

export function framed(message: PeerMessage): FramedMessage {
  return isNotice(message) ? { kind: "notice", json: utf8(JSON.stringify(message)) } : message;
}

/** Undefined for a notice that is malformed or unknown. */
export function unframed(message: FramedMessage): PeerMessage | undefined {
  return message.kind === "notice" ? checkedNotice(jsonObjectOf(message.json)) : message;
}

export function checkedNotice(body: Readonly<Record<string, unknown>>): Notice | undefined {
  const { kind, id } = body;
  switch (kind) {
    case "reportRequest":
      return isIndex(id) ? { kind, id } : undefined;
    case "report": {
      const report = Object(body["report"]) as PeerReport;
      return isIndex(id) && Array.isArray(report.linked) ? { kind, id, report } : undefined;
    }
    case "priority": {
      const { priority } = body;
      return typeof priority === "number" ? { kind, priority } : undefined;
    }
    case "relayed": {
      const { request, answer } = body;
      return typeof id === "string" ? { kind, id, request, answer } : undefined;
    }
    case "keyReport": {
      const lists = Object.entries(Object(body["keys"])).filter(([, keys]) =>
        Array.isArray(keys) && keys.every(isKey)
      );
      return { kind, keys: Object.fromEntries(lists) as Record<string, string[]> };
    }
    case "diskReport": {
      const { diskFull, applied, lastIndex, roomBytes } = body;
      if (!isIndex(applied) || !isIndex(lastIndex)) return undefined;
      const room = typeof roomBytes === "number" && { roomBytes };
      return { kind, diskFull: diskFull === true, applied, lastIndex, ...room };
    }
    default:
      return undefined;
  }
}

function isNotice(message: PeerMessage): message is Notice {
  return message.kind in KINDS;
}

function isIndex(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

function isKey(value: unknown): boolean {
  return typeof value === "string" && KEY.test(value);
}
