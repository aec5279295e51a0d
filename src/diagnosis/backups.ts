/** Rules about scheduled backups. */

import { isLoopback, listText, parseAddress, printableText } from "../base/mod.ts";
import { durationText } from "./text.ts";
import { thresholds } from "./thresholds.ts";
import type { BackupState, Finding, Member } from "./types.ts";

export function backupState(members: readonly Member[]): BackupState | undefined {
  const known = members.flatMap(({ status }) => status?.backup === undefined ? [] : [status]);
  const [newest] = known.toSorted((a, b) =>
    (b.backup?.last?.revision ?? 0) - (a.backup?.last?.revision ?? 0)
  );
  if (newest?.backup === undefined) return undefined;
  const { last, everyMs } = newest.backup;
  const leaders = known.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term);
  const { problem, continuous } = leaders[0]?.backup ?? {};
  // Without any backup, the age counts from the latest start of a node.
  const ageMs = last === undefined
    ? Math.min(...known.map(({ uptimeMs }) => uptimeMs ?? 0))
    : Math.max(0, (newest.clusterTimeMs ?? newest.wallTimeMs ?? last.atMs) - last.atMs);
  return {
    everyMs,
    ...last && { last: { ...last, path: printableText(last.path), ageMs } },
    isOverdue: ageMs > thresholds.backupIntervals * everyMs,
    ...problem !== undefined && { problem: printableText(problem) },
    ...continuous && {
      continuous: {
        ...continuous,
        ...continuous.problem !== undefined && { problem: printableText(continuous.problem) },
      },
    },
  };
}

export function backupFindings(members: readonly Member[], state?: BackupState): Finding[] {
  if (state === undefined) return isTrial(members) ? [] : [NO_BACKUPS];
  return [
    ...overdue(members, state),
    ...otherSettings(members),
    ...behind(members, state),
    ...otherKeys(members),
  ];
}

/** Finds the nodes that would save less as the leader than another one. */
function otherSettings(members: readonly Member[]): Finding[] {
  const answering = members.filter(({ status }) => status !== undefined);
  const rank = ({ status }: Member) => !status?.backup ? 0 : status.backup.isFullOnly ? 1 : 2;
  const best = Math.max(...answering.map(rank));
  const nodes = answering.filter((one) => rank(one) < best).map(({ id }) => id);
  const who = nodes.length > 1 ? `one of ${listText(nodes)}` : nodes[0];
  return nodes.length === 0 ? [] : [{
    kind: "backupSettings",
    severity: "warning",
    nodes,
    problem: `backups are missed while ${who} leads`,
    cause:
      "The section [backup] is missing there, or has continuous = false, unlike on other nodes.",
    fix: "Give all nodes the same, and restart them one at a time.",
  }];
}

function behind(members: readonly Member[], { continuous }: BackupState): Finding[] {
  if (continuous === undefined) return [];
  const { lossMs, restorable, problem = "the place has not been checked yet" } = continuous;
  if (lossMs === undefined) {
    return [{
      kind: "backupNotShared",
      severity: "hint",
      nodes: [],
      problem: "the changes between the backups are not saved",
      cause: `All nodes must see the same place, but ${problem}.`,
      fix: "Set backup.to to object storage or a shared directory, or backup.continuous to false.",
    }];
  }
  const hasNone = restorable === undefined && continuous.problem !== undefined;
  const isLate = lossMs > thresholds.backupLossMs;
  const writes = `the writes of the last ${durationText(lossMs)}`;
  return !isLate && !hasNone ? [] : [{
    kind: "backupBehind",
    severity: "warning",
    nodes: [],
    problem: hasNone
      ? "it is not known what can be restored" +
        (isLate ? `, and ${writes} may be in no backup` : "")
      : `${writes} ${restorable ? "are" : "may be"} in no backup`,
    cause: `Writes should be saved every few seconds, but ${problem}.`,
    ...mendPlace(members),
  }];
}

function otherKeys(members: readonly Member[]): Finding[] {
  const scheduled = members.filter(({ status }) => status?.backup !== undefined);
  const groups = [...Map.groupBy(scheduled, ({ status }) => status?.backup?.keysId).values()];
  const nodes = groups.sort((a, b) => b.length - a.length).slice(1).flat().map(({ id }) => id);
  return nodes.length === 0 ? [] : [{
    kind: "backupKeys",
    severity: "warning",
    nodes,
    problem: "the nodes do not encrypt their backups for the same keys",
    cause: `The setting backup.age_recipients differs on ${listText(nodes)}.`,
    fix: "Give all nodes the same, and restart them one at a time.",
  }];
}

function overdue(members: readonly Member[], state: BackupState): Finding[] {
  const { last, everyMs, isOverdue, problem } = state;
  if (!isOverdue && problem === undefined) return [];
  return [{
    kind: "backupMissing",
    severity: "warning",
    nodes: [],
    problem: last === undefined
      ? "there is no backup yet"
      : `the last backup is ${durationText(last.ageMs)} old`,
    cause: `One is due every ${durationText(everyMs)}` +
      (problem === undefined
        ? ", and needs a leader with the section [backup] in its keva.toml."
        : `, and the last attempt failed: ${problem}.`),
    ...members.some(({ status }) => status?.damage?.isValueLost)
      ? AFTER_LOST_VALUE
      : mendPlace(members),
  }];
}

const AFTER_LOST_VALUE = {
  fix: "Deal with the lost value first. The cluster tries again by itself.",
};

const CHECK = {
  directory: '"keva check-config" tests a directory on each machine, but cannot see whether a ' +
    "systemd unit lacks it in ReadWritePaths.",
  bucket: "Check that each node can reach the bucket, and that its credentials allow writing.",
};

function mendPlace(members: readonly Member[]): Pick<Finding, "fix" | "command"> {
  const isEncrypted = members.some(({ status }) => status?.backup?.keysId !== undefined);
  const path = backupState(members)?.last?.path;
  // The status names the place only once it has a backup.
  const checks = path === undefined
    ? `${CHECK.directory} ${CHECK.bucket}`
    : CHECK[path.startsWith("s3://") ? "bucket" : "directory"];
  return {
    fix: `Mend the place in backup.to. ${checks} The cluster tries again by itself. Until then, ` +
      "save a backup yourself:",
    command: `keva backup keva.snap${isEncrypted ? " --age-recipient PUBLIC_KEY" : ""}`,
  };
}

const NO_BACKUPS: Finding = {
  kind: "noBackups",
  severity: "hint",
  nodes: [],
  problem: "no backups are scheduled",
  cause: "Replicas do not help against data that was deleted by mistake.",
  fix: 'Add the section [backup] to the keva.toml of all nodes ("Scheduled backups" in ' +
    "docs/backup.md), or save backups yourself:",
  command: "keva backup keva.snap",
};

/** Whether all of several nodes are on one machine, as with `keva dev`, and so need no backups. */
function isTrial(members: readonly Member[]): boolean {
  return members.length > 1 &&
    members.every(({ peerAddress }) => isLoopback(parseAddress(peerAddress)?.host ?? ""));
}
