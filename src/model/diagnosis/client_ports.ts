/** Rules about what clients must find on every node: the same host names and one CA. */

import { listText, normalizeHost, parseAddress } from "../../base/mod.ts";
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
  fix: "Give clients and load balancers the new files, restart or reload them, and then run:",
  command: "keva ca rotate --finish",
};

function missingHosts(members: readonly Member[]): Finding[] {
  const nodes = members.flatMap(({ id, role, status }) => {
    if (status?.hosts === undefined || role === "leaving") return [];
    const hosts = status.hosts.map(normalizeHost).filter((name) => !isOfMember(name, members));
    return [{ id, hosts }];
  });
  return [...new Set(nodes.flatMap(({ hosts }) => hosts))].flatMap((name) => {
    const having = nodes.filter(({ hosts }) => hosts.includes(name));
    const lacking = nodes.filter((node) => !having.includes(node));
    // A name that only one node lists may be its own alias. It is reported only if another node
    // lists fewer names, and so seems to lack one.
    const isShared = having.length > 1;
    const count = having[0]?.hosts.length ?? 0;
    if (!lacking.some(({ hosts }) => isShared || hosts.length < count)) return [];
    const ids = lacking.map(({ id }) => id);
    return [{
      kind: "httpHosts",
      severity: isShared ? "warning" : "hint",
      nodes: ids,
      problem: `${name} is in http.hosts of ${listText(having.map(({ id }) => id))}, ` +
        `but not of ${listText(ids)}`,
      cause: "Clients get errors if this name leads them to a node that lacks it.",
      fix:
        "If it is the name of a load balancer, add it to every keva.toml, and restart one node " +
        "at a time. If it leads to only one node, " +
        (isShared ? "remove it from the others." : "nothing is wrong."),
    }];
  });
}

function isOfMember(name: string, members: readonly Member[]): boolean {
  return members.some(({ id, clientAddress }) =>
    [id, parseAddress(clientAddress)?.host ?? id].map(normalizeHost).includes(name)
  );
}
