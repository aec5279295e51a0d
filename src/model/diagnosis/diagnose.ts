/** Applies all rules to the status of a cluster. */

import { printableText } from "../../base/mod.ts";
import { availabilityFindings } from "./availability.ts";
import { backupFindings, backupState } from "./backups.ts";
import { clientPortFindings } from "./client_ports.ts";
import { clockFindings } from "./clocks.ts";
import { historyFindings } from "./history.ts";
import { memberFindings } from "./members.ts";
import { quotaFindings, resourceFindings } from "./resources.ts";
import { rolloutFindings } from "./rollouts.ts";
import { ClusterHealthView } from "./topology.ts";
import type { Cluster, Diagnosis, Finding, Severity } from "./types.ts";
import { sharingFindings } from "./sharing.ts";
import { upgradeFindings } from "./upgrade.ts";

const RANKS: Readonly<Record<Severity, number>> = { critical: 0, warning: 1, hint: 2 };

export function diagnose(status: Cluster): Diagnosis {
  const cluster = new ClusterHealthView(status);
  const { members, leader } = cluster;
  const backup = backupState(members);
  // The later sort by severity is stable, so findings of equal severity keep this order.
  const findings = [
    ...availabilityFindings(cluster),
    ...quotaFindings(members, leader),
    ...members.flatMap(resourceFindings),
    ...sharingFindings(members, leader),
    ...historyFindings(members),
    ...clientPortFindings(members, leader),
    ...rolloutFindings(leader),
    ...clockFindings(members),
    ...backupFindings(members, backup),
    // Without a leader, a node may not know the format level yet, so upgrades are not judged.
    ...leader === undefined ? [] : upgradeFindings(members),
    ...memberFindings(cluster),
  ];
  return {
    findings: findings.map(printableFinding).sort((a, b) => RANKS[a.severity] - RANKS[b.severity]),
    leader: leader?.id ?? null,
    members: members.map((member) => ({ id: member.id, state: cluster.stateOf(member) })),
    links: cluster.links,
    voters: cluster.voters.length,
    failed: cluster.failed.map(({ id }) => id),
    tolerates: leader === undefined ? 0 : Math.max(0, cluster.margin),
    ...backup && { backup },
  };
}

function printableFinding({ kind, severity, nodes, ...texts }: Finding): Finding {
  const safe = Object.entries(texts).map(([name, text]) => [name, printableText(text)]);
  return { kind, severity, nodes, ...Object.fromEntries(safe) as typeof texts };
}
