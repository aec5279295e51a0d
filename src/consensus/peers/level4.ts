/**
 * Translates between today's messages and those of format level 4, for a rolling upgrade. Such a
 * node sends notices as status replies with reserved ids, reads the report from the status, and
 * gives refusals no code. This file goes with the feature `typedMessages`.
 */

import { jsonObjectOf, utf8 } from "../../base/mod.ts";
import { checkedNotice, unframed } from "./notices.ts";
import type { FramedMessage, PeerMessage, PeerReport, RefusalCode } from "./types.ts";

const IDS = {
  diskReport: 0,
  keyReport: Number.MAX_SAFE_INTEGER,
  relayed: Number.MAX_SAFE_INTEGER - 1,
  historyPart: Number.MAX_SAFE_INTEGER - 2,
  priority: Number.MAX_SAFE_INTEGER - 3,
};
const KINDS = new Map(Object.entries(IDS).map(([kind, id]) => [id, kind]));
/** The reply repeats the id, so ids from this one on show that a status was asked for as a report. */
const FIRST_REPORT_ID = 2 ** 52;

/** Nodes of level 4 look for these words in our refusals too, so the sentences must keep them. */
const SENTENCES: readonly [RefusalCode, RegExp][] = [
  ["otherDirectory", / is bound to data directory /],
  ["duplicateProcess", / already runs in another process/],
  ["oldCopy", / was at start \d+ of its data directory before/],
  ["sameName", /claims the identity of this node$/],
];

export function toLevel4(message: PeerMessage, ownReport: () => PeerReport): FramedMessage {
  switch (message.kind) {
    case "reportRequest":
      return { kind: "statusRequest", id: FIRST_REPORT_ID + message.id };
    case "report":
      return statusReply(message.id, message.report);
    case "statusReply": {
      const [status, report] = [jsonObjectOf(message.status), ownReport()];
      const backup = report.backup && { ...Object(status["backup"]), ...report.backup };
      return statusReply(message.id, { ...report, ...status, backup });
    }
    case "historyPart":
      return { kind: "statusReply", id: IDS.historyPart, status: message.bytes };
    case "keyReport":
      return statusReply(IDS.keyReport, message.keys);
    case "diskReport":
    case "relayed":
    case "priority":
      return statusReply(IDS[message.kind], { ...message, kind: undefined });
    default:
      return message;
  }
}

/** Like `unframed`, for a message of either level. */
export function fromAnyLevel(message: FramedMessage): PeerMessage | undefined {
  if (message.kind !== "statusReply") return unframed(message);
  const kind = KINDS.get(message.id);
  if (kind === undefined && message.id < FIRST_REPORT_ID) return message;
  if (kind === "historyPart") return { kind, bytes: message.status };
  const body = jsonObjectOf(message.status);
  if (kind === undefined) {
    return checkedNotice({ kind: "report", id: message.id - FIRST_REPORT_ID, report: body });
  }
  return checkedNotice(kind === "keyReport" ? { kind, keys: body } : { ...body, kind });
}

export function refusalCodeOfLevel4(reason: string): RefusalCode {
  return SENTENCES.find(([, words]) => words.test(reason))?.[0] ?? "other";
}

function statusReply(id: number, body: object): FramedMessage {
  return { kind: "statusReply", id, status: utf8(JSON.stringify(body)) };
}
