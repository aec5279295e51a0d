/** Rules about callers: those that crowd others out, fill their quota, lose their credentials, or may do everything. */

import { bytesText, listText, POOLS, printableText, shellWord, utf8 } from "../../base/mod.ts";
import type { EndingCredential, PoolShare, PoolStatus, PrefixQuotaView } from "../wire/mod.ts";
import { durationText } from "./text.ts";
import { thresholds } from "./thresholds.ts";
import type { Finding, Member } from "./types.ts";

export function sharingFindings(members: readonly Member[], leader: Member | undefined): Finding[] {
  const status = (leader ?? members.find(({ status }) => status))?.status;
  return [
    ...crowding(members),
    ...status?.fullPrefixes?.flatMap(fullPrefix) ?? [],
    ...endingCredentials(members, leader),
    ...openAccess(members),
  ];
}

function openAccess(members: readonly Member[]): Finding[] {
  const about = { kind: "openAccess", severity: "warning", nodes: [] } as const;
  const rule = members.find(({ status }) => status?.upgradeRule)?.status?.upgradeRule;
  if (rule !== undefined) {
    return [{
      ...about,
      problem: `the rule "${rule}" lets all clients from before the upgrade do everything`,
      cause: "The policy was empty, which used to allow everything, whatever roles a token had.",
      fix: 'Give each of them, and yourself, the rules that it needs with "keva policy add". Then:',
      command: `keva policy remove ${shellWord(rule)}`,
    }];
  }
  if (!members.some(({ status }) => status?.isPolicyOpen)) return [];
  return [{
    ...about,
    problem: "the policy is empty, so every client may do everything, whatever its roles",
    cause: "Access is denied by default only from format version 5 on.",
    fix:
      "Finish the upgrade. Existing clients keep their access by a rule that you can then replace:",
    command: "keva upgrade finish",
  }];
}

/** Who holds a share, as a user reads it. */
export function poolUserText({ caller, address }: PoolShare): string {
  return printableText(caller ?? (address ? `the address ${address}` : "callers without a name"));
}

export function poolAmountText({ name }: Pick<PoolStatus, "name">, amount: number): string {
  return POOLS[name as keyof typeof POOLS]?.startsWith("bytes")
    ? bytesText(amount)
    : String(amount);
}

export function prefixText({ prefix, prefixBase64 }: PrefixQuotaView): string {
  return prefix === undefined ? `${prefixBase64} (base64)` : shellWord(prefix || "*");
}

/** One finding for each pool and caller, however many nodes report it. */
function crowding(members: readonly Member[]): Finding[] {
  const crowded = members.flatMap(({ id, status }) =>
    (status?.pools ?? []).filter(isCrowded).map((pool) => ({
      id,
      pool,
      top: pool.largest[0] as PoolShare,
    }))
  );
  const groups = Map.groupBy(crowded, ({ pool, top }) => `${pool.name} ${poolUserText(top)}`);
  return [...groups.values()].map((group) => {
    const { pool, top } = group[0] as typeof crowded[number];
    const nodes = group.map(({ id }) => id);
    const owner = top.caller ?? top.address;
    const endsLeases = pool.name === "leases" && owner !== undefined;
    return {
      kind: "crowding",
      severity: "warning",
      nodes,
      problem: `${poolUserText(top)} holds ${poolAmountText(pool, top.used)} of the pool ` +
        `"${pool.name}" on ${listText(nodes)}, whose limit is ${poolAmountText(pool, pool.max)}`,
      cause:
        "The largest user of a pool is the first to wait or be refused. Others still get room.",
      fix: endsLeases
        ? "If it does not need them, end its leases, which deletes their items:"
        : "Make that client use less, or revoke its credentials. This shows who uses what:",
      command: endsLeases ? `keva lease revoke --owner ${shellWord(owner)}` : "keva usage",
    };
  });
}

function isCrowded({ name, used, max, waiting = 0, users, largest: [top] }: PoolStatus): boolean {
  if (top === undefined || 2 * top.used < used) return false;
  // A busy caller always fills its half of these pools, and cannot have more.
  if (name.startsWith("idempotency")) return false;
  // The same holds for a lone caller that imports data, whose writes wait only for each other.
  if (name === "writes" && users === 1) return false;
  if (top.used >= max * thresholds.poolShare) return true;
  // Of two busy callers, one always has half. That alone makes it no culprit.
  return waiting >= thresholds.poolWaiting && top.used >= used * thresholds.poolWaitingShare;
}

function fullPrefix(quota: PrefixQuotaView): Finding[] {
  const { usedBytes, quotaBytes, prefix, prefixBase64 } = quota;
  if (usedBytes < quotaBytes * thresholds.quotaShare || usedBytes === 0) return [];
  const size = `${Math.ceil(2 * usedBytes / 2 ** 20)}MiB`;
  // The command would take these for an option, a wildcard or a quoted key.
  const isMisread = prefix === undefined || /^-|^\$'|\*$/.test(prefix);
  const named = isMisread
    ? `--key-base64 ${shellWord(prefixBase64 ?? utf8(prefix ?? "").toBase64())}`
    : prefixText(quota);
  return [{
    kind: "prefixQuota",
    severity: "warning",
    nodes: [],
    problem: `the prefix ${prefixText(quota)} takes ${bytesText(usedBytes)} of its quota of ` +
      bytesText(quotaBytes),
    cause: "Writes that would add data beyond it are refused.",
    fix: "Delete items under it, or raise its quota:",
    command: `keva quota set ${named} ${size}${
      prefix === "" || prefix?.endsWith("/") ? "" : " --raw-prefix"
    }`,
  }];
}

function endingCredentials(members: readonly Member[], leader: Member | undefined): Finding[] {
  // Nodes may have seen different certificates of one name, of which the latest counts, unless an
  // earlier one is still in use.
  const latest = new Map<string, EndingCredential & { leftMs: number }>();
  for (const { id, status } of members) {
    if (status === undefined) continue;
    for (const one of status.endingCredentials ?? []) {
      const isToken = one.kind === "token";
      // A node that is behind may still list a token that was revoked.
      if (isToken && leader?.status?.pools !== undefined && id !== leader.id) continue;
      const nowMs = (isToken ? status.clusterTimeMs : undefined) ?? status.wallTimeMs;
      const key = `${one.kind} ${one.name}`;
      const known = latest.get(key);
      if (known?.isReplaced || (!one.isReplaced && one.expiresMs < (known?.expiresMs ?? 0))) {
        continue;
      }
      latest.set(key, { ...one, leftMs: one.expiresMs - nowMs });
    }
  }
  return [...latest.values()].filter(({ leftMs }) => leftMs < thresholds.certificateLeftMs)
    .map(({ kind, name, leftMs, isReplaced }) => ({
      kind: "credentialEnds",
      severity: "warning",
      nodes: [],
      problem: `the ${kind === "token" ? kind : "client certificate"} of ${printableText(name)} ` +
        (leftMs > 0 ? `expires in ${durationText(leftMs)}` : `expired ${durationText(leftMs)} ago`),
      cause: "From then on, nodes refuse it and close its connections.",
      ...kind === "token"
        ? {
          fix:
            "Give its client a token with another name if it needs one. Then end this name, with its certificates and rules:",
          command: `keva token revoke ${shellWord(name)}`,
        }
        : isReplaced
        ? {
          fix: "A later certificate exists, but a client still uses this one. Give it the new one.",
        }
        : {
          fix: "Give its client a new certificate, or revoke this one. With the built-in CA:",
          command: `keva ca issue ${shellWord(name)} --out client.pem`,
        },
    }));
}
