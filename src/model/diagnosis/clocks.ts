/** Rules about the clocks of the machines. */

import { durationText } from "./text.ts";
import { thresholds } from "./thresholds.ts";
import type { Finding, Member } from "./types.ts";

const HARMLESS = "Nothing has to be done.";

export function clockFindings(members: readonly Member[]): Finding[] {
  // Cluster time itself may be wrong, so each node's clock is compared with the median clock.
  const offsets = members.flatMap((member) => aheadMsOf(member) ?? []).sort((a, b) => a - b);
  const middle = (offsets.length - 1) / 2;
  const [low = 0, high = 0] = [offsets[Math.floor(middle)], offsets[Math.ceil(middle)]];
  const usualMs = Math.abs(low) < Math.abs(high) ? low : high;
  return members.flatMap((member) => [...clockSet(member), ...clockOff(member, usualMs)]);
}

/** How far a node's clock is ahead of cluster time. The node reads both at the same moment. */
function aheadMsOf({ status }: Member): number | undefined {
  if (status?.clusterTimeMs === undefined) return undefined;
  return status.wallTimeMs - status.clusterTimeMs;
}

function offText(aheadMs: number): string {
  return `${durationText(aheadMs)} ${aheadMs > 0 ? "ahead of" : "behind"}`;
}

function clockSet({ id, status }: Member): Finding[] {
  if (status?.clockSet === undefined) return [];
  const { byMs, agoMs } = status.clockSet;
  if (agoMs >= thresholds.clockSetAgoMs) return [];
  const text = `clock of ${id} was set ${byMs > 0 ? "forward" : "back"} by ${durationText(byMs)} ` +
    `${durationText(agoMs)} ago`;
  return [{
    kind: "clockSet",
    severity: "hint",
    nodes: [id],
    problem: `the ${text}`,
    cause: "An operator or a time service has changed it. Items with a ttl expire on time.",
    fix: HARMLESS,
    brief: `The ${text}; items with a ttl expire on time.`,
  }];
}

function clockOff(member: Member, usualMs: number): Finding[] {
  const { id } = member;
  const aheadMs = aheadMsOf(member);
  if (aheadMs === undefined) return [];
  const isOff = Math.abs(aheadMs) >= thresholds.clockSkewMs;
  const text = `clock of ${id} is ${offText(aheadMs)} the cluster's time`;
  const common = { nodes: [id], ...isOff && { brief: `The ${text}, by which items expire.` } };
  if (Math.abs(aheadMs - usualMs) >= thresholds.clockSkewMs) {
    return [{
      kind: "clockSkew",
      severity: "warning",
      ...common,
      problem: `the clock of ${id} is ${offText(aheadMs - usualMs)} the others`,
      cause: "It is not synchronised. Reads and writes do not depend on it, but certificates and " +
        "the times in logs do.",
      fix: "Synchronise the clocks of all machines; with systemd:",
      command: "timedatectl set-ntp true",
      runOn: id,
    }];
  }
  if (!isOff) return [];
  const [ends, others] = aheadMs > 0
    ? ["late", " A restart of all nodes can shorten every ttl by as much."]
    : ["early", ""];
  return [{
    kind: "clusterTime",
    severity: Math.abs(aheadMs) >= thresholds.clusterTimeOffMs ? "warning" : "hint",
    ...common,
    problem: `the ${text}`,
    cause: "The clocks are wrong, or were when the cluster started. Items that end at a given " +
      `time, as with Keva-Expires and expireIn, expire ${ends} by the difference.${others}`,
    fix: "If the clocks are wrong, synchronise them. If they are right, finish any upgrade, and " +
      "set cluster time to them:",
    command: "keva clock sync",
  }];
}
