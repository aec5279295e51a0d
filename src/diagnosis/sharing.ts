/** Rules about callers: those that crowd others out, fill their quota, or lose their credentials. */

import { bytesText, listText, POOLS, printableText, shellWord } from "../base/mod.ts";
import type { EndingCredential, PoolShare, PoolStatus, PrefixQuotaView } from "../wire/mod.ts";
import { durationText } from "./text.ts";
import { thresholds } from "./thresholds.ts";
import type { Finding, Member } from "./types.ts";

export function sharingFindings(members: readonly Member[], leader: Member | undefined): Finding[] {
  const status = (leader ?? members.find(({ status }) => status))?.status;
  return [
    ...crowding(members),
    ...status?.fullPrefixes?.flatMap(fullPrefix) ?? [],
    ...endingCredentials(members),
  ];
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

function isCrowded({ name, used, max, waiting = 0, largest: [top] }: PoolStatus): boolean {
  if (top === undefined || 2 * top.used < used) return false;
  // A busy caller always fills its half of these pools, at nobody's cost.
  if (name.startsWith("idempotency")) return used >= max * thresholds.poolFullShare;
  return top.used >= max * thresholds.poolShare || waiting >= thresholds.poolWaiting;
}

function fullPrefix(quota: PrefixQuotaView): Finding[] {
  const { usedBytes, quotaBytes, prefix } = quota;
  if (usedBytes < quotaBytes * thresholds.quotaShare || usedBytes === 0) return [];
  return [{
    kind: "prefixQuota",
    severity: "warning",
    nodes: [],
    problem: `the prefix ${prefixText(quota)} takes ${bytesText(usedBytes)} of its quota of ` +
      bytesText(quotaBytes),
    cause: "Writes that would add data beyond it are refused.",
    fix: `Delete items under it, or raise its quota${prefix === undefined ? "." : ":"}`,
    ...prefix !== undefined && {
      command: `keva quota set ${prefixText(quota)} ${Math.ceil(2 * usedBytes / 2 ** 20)}MiB`,
    },
  }];
}

function endingCredentials(members: readonly Member[]): Finding[] {
  // Nodes may have seen different certificates of one name, of which the latest counts.
  const latest = new Map<string, EndingCredential & { leftMs: number }>();
  for (const { status } of members) {
    for (const one of status?.endingCredentials ?? []) {
      const nowMs = (one.kind === "token" ? status?.clusterTimeMs : status?.wallTimeMs) ?? 0;
      const key = `${one.kind} ${one.name}`;
      if (one.expiresMs < (latest.get(key)?.expiresMs ?? 0)) continue;
      latest.set(key, { ...one, leftMs: one.expiresMs - nowMs });
    }
  }
  return [...latest.values()].filter(({ leftMs }) => leftMs < thresholds.certificateLeftMs)
    .map(({ kind, name, leftMs }) => ({
      kind: "credentialEnds",
      severity: "warning",
      nodes: [],
      problem: `the ${kind === "token" ? kind : "client certificate"} of ${printableText(name)} ` +
        (leftMs > 0 ? `expires in ${durationText(leftMs)}` : `expired ${durationText(leftMs)} ago`),
      cause: "From then on, nodes refuse it and close its connections.",
      ...kind === "token"
        ? {
          fix: "Give its client a new token if it needs one, and then revoke this one:",
          command: `keva token revoke ${shellWord(name)}`,
        }
        : {
          fix:
            "Give its client a new certificate, or revoke this one. With the built-in authority:",
          command: `keva ca issue ${shellWord(name)} --out client.pem`,
        },
    }));
}
