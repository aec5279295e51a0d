/** Rules about what clients must find on every node: the same host names and one CA. */

import { listText, normalizeHost, parseAddress } from "../base/mod.ts";
import type { Finding, Member } from "./types.ts";

export function clientPortFindings(
  members: readonly Member[],
  leader: Member | undefined,
): Finding[] {
  return [...missingHosts(members), ...leader?.status?.isCaRotating ? [CA_ROTATION] : []];
}

const CA_ROTATION: Finding = {
  kind: "caRotation",
  severity: "hint",
  nodes: [],
  problem: "the rotation of the CA is not finished",
  cause: "The old CA and its client certificates are still valid.",
  fix: "Give all clients the new CA and new certificates, restart or reload them, and then run:",
  command: "keva ca rotate --finish",
};

function missingHosts(members: readonly Member[]): Finding[] {
  const ownNames = members.flatMap((
    { id, clientAddress },
  ) => [id, parseAddress(clientAddress)?.host ?? id]).map(normalizeHost);
  const nodes = members.flatMap(({ id, role, status }) =>
    status?.hosts && role !== "leaving" ? [{ id, hosts: status.hosts.map(normalizeHost) }] : []
  );
  return [...new Set(nodes.flatMap(({ hosts }) => hosts))].flatMap((name) => {
    const lacking = nodes.filter(({ hosts }) => !hosts.includes(name));
    // A name on one node may lead to that node alone. That is likely if the others have theirs too.
    const isShared = nodes.length - lacking.length > 1;
    const isSuspect = lacking.some(({ hosts }) => isShared || hosts.length === 0);
    if (!isSuspect || ownNames.includes(name)) return [];
    const ids = lacking.map(({ id }) => id);
    return [{
      kind: "httpHosts",
      severity: isShared ? "warning" : "hint",
      nodes: ids,
      problem: `${name} is missing in http.hosts of ${listText(ids)}`,
      cause: "Clients that reach such a node by this name, as through a load balancer, get errors.",
      fix: "Add it to keva.toml there, and restart one node at a time. If the name leads to only " +
        "one node, keep it only on that one.",
    }];
  });
}
