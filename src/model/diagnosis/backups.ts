/** Rules about scheduled backups. */

import { isLoopback, listText, parseAddress, printableText } from "../../base/mod.ts";
import type { BackupStatus } from "../wire/mod.ts";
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
    ? Math.min(...known.map(({ uptimeMs }) => uptimeMs))
    : Math.max(0, (newest.clusterTimeMs ?? newest.wallTimeMs) - last.atMs);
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
  const stopped = [...overdue(members, state), ...behind(members, state)];
  // If the backups have stopped, that finding names the cause, but not which nodes have it.
  const addsNews = ({ severity, nodes }: Finding) =>
    !stopped.some((one) => one.severity === "warning") ||
    (severity === "warning" && nodes.length < members.length);
  return [
    ...stopped,
    ...withoutAccess(members).filter(addsNews),
    ...otherSettings(members),
    ...otherPlans(members),
    ...otherKeys(members),
    ...unencrypted(members),
    ...damaged(members),
    // What a node reports of an earlier backup is outdated.
    ...notPruned(members.filter(({ id }) => id === state.last?.by)),
  ];
}

type Report = (backup: BackupStatus) => string | number | true | undefined;

/** The nodes that report something, and what the first of them says. */
function reporting(members: readonly Member[], report: Report): { nodes: string[]; said: string } {
  const all = members.map(({ id, status }) => ({
    id,
    said: status?.backup && report(status.backup),
  }))
    .filter(({ said }) => said !== undefined);
  return { nodes: all.map(({ id }) => id), said: printableText(String(all[0]?.said)) };
}

/** The nodes that report something else than most do. Those that report nothing are left out. */
function differing(members: readonly Member[], report: Report): string[] {
  const groups = Map.groupBy(members, ({ status }) => status?.backup && report(status.backup));
  groups.delete(undefined);
  return [...groups.values()].sort((a, b) => b.length - a.length).slice(1).flat().map(({ id }) =>
    id
  );
}

function withoutAccess(members: readonly Member[]): Finding[] {
  const { nodes, said } = reporting(members, ({ accessProblem }) => accessProblem);
  if (nodes.length > 0) {
    return [{
      kind: "backupAccess",
      severity: "warning",
      nodes,
      problem: `${listText(nodes)} cannot read the backup location`,
      cause: `A node needs it as soon as it leads, but ${said}.`,
      fix: "Mend the mount, the network or the credentials there. The node tries again by itself.",
    }];
  }
  // This is only a hint, because the cause may be gone: a node that has failed is seldom chosen again.
  const failed = reporting(members, ({ job }) => job?.problem);
  return failed.nodes.length === 0 ? [] : [{
    kind: "backupAccess",
    severity: "hint",
    nodes: failed.nodes,
    problem: `the last backup that ${listText(failed.nodes)} tried has failed`,
    cause: `Another node makes the backups now. The reason was: ${failed.said}.`,
    fix:
      "Check that the node may write to the backup location. This hint ends with its next backup or restart.",
  }];
}

function unencrypted(members: readonly Member[]): Finding[] {
  const { nodes } = reporting(members, ({ isLessEncrypted }) => isLessEncrypted);
  return nodes.length === 0 ? [] : [{
    kind: "backupUnencrypted",
    severity: "warning",
    nodes,
    problem: "new backups are not encrypted, unlike others in their location",
    cause: `The setting backup.age_recipients is missing on ${listText(nodes)}.`,
    fix: "Set it, and restart the nodes one at a time. Delete the unencrypted files only after " +
      "you have verified an encrypted backup. If you want " +
      "no encryption, set backup.clear_text.",
  }];
}

function damaged(members: readonly Member[]): Finding[] {
  const { nodes, said } = reporting(members, ({ damaged }) => damaged);
  return nodes.length === 0 ? [] : [{
    kind: "backupDamaged",
    severity: "warning",
    nodes,
    problem: `the backup ${said} is damaged`,
    cause:
      "Each backup is read back when it is made, so the storage or another program has changed it.",
    fix: 'Check the whole backup location with "keva backup verify", and delete the damaged file.',
  }];
}

function notPruned(members: readonly Member[]): Finding[] {
  const { nodes, said } = reporting(members, ({ pruneProblem }) => pruneProblem);
  return nodes.length === 0 ? [] : [{
    kind: "backupCleanup",
    severity: "warning",
    nodes,
    problem: "old backups are not deleted, so the backup location keeps growing",
    cause: `The last attempt failed: ${said}.`,
    fix: "Allow the nodes to read and delete files there. They try again after the next backup.",
  }];
}

const PLAN: Readonly<Record<string, Report>> = {
  // Nodes may mount one directory at different paths.
  to: ({ location }) => location && (location.startsWith("s3://") ? location : "a directory"),
  every: ({ everyMs }) => everyMs,
  keep: ({ keepMs }) => keepMs?.join(),
};

function otherPlans(members: readonly Member[]): Finding[] {
  return Object.entries(PLAN).flatMap(([name, report]): Finding[] => {
    const nodes = differing(members, report);
    return nodes.length === 0 ? [] : [{
      kind: "backupSettings",
      severity: "warning",
      nodes,
      problem: `the setting backup.${name} differs on ${listText(nodes)}`,
      cause: "Each node follows its own settings when it schedules, saves or deletes backups.",
      fix: "Give all nodes the same, and restart them one at a time.",
    }];
  });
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
  const { lossMs, restorable, problem = "the backup location has not been checked yet" } =
    continuous;
  if (lossMs === undefined) {
    return [{
      kind: "backupNotShared",
      severity: "hint",
      nodes: [],
      problem: "the changes between the backups are not saved",
      cause: `All nodes must see the same backup location, but ${problem}.`,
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
  const nodes = differing(members, ({ keysId = "" }) => keysId);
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
  directory: `"keva check-config" tests the directory; run it as the node's user on each machine.`,
  bucket: "Check that each node can reach the bucket, and that its credentials allow writing.",
};

function mendPlace(members: readonly Member[]): Pick<Finding, "fix" | "command"> {
  const all = members.flatMap(({ status }) => status ?? []);
  const lacksKeys = all.some((one) => one.backupRecipients ?? one.backup?.keysId) &&
    !all.some(({ backupRecipients }) => backupRecipients?.length);
  const path = backupState(members)?.last?.path;
  // The status names the place only once it has a backup.
  const checks = path === undefined
    ? `${CHECK.directory} ${CHECK.bucket}`
    : CHECK[path.startsWith("s3://") ? "bucket" : "directory"];
  return {
    fix:
      `Mend the location in backup.to. ${checks} The cluster tries again by itself. Until then, ` +
      "save a backup yourself:",
    command: `keva backup keva.snap${lacksKeys ? " --age-recipient PUBLIC_KEY" : ""}`,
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
