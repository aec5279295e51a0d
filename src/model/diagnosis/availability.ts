/** Rules about what stops a cluster or a member from working: leader, data, disks and links. */

import { listText, parseAddress, shellWord } from "../../base/mod.ts";
import { isLinkBroken } from "../mod.ts";
import { suggestDataDirectoryCommand } from "./resources.ts";
import { namesWithAddresses } from "./text.ts";
import { type ClusterHealthView, hasConnected } from "./topology.ts";
import type { Finding, Member, Severity } from "./types.ts";

const WRONG_DATA = '"A node has wrong data" in docs/runbooks.md';
const CHECK_LINKS = 'check the network, and "keva keys list" if the nodes have keys';
const FORK_RUNBOOK = '"Nodes have different histories" in docs/runbooks.md';
const FORK_CAUSE = "Data directories were restored from copies of different ages, or were lost";

export function availabilityFindings(cluster: ClusterHealthView): Finding[] {
  const down = cluster.having("unreachable");
  const forks = forkFindings(cluster);
  // A node whose log contradicts the others' (a fork) gets no other finding, because the advice
  // would be wrong: a restart does not help, and replacing it at once could lose its writes.
  const isForked = ({ id }: Member) => forks.some(({ nodes }) => nodes.includes(id));
  const unforked = (state: "outage" | "cutOff") =>
    cluster.having(state).filter((member) => !isForked(member));
  const misplaced = down.filter((member) => isMisplaced(cluster, member) && !isForked(member));
  const rest = down.filter((member) => !misplaced.includes(member) && !isForked(member));
  const late = rest.filter((member) => cluster.isHeard(member));
  const silent = rest.filter((member) => !late.includes(member));
  return [
    ...forks,
    ...cluster.leader === undefined ? [withLostData(noLeader(cluster, down), cluster.members)] : [],
    ...cluster.having("wrongData").map(wrongData),
    ...disputedData(cluster),
    ...unforked("outage").map((member) => outage(cluster, member)),
    ...cluster.having("diskStalled").map((member) => diskStalled(cluster, member)),
    ...cluster.having("diskFull").map((member) => diskFull(cluster, member)),
    ...unforked("cutOff").map((member) => withLostData(cutOff(cluster, member), [member])),
    ...silent.length === 0 ? [] : [unreachable(cluster, silent)],
    ...late.map(answerLate),
    ...misplaced.map((member) => ({
      ...wrongAddress(cluster, member),
      ...downBrief(cluster, [member]),
    })),
    ...brokenLinks(cluster).map((finding) =>
      withLostData(finding, cluster.members.filter(({ id }) => finding.nodes.includes(id)))
    ),
  ];
}

/** Rewrites the fix if peers refuse one of `members` because its data directory has changed. */
function withLostData(finding: Finding, members: readonly Member[]): Finding {
  const lost = members.find(({ status }) => status?.isOnOtherDirectory);
  if (lost === undefined) return finding;
  const { command: _, runOn: __, ...rest } = finding;
  const fix = `Start ${lost.id} on its own data directory. If that is gone, see ` +
    '"A node lost its data" in docs/runbooks.md.';
  return { ...rest, fix };
}

function severityOf(cluster: ClusterHealthView, members: readonly Member[]): Severity {
  const hasVoter = members.some((member) => cluster.voters.includes(member));
  return hasVoter && cluster.margin <= 0 ? "critical" : "warning";
}

function about(cluster: ClusterHealthView, member: Member): Pick<Finding, "severity" | "nodes"> {
  return { severity: severityOf(cluster, [member]), nodes: [member.id] };
}

/** What the failed voters mean for writes, as the end of a sentence. */
function consequence({ leader, margin, majority, voters }: ClusterHealthView): string {
  if (leader === undefined) return "";
  const needed = `${majority} of ${voters.length} nodes`;
  if (margin > 0) return `; writes work as long as ${needed} are up`;
  return margin === 0
    ? "; writes still work, but would stop if one more node failed"
    : `; writes need ${needed}, and fewer work`;
}

