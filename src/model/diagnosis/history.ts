/** How far back one can go, and the rules about a history that is short or still incomplete. */

import { bytesText, listText } from "../../base/mod.ts";
import type { HistoryStatus } from "../wire/mod.ts";
import { durationText } from "./text.ts";
import { thresholds } from "./thresholds.ts";
import type { Finding, Member } from "./types.ts";

/** `ageMs` is undefined if the node does not know when its history begins. */
export type HistoryReach = HistoryStatus & {
  readonly id: string;
  readonly ageMs: number | undefined;
};

/** The histories of the members that report one, the shortest first. */
export function historyReaches(members: readonly Pick<Member, "id" | "status">[]): HistoryReach[] {
  return members.flatMap(({ id, status }) => {
    const { history, clusterTimeMs: nowMs } = status ?? {};
    const ageMs = history?.sinceMs && nowMs ? Math.max(0, nowMs - history.sinceMs) : undefined;
    return history === undefined ? [] : [{ ...history, id, ageMs }];
  }).sort((a, b) => b.oldestRevision - a.oldestRevision);
}

/** The shortest history that is complete, because a request may go to any node. */
export function commonReach(reaches: readonly HistoryReach[]): HistoryReach | undefined {
  return reaches.find(({ isFetching }) => !isFetching) ?? reaches[0];
}

export function historyFindings(members: readonly Member[]): Finding[] {
  const reaches = historyReaches(members);
  const short = Map.groupBy(reaches.filter(isShort), ({ endedBy }) => endedBy);
  const fetching = reaches.filter(({ isFetching }) => isFetching).map(({ id }) => id).sort();
  return [
    ...[...short.values()].map(shortHistory),
    ...fetching.length > 0 && members.length > 1 ? [fetchingHint(fetching)] : [],
  ];
}

/** A young, restored or erased cluster has a short history too, but no limit has cut it. */
function isShort({ endedBy, isFetching, ageMs = Infinity, periodMs }: HistoryReach): boolean {
  return (endedBy === "size" || endedBy === "space") && !isFetching &&
    ageMs < thresholds.historyShare * periodMs;
}

function shortHistory(group: readonly HistoryReach[]): Finding {
  const { endedBy, ageMs = 0, periodMs, limitBytes } = group[0] as HistoryReach;
  const nodes = group.map(({ id }) => id).sort();
  const author = group.find(({ mainAuthor }) => mainAuthor)?.mainAuthor;
  const [reason, remedy] = endedBy === "size"
    ? [`It has reached its limit of ${bytesText(limitBytes)}`, "raise storage.history_bytes"]
    : ["The disk has run short of space", "free space on that disk"];
  return {
    kind: "historyShort",
    severity: "warning",
    nodes,
    problem: `the history of ${listText(nodes)} reaches back only ` +
      `${durationText(Math.max(ageMs, 2_000))} instead of ${durationText(periodMs)}` +
      (author ? `; ${author.name} has caused ${Math.round(100 * author.share)} % of it` : ""),
    cause: `${reason}, so older changes were dropped, and can be undone only from a backup.`,
    fix: `Make ${author?.name ?? "the clients"} overwrite and delete less, or ${remedy}. ` +
      "If a shorter history is enough, lower storage.history.",
  };
}

function fetchingHint(nodes: readonly string[]): Finding {
  const verb = nodes.length === 1 ? "is" : "are";
  const problem = `${listText(nodes)} ${verb} still fetching the history`;
  const fix = "Replace no further node yet: it may have the only copy.";
  return {
    kind: "historyFetching",
    severity: "hint",
    nodes,
    problem,
    cause: "A node that has joined or was away gets older changes from the others.",
    fix,
    brief: `${problem}. ${fix}`,
  };
}
