/** Rules about what is about to run out: quota, space, memory, files, time and certificates. */

import { bytesText, listText, MEMORY_BYTES_MIN, printableText, shellWord } from "../../base/mod.ts";
import { durationText } from "./text.ts";
import { thresholds } from "./thresholds.ts";
import type { Finding, Member } from "./types.ts";

type Status = NonNullable<Member["status"]>;
type Found = Omit<Finding, "nodes" | "severity"> & Partial<Pick<Finding, "severity">>;
type Rule = (id: string, status: Status) => Found | undefined;

/** Event loop delay is not reported this long after a start, as one pause can dominate its p99. */
const WARM_UP_MS = 60_000;
const REPLACE_CERTIFICATE = {
  fix: "Replace the files of the certificate and its key, and send the node SIGHUP; with systemd:",
  command: "systemctl reload keva",
};
const RULES: readonly Rule[] = [
  certificate,
  diskLow,
  erasure,
  memory,
  fileLimit,
  connections,
  diskSlow,
  processSlow,
];

export function resourceFindings({ id, status }: Member): Finding[] {
  if (status === undefined) return [];
  return RULES.flatMap((rule) => rule(id, status) ?? [])
    .map((found) => ({ severity: "warning", nodes: [id], ...found }));
}

/** The fields of a status for each of the two quotas. */
const QUOTAS = [
  { used: "usedBytes", quota: "quotaBytes", own: "ownQuotaBytes", isOfKeys: false },
  { used: "usedKeyBytes", quota: "keyQuotaBytes", own: "ownKeyQuotaBytes", isOfKeys: true },
] as const;

/** Reports data near a quota. All nodes share the quotas, so each has one finding. */
export function quotaFindings(members: readonly Member[], leader: Member | undefined): Finding[] {
  const status = leader?.status;
  return QUOTAS.flatMap((fields): Finding[] => {
    const [used, quota] = [status?.[fields.used], status?.[fields.quota]];
    if (used === undefined || quota === undefined || used < quota * thresholds.quotaShare) {
      return [];
    }
    const isFull = used >= quota * thresholds.quotaFullShare;
    const nodes = members.filter((one) => one.status?.[fields.own] === quota).map(({ id }) => id);
    const smallest = nodes.length === 0 ? "a member that does not answer" : listText(nodes);
    const { share, why, remedy } = quotaWords(fields.isOfKeys);
    return [{
      kind: "quota",
      severity: isFull ? "critical" : "warning",
      nodes,
      problem: share(bytesText(used), bytesText(quota)) +
        (isFull ? ", and writes that add more are refused" : ""),
      cause: `${why} The quota is that of ${smallest}.`,
      fix: `Delete items, or ${remedy}. Writes resume by themselves.`,
    }];
  });
}

type QuotaWords = { share(used: string, quota: string): string; why: string; remedy: string };

function quotaWords(isOfKeys: boolean): QuotaWords {
  if (isOfKeys) {
    return {
      share: (used, quota) => `the keys take ${used} of their quota of ${quota}`,
      why: "Every node keeps all keys in memory.",
      remedy: "give these nodes more memory, raise storage.memory_bytes if it is set, and " +
        "restart them",
    };
  }
  return {
    share: (used, quota) => `the data takes ${used} of its quota of ${quota}`,
    why: "Every node stores all items, and needs room for them several times on its disk.",
    remedy: "give these nodes larger disks, or a higher storage.quota_bytes and restart them",
  };
}

/** A command that runs `program` on a node's data directory, if the node reports that path. */
export function suggestDataDirectoryCommand(
  program: string,
  { id, status }: Pick<Member, "id" | "status">,
): Pick<Finding, "command" | "runOn"> {
  // A relative path would depend on the directory in which the node was started.
  const path = status?.directory?.startsWith("/") ? ` ${shellWord(status.directory)}` : "";
  return { command: program + path, runOn: id };
}

function certificate(id: string, { certificate, wallTimeMs }: Status): Found | undefined {
  if (certificate === undefined) return;
  const leftMs = certificate.expiresMs - wallTimeMs;
  if (leftMs >= thresholds.certificateLeftMs || certificate.isRenewed) return;
  const when = leftMs > 0
    ? `expires in ${durationText(leftMs)}`
    : `expired ${durationText(leftMs)} ago`;
  return {
    kind: "certificate",
    severity: leftMs > 0 ? "warning" : "critical",
    problem: `the certificate of ${id} ${when}`,
    cause: "It comes from a file, which the node cannot renew. Clients refuse an expired one.",
    ...REPLACE_CERTIFICATE,
    runOn: id,
  };
}

/** The finding for nodes that cannot be asked, because the caller refuses their certificates. */
export function expiredCertificatesFinding(failures: readonly string[]): Finding {
  return {
    kind: "certificate",
    severity: "critical",
    nodes: [],
    problem: printableText(failures.join("; ")),
    cause: "Clients refuse it, so no node could be asked. Or a clock is wrong: compare this " +
      "machine's with those of the nodes first.",
    ...REPLACE_CERTIFICATE,
  };
}

export function hasExpiredCertificate({ id, status }: Member): boolean {
  return status !== undefined && certificate(id, status)?.severity === "critical";
}