/** Findings for nodes whose logs contradict each other. Such nodes may have stopped by now. */
function forkFindings({ members, leader }: ClusterHealthView): Finding[] {
  // Nodes with conflicting logs report each other, so only the leader's side is used, if any.
  const witnesses = members.filter(({ status }) => !leader || status?.leader === leader.id);
  const reported = witnesses.flatMap(({ status }) => status?.forks ?? []);
  const forks = [...new Map(reported.map((fork) => [fork.id, fork])).values()];
  if (leader === undefined) {
    return forks.length === 0 ? [] : [undecidedFork(forks.map(({ id }) => id))];
  }
  return forks.map(({ id, index, commit }) => {
    const problem = `${id} has another history than the leader ${leader.id}`;
    const writes = commit >= index
      ? `Its entries from ${index} to ${commit} were committed, and the other nodes lack them.`
      : `The other nodes lack its entries from ${index} on.`;
    return {
      kind: "fork",
      severity: "critical",
      nodes: [id],
      problem,
      cause: `${FORK_CAUSE}. ${writes} It serves no clients, and keeps its files.`,
      fix: `Save its writes before you replace it; see ${FORK_RUNBOOK}. While it is stopped:`,
      command: "keva recover DATA_DIRECTORY --to saved.snap",
      runOn: id,
      brief: `${problem}, and may have writes that the others lack; see ${FORK_RUNBOOK}`,
    };
  });
}

function undecidedFork(nodes: string[]): Finding {
  const problem = `the history of ${listText(nodes.sort())} contradicts that of another node`;
  return {
    kind: "fork",
    severity: "critical",
    nodes,
    problem,
    cause: `${FORK_CAUSE}. No history has a majority, and all nodes keep their files.`,
    fix:
      "Start any missing nodes, so that a majority can decide. If all run, stop those of the side " +
      `that you give up. "keva recover" saves the writes of a stopped node; see ${FORK_RUNBOOK}.`,
    brief: `${problem}; see ${FORK_RUNBOOK}`,
  };
}

function noLeader(cluster: ClusterHealthView, down: readonly Member[]): Finding {
  const { members, majority, voters, answeredBy } = cluster;
  const problem = "there is no leader, so neither writes nor linearizable reads work";
  const found = (reason: string, fix: string): Finding => ({
    kind: "noLeader",
    severity: "critical",
    nodes: [],
    problem,
    cause: `The reason: ${reason}.`,
    fix: `${fix} See "No node leads" in docs/runbooks.md.`,
    brief: `${problem}: ${reason}`,
  });
  const reported = members.find(({ status }) => status?.trouble !== undefined)?.status?.trouble;
  if (reported !== undefined) return found(reported, "Read the logs of the nodes.");
  if (down.length === 0) {
    return {
      ...found(
        "an election should end within seconds; if it does not, check the logs of the nodes",
        "Wait some seconds, then mend links and disks.",
      ),
      cause: "All nodes run, but no majority of them has finished an election.",
    };
  }
  const needed = `${majority} nodes must be up and reach each other`;
  const names = namesWithAddresses(down);
  const doubt = down.filter((member) => voters.includes(member)).length >= majority
    ? `. If they are up, ${answeredBy} is cut off, and they may have a leader: ask one of them`
    : "";
  return {
    ...found(
      `${needed}; start ${names} or check the network${doubt}`,
      `Start ${names}, or check the network${doubt}.`,
    ),
    cause: `${needed}.`,
  };
}

function wrongData({ id, status }: Member): Finding {
  return {
    kind: "wrongData",
    severity: "critical",
    nodes: [id],
    problem: `the data of ${id} is wrong`,
    cause: `At entry ${status?.wrongData?.index}, a majority had other data. This comes from a ` +
      "fault of the machine, or from a bug.",
    fix: `It serves no clients until it has fetched the data of the leader. See ${WRONG_DATA}.`,
    brief: `the data of ${id} is wrong, so it serves no clients until it has that of the leader; ` +
      `see ${WRONG_DATA}`,
  };
}

function disputedData({ members }: ClusterHealthView): Finding[] {
  const reporting = members.filter(({ status }) => status?.disputedAt !== undefined);
  if (reporting.length === 0) return [];
  const problem = `nodes had different data at entry ${reporting[0]?.status?.disputedAt}`;
  return [{
    kind: "disputedData",
    severity: "critical",
    nodes: reporting.map(({ id }) => id),
    problem,
    cause: "No majority had the same data, so nobody knows which node is right.",
    fix: `Start the missing nodes, so that a majority can decide. See ${WRONG_DATA}.`,
    brief: `${problem}, and no majority had the same; see ${WRONG_DATA}`,
  }];
}

function outage(cluster: ClusterHealthView, member: Member): Finding {
  const { id, status } = member;
  return {
    kind: "outage",
    ...about(cluster, member),
    problem: `${id} serves no clients`,
    cause: `It says: ${status?.outage?.reason}.`,
    ...status?.outage?.isVoting
      ? { fix: "Give it more room soon, because it still stores all data. Then restart it." }
      : { fix: "Read its log; with systemd:", command: "journalctl -u keva -n 100", runOn: id },
    brief: `${id} serves no clients: ${status?.outage?.reason}`,
  };
}

function diskStalled(cluster: ClusterHealthView, member: Member): Finding {
  const { id, status } = member;
  const seconds = Math.round((status?.diskStalledMs ?? 0) / 1000);
  const problem = `the disk of ${id} has not answered for ${seconds} seconds`;
  return {
    kind: "diskStalled",
    ...about(cluster, member),
    problem,
    cause: `The device or its file system hangs, so the node stores nothing${
      consequence(cluster)
    }.`,
    fix: "The node goes on by itself when the disk answers. Look for errors of the device:",
    command: "dmesg --level=err,warn",
    runOn: id,
    brief: `${problem}: check the device${consequence(cluster)}`,
  };
}

function diskFull(cluster: ClusterHealthView, member: Member): Finding {
  const problem = `the disk of ${member.id} is full`;
  if (member.status?.acceptsDeletes) {
    return {
      kind: "diskFull",
      ...about(cluster, member),
      problem,
      cause: "The node keeps its last space for deletes, and still answers reads. Other writes " +
        "need a majority of nodes with room.",
      fix: "Delete items, or free or add space, but delete no files in the data directory. The " +
        "node goes on by itself.",
      ...suggestDataDirectoryCommand("df -h", member),
      brief: `${problem}: delete items, or free or add space; reads still work`,
    };
  }
  const isFollower = cluster.leader !== undefined && cluster.leader !== member;
  const replace = `keva member replace ${shellWord(member.id)}`;
  return {
    kind: "diskFull",
    ...about(cluster, member),
    problem,
    cause: `The node stores no writes, but still answers reads${consequence(cluster)}.`,
    fix:
      "Free or add space, but delete nothing in the data directory. The node goes on by itself." +
      (isFollower ? ` If its files are far larger than the leader's, run "${replace}".` : ""),
    ...suggestDataDirectoryCommand("df -h", member),
    brief: `${problem}: free or add space; reads still work`,
  };
}

function cutOff(cluster: ClusterHealthView, member: Member): Finding {
  const { id, status } = member;
  const leader = cluster.leader as Member;
  const problem = `${id} is cut off from the leader ${leader.id}`;
  const brief = `${problem}: ${status?.trouble ?? CHECK_LINKS}${consequence(cluster)}`;
  if (isMisplaced(cluster, member)) return { ...wrongAddress(cluster, member), brief };
  const link = linkFinding(cluster, leader, member);
  const common = { severity: severityOf(cluster, [member]), brief };
  if (link.kind === "oneWayLink") return { ...link, ...common };
  const cause = status?.trouble === undefined ? link.cause : `It says: ${status.trouble}.`;
  return { ...link, ...common, kind: "cutOff", nodes: [id], problem, cause };
}

function unreachable(cluster: ClusterHealthView, down: readonly Member[]): Finding {
  const [{ id, role }] = down as [Member];
  const isAlone = down.length === 1;
  const change = role === "joining" || role === "leaving" ? "remove" : "replace";
  const lost = !isAlone
    ? "see docs/runbooks.md"
    : cluster.leader === undefined
    ? 'see "A node lost its data" in docs/runbooks.md'
    : `run "keva member ${change} ${shellWord(id)}"`;
  return {
    kind: "unreachable",
    severity: severityOf(cluster, down),
    nodes: down.map(({ id }) => id),
    problem: `${namesWithAddresses(down)} cannot be reached`,
    cause: `The process has ended or hangs, or the network is down${consequence(cluster)}.`,
    fix: `Read the log, and start ${isAlone ? "it" : "them"} again (if data is lost, ${lost} ` +
      "instead); with systemd:",
    command: "systemctl restart keva",
    runOn: listText(down.map(({ id }) => id)),
    ...downBrief(cluster, down),
  };
}