function diskLow(id: string, status: Status): Found | undefined {
  const { diskFreeBytes: free, diskSizeBytes: size, dataBytes = 0, diskFull } = status;
  if (size === undefined || diskFull) return;
  const wanted = Math.min(size * thresholds.diskFreeShare, thresholds.diskFreeBytesEnough);
  // The history gives way to a snapshot by itself.
  const lacksRoomForSnapshot = free + (status.history?.fileBytes ?? 0) < dataBytes;
  if (free >= wanted && !lacksRoomForSnapshot) return;
  const snapshot = lacksRoomForSnapshot
    ? `, and one snapshot from another node needs up to ${bytesText(dataBytes)}`
    : "";
  return {
    kind: "diskLow",
    problem: `the disk of ${id} is nearly full`,
    cause: `${bytesText(free)} of ${
      bytesText(size)
    } are free${snapshot}. A full disk stops writes.`,
    fix: "Free or add space, but delete nothing in the data directory.",
    ...suggestDataDirectoryCommand("df -h", { id, status }),
  };
}

function memory(id: string, status: Status): Found | undefined {
  const { residentBytes: used, memoryLimitBytes: limit, usedKeyBytes = 0 } = status;
  if (used === undefined || limit === undefined) return;
  const isTooSmall = limit < MEMORY_BYTES_MIN;
  if (used < limit * thresholds.memoryShare && !isTooSmall) return;
  const wanted = `${Math.ceil(Math.max(MEMORY_BYTES_MIN, 2 * used) / 2 ** 20)}M`;
  return {
    kind: "memory",
    problem: `${id} uses ${bytesText(used)} of its ${bytesText(limit)} of memory` +
      (isTooSmall ? `, but needs ${bytesText(MEMORY_BYTES_MIN)} under load` : ""),
    cause: `A node keeps all keys in memory, now about ${bytesText(usedKeyBytes)}, and a cache ` +
      "of values. The system ends or throttles a process that exceeds its limit.",
    fix: "Delete items, or give the machine or container more memory, and raise " +
      "storage.memory_bytes if it is set. If systemd sets the limit:",
    command: `systemctl set-property keva MemoryHigh=${wanted} MemoryMax=${wanted}`,
    runOn: id,
  };
}

function fileLimit(id: string, status: Status): Found | undefined {
  const { openFiles = 0, openFilesMax: limit, connections } = status;
  if (limit === undefined || connections === undefined) return;
  const { open, max, configured } = connections;
  const isTight = max < Math.min(configured, thresholds.connectionsFew) ||
    openFiles >= limit * thresholds.filesShare || open >= max * thresholds.filesShare;
  return {
    kind: "fileLimit",
    severity: isTight ? "warning" : "hint",
    problem: `${id} may open only ${limit} files`,
    cause:
      `So it accepts ${max} connections of clients instead of ${configured}; ${open} are open.`,
    fix: 'Raise the hard limit ("ulimit -Hn") and restart the node. With systemd, set ' +
      `LimitNOFILE=${Math.max(65_536, 2 * configured)} under [Service]:`,
    command: "systemctl edit keva",
    runOn: id,
  };
}

function connections(id: string, { connections, openFilesMax }: Status): Found | undefined {
  if (connections === undefined) return;
  const { open, max, configured } = connections;
  if (openFilesMax !== undefined || open < max * thresholds.filesShare) return;
  return {
    kind: "connections",
    problem: `${id} has ${open} of at most ${max} connections of clients`,
    cause: "Clients are many, or do not close their connections. Further ones are refused.",
    fix: `${
      max < configured ? "Give it more memory" : "Raise limits.connections_max in its keva.toml"
    }, and restart it; with systemd:`,
    command: "systemctl restart keva",
    runOn: id,
  };
}

function erasure(id: string, { erasure }: Status): Found | undefined {
  if (erasure?.step === undefined) return;
  return {
    kind: "erasure",
    problem: `${id} has not finished erasing the history`,
    cause: `Old data may still be on its disk: ${printableText(erasure.step)}.`,
    fix: "Wait, or remove that obstacle. The node goes on by itself.",
    command: "keva erase-history --check",
  };
}

function diskSlow(id: string, { fsyncP50Ms = 0, diskStalledMs }: Status): Found | undefined {
  if (fsyncP50Ms < thresholds.slowSyncMs || diskStalledMs !== undefined) return;
  return {
    kind: "diskSlow",
    problem: `the disk of ${id} is slow: a sync takes about ${Math.round(fsyncP50Ms)} ms`,
    cause: "The device is slow, or other programs keep it busy. Every write waits for the disks " +
      "of a majority.",
    fix: "Give the data directory an SSD of its own. This shows how busy the devices are:",
    command: "iostat -x 1 5",
    runOn: id,
  };
}

function processSlow(id: string, { loopDelayP99Ms = 0, uptimeMs }: Status): Found | undefined {
  if (loopDelayP99Ms < thresholds.slowLoopMs || uptimeMs < WARM_UP_MS) return;
  return {
    kind: "processSlow",
    problem: `${id} often pauses for about ${Math.round(loopDelayP99Ms)} ms`,
    cause: "The process gets too little CPU time, or the machine swaps. Pauses cause elections.",
    fix: "Give it a core of its own, and no CPU quota. This shows waiting processes and swapping:",
    command: "vmstat 1 5",
    runOn: id,
  };
}