/** On a slow link, the request for a status waits behind a snapshot or a long run of entries. */
function answerLate({ id }: Member): Finding {
  const problem = `${id} has not answered in time, but seems to be up`;
  return {
    kind: "answerLate",
    severity: "warning",
    nodes: [id],
    problem,
    cause: "It was heard from a moment ago. The network or a machine is probably busy, for " +
      "example because a node is catching up.",
    fix: "Do not stop any node now. Ask again in a moment, or ask another node.",
    brief: `${problem}: ask again in a moment, or ask another node`,
  };
}

/** The one-line text for members that are down. Without a leader, `noLeader` names them instead. */
function downBrief(cluster: ClusterHealthView, down: readonly Member[]): Pick<Finding, "brief"> {
  if (cluster.leader === undefined) return {};
  return { brief: `${namesWithAddresses(down)} cannot be reached${consequence(cluster)}` };
}

/** Whether the member connects to others, while none of them can connect to it. */
function isMisplaced({ members }: ClusterHealthView, member: Member): boolean {
  const others = members.filter((one) => one !== member && one.status !== undefined);
  // A single peer may be at fault itself, so this needs two peers, or a changed address.
  return (others.length > 1 || newLocation(member) !== undefined) &&
    others.every((other) => !hasConnected(other, member)) &&
    others.some((other) => hasConnected(member, other));
}

/** The addresses in the member's configuration, if they differ from those that the cluster has. */
function newLocation({ status, peerAddress }: Member): string | undefined {
  return status?.location?.startsWith(`${peerAddress},`) ? undefined : status?.location;
}

function wrongAddress(cluster: ClusterHealthView, member: Member): Finding {
  const { id, peerAddress } = member;
  const location = newLocation(member);
  const move = `keva member move ${shellWord(id)} --to`;
  return {
    kind: "wrongAddress",
    ...about(cluster, member),
    problem: `${id} runs, but no node reaches it at ${peerAddress}`,
    ...location === undefined
      ? {
        cause: "It has another address now, listens on another interface, or a firewall blocks " +
          "its port.",
        fix: "Check network.listen in its keva.toml, and the firewall. If it has moved, give its " +
          "addresses for nodes and for clients:",
        command: `${move} HOST:PORT,HOST:PORT`,
      }
      : {
        cause: `Its configuration says ${location}, but the cluster has the former address.`,
        fix: "Confirm the new address:",
        command: `${move} ${shellWord(location)}`,
      },
  };
}

/** Broken links between running nodes. A follower cut off from the leader is `cutOff` instead. */
function brokenLinks(cluster: ClusterHealthView): Finding[] {
  const up = cluster.members.filter((member) =>
    !["unreachable", "cutOff"].includes(cluster.stateOf(member))
  );
  const misplaced = up.filter((member) => isMisplaced(cluster, member));
  const rest = up.filter((member) => !misplaced.includes(member));
  return [
    ...misplaced.map((member) => {
      const found = wrongAddress(cluster, member);
      return { ...found, brief: `${found.problem}: ${CHECK_LINKS}` };
    }),
    ...rest.flatMap((one, at) =>
      rest.slice(at + 1).filter((other) => isLinkBroken(one, other)).map((other) => ({
        ...linkFinding(cluster, one, other),
        brief: `${one.id} has no link with ${other.id}: ${CHECK_LINKS}`,
      }))
    ),
  ];
}

function linkFinding(cluster: ClusterHealthView, one: Member, other: Member): Finding {
  const { state, from } = cluster.linkOf(one, other);
  const isOneWay = state === "oneWay";
  const [caller, called] = isOneWay && from === one.id ? [other, one] : [one, other];
  const failure = caller.status?.linkFailures?.find(({ to }) => to === called.id)?.reason;
  const address = parseAddress(called.peerAddress);
  return {
    kind: isOneWay ? "oneWayLink" : "brokenLink",
    severity: "warning",
    nodes: [caller.id, called.id],
    problem: isOneWay
      ? `${called.id} can connect to ${caller.id}, but not the reverse`
      : `${caller.id} has no link with ${called.id}`,
    cause: "A firewall, a route, a wrong address or a refused key is in the way" +
      `${failure === undefined ? "" : ` (${caller.id} says: ${failure})`}.`,
    fix: `If the nodes have keys, "keva keys list" shows a refused one. Otherwise let ` +
      `${caller.id} connect to ${called.peerAddress}, so that this succeeds:`,
    ...address && { command: `nc -vz ${shellWord(address.host)} ${address.port}` },
    runOn: caller.id,
  };
}
