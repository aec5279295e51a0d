/** Rules about members that are up, and about the number of voters. */

import { shellWord } from "../../base/mod.ts";
import { hasFeature, incomingSnapshotText } from "../mod.ts";
import { hasExpiredCertificate } from "./resources.ts";
import { durationText, faultToleranceText } from "./text.ts";
import { thresholds } from "./thresholds.ts";
import type { ClusterHealthView } from "./topology.ts";
import type { Finding, Member } from "./types.ts";

export function memberFindings(cluster: ClusterHealthView): Finding[] {
  return [
    ...evenVoters(cluster),
    ...clientAddresses(cluster.members),
    ...cluster.members.flatMap((member) =>
      [
        loneFounder(member),
        cluster.leader && (memberChange(cluster, member) ?? lagging(member)),
        drained(member),
        dataReplaced(member),
        fileDamaged(member),
        ...seeds(member, cluster),
      ].flatMap((found) => found === undefined ? [] : [{ ...found, nodes: [member.id] }])
    ),
  ];
}

type Found = Omit<Finding, "nodes">;

function evenVoters({ voters, members }: ClusterHealthView): Finding[] {
  const isChanging = members.some(({ role }) => role === "joining" || role === "leaving");
  if (voters.length % 2 === 1 || voters.length === 0 || isChanging) return [];
  return [{
    kind: "evenVoters",
    severity: "warning",
    nodes: [],
    problem: "the number of voters is even",
    cause: faultToleranceText(voters.length),
    fix: "If you are replacing or removing nodes, finish that. Or add a node: one more replica " +
      'with "keva replica", and otherwise:',
    command: "keva member invite NAME",
  }];
}

/** Members that run, but do not answer at the address that clients are given. */
function clientAddresses(members: readonly Member[]): Finding[] {
  // A member's address may well be right if its certificate has expired, or if it is still joining
  // and gets its certificate with the data.
  const asked = members.filter((one) =>
    one.status && one.direct && one.role !== "joining" && !hasExpiredCertificate(one)
  );
  // Members that report conflicting logs are skipped: they may have been taken for another cluster.
  const wrong = asked.filter(({ id, direct, status }) =>
    !status?.forks?.length && !(direct && "answeredBy" in direct && direct.answeredBy === id)
  );
  if (wrong.length > 0 && wrong.length === asked.length) {
    return [{
      kind: "notDirect",
      severity: "hint",
      nodes: wrong.map(({ id }) => id),
      problem: "the nodes cannot be asked at their own addresses from here",
      cause:
        "That is usual behind a load balancer or a tunnel. Nodes that are cut off may be missed.",
      fix: "For a full check, run this in the network of the nodes:",
      command: "keva doctor",
    }];
  }
  return wrong.map(({ id, clientAddress, direct, status }) => {
    const hasMoved = status?.location?.endsWith(`,${clientAddress}`) === false;
    return {
      kind: "clientAddress",
      severity: "warning",
      nodes: [id],
      problem: `${id} runs, but clients do not reach it at ${clientAddress}`,
      cause: direct && "failure" in direct
        ? `From here: ${direct.failure}.`
        : `The answer there is from ${direct?.answeredBy}.`,
      fix: hasMoved
        ? "Confirm the address in its configuration:"
        : "Check network.listen in its keva.toml, its certificate, DNS and the firewall. If it has " +
          "moved, give its addresses for nodes and for clients:",
      command: `keva member move ${shellWord(id)} --to ` +
        (hasMoved ? shellWord(status?.location ?? "") : "HOST:PORT,HOST:PORT"),
    };
  });
}

function loneFounder({ id, status }: Member): Found | undefined {
  if (status?.lacksVoters !== true) return;
  return {
    kind: "loneFounder",
    severity: "critical",
    problem: `${id} serves no clients until there is a second voter`,
    cause: 'An initial member of "keva replica" takes no data that only its own disk would have.',
    fix: "Start the other replicas. If they run, their logs say why they cannot join.",
    brief: `${id} serves no clients: the cluster has one voter, and waits for a second one.`,
  };
}

function memberChange(
  cluster: ClusterHealthView,
  { id, role, reachable, lag, status }: Member,
): Found | undefined {
  const common = { kind: "memberChange", severity: "hint", fix: "Wait for it." } as const;
  if (role === "leaving") {
    const needs = "needs a majority of the other voters with all data.";
    const problem = `${id} is being removed`;
    return { ...common, problem, cause: `This ${needs}`, brief: `${problem}; this ${needs}` };
  }
  if (role !== "joining" || !reachable) return;
  if (status?.diskFull) {
    const problem = `${id} cannot finish joining`;
    const cause = "Its disk is full, and it becomes a voter only when it has stored all data.";
    const fix = `Add disk space on ${id}. It then goes on by itself.`;
    return { ...common, problem, cause, fix, brief: `${problem}. ${cause}` };
  }
  const room = cluster.having("diskFull").length > 0 ? ", and a majority has disk space" : "";
  const state = `is ${lag} entries behind, and becomes a voter when it has all data${room}.`;
  return { ...common, problem: `${id} is joining`, cause: `It ${state}`, brief: `${id} ${state}` };
}

function lagging({ id, isVoter, lag, status }: Member): Found | undefined {
  if (status?.incomingSnapshot !== undefined) {
    const problem = `${id} ${incomingSnapshotText(status.incomingSnapshot)}`;
    const cause = "The leader's log no longer has the entries that it has missed. Until it has " +
      "caught up, its linearizable reads wait, and it cannot stand in for a node that fails.";
    const severity = isVoter ? "warning" : "hint";
    const fix = "Wait for it before you stop another node.";
    return { kind: "lagging", severity, problem, cause, fix, brief: `${problem}. ${fix}` };
  }
  if (lag === null || lag < thresholds.lagEntriesHint) return;
  const problem = `${id} is ${lag} entries behind`;
  const fix = "If that does not shrink, check its disk and network.";
  return {
    kind: "lagging",
    severity: lag < thresholds.lagEntries ? "hint" : "warning",
    problem,
    cause: "It is catching up, or is slower than the others. Its stale reads are old.",
    fix,
    brief: `${problem}. ${fix}`,
  };
}

function drained({ id, status }: Member): Found | undefined {
  if (status?.drained !== true) return;
  return {
    kind: "drained",
    severity: "hint",
    problem: `${id} is drained`,
    cause: "It was prepared for being stopped, and serves no clients. Until it stops, it still " +
      "counts towards the failures that the cluster tolerates.",
    fix: "Restart it, or return it to service:",
    command: `keva drain ${shellWord(id)} --undo`,
    brief: `${id} is drained: it serves no clients until it restarts.`,
  };
}

function dataReplaced({ id, status }: Member): Found | undefined {
  if (status?.wrongData?.isReplaced !== true) return;
  const { index, agoMs } = status.wrongData;
  const text = `data of ${id} was wrong at entry ${index}, ${durationText(agoMs)} ago`;
  return {
    kind: "dataReplaced",
    severity: "warning",
    problem: `the ${text}`,
    cause: status.damage === undefined
      ? "It was replaced since. This comes from a fault of the machine, or from a bug."
      : "It was replaced since. This comes from a damaged value that an entry needed, from " +
        "another fault of the machine, or from a bug.",
    fix: "Keep the node's log, test the machine's memory, and restart the node. See " +
      '"A node has wrong data" in docs/runbooks.md.',
    brief: `The ${text}. It was replaced by that of the leader.`,
  };
}

function fileDamaged({ id, status }: Member): Found | undefined {
  if (status?.damage === undefined) return;
  const { found, unrepaired, reason, isValueLost, isBlocking, agoMs } = status.damage;
  if (isBlocking) {
    return {
      kind: "fileDamaged",
      severity: "critical",
      problem: `${id} cannot apply its next write, which needs a damaged value`,
      cause: `On ${id}, ${reason}. No other node has supplied it.`,
      fix: "If other nodes are down, start them. If no node accepts writes even then, stop them, " +
        'and save the data with "keva recover --salvage".',
      brief: `${id} is held up by a damaged value; see "keva doctor".`,
    };
  }
  if (isValueLost) {
    return {
      kind: "valueLost",
      severity: "critical",
      problem: `${id} has lost a value, and cannot make backups or send snapshots`,
      cause: `On ${id}, ${reason}. No other node has supplied it.`,
      fix: "If other nodes are down, start them. Otherwise write that key again or delete it, " +
        "and run the doctor again, which then names the next lost value.",
      brief: `${id} has lost a value; see "keva doctor"`,
    };
  }
  if (unrepaired > 0) {
    return {
      kind: "fileDamaged",
      severity: "critical",
      problem: `${id} has a damaged file, and may be unable to start again`,
      cause: `${reason}. The node repairs it from its own data or from other nodes, for which ` +
        "it needs free space, and perhaps a leader.",
      fix: 'Keep the node running until it logs "damaged file replaced". If that takes long, ' +
        'save the data with "keva backup".',
      brief: `${id} is replacing a damaged file; keep it running.`,
    };
  }
  const files = found === 1 ? "a damaged file" : `${found} damaged files, the last`;
  return {
    kind: "fileDamaged",
    severity: "warning",
    problem: `${id} found ${files} ${durationText(agoMs)} ago`,
    cause: `${reason}. The node has replaced that file. The device may be failing, or another ` +
      "program changes the data directory.",
    fix: "Check the device and the kernel's log. A restart of the node clears this finding.",
  };
}

function seeds({ id, status }: Member, { members }: ClusterHealthView): Found[] {
  // A node of 0.4.0 also reports the seeds of members that are down, as each is during an upgrade.
  const isOld = status && !hasFeature({ level: status.levelMax }, "typedMessages");
  if (isOld && members.some(({ status }) => status === undefined)) return [];
  return (status?.seedProblems ?? []).map((problem) => ({
    kind: "seed",
    severity: "warning",
    problem: `a seed of ${id} leads to no member`,
    cause: `At ${id}, ${problem}.`,
    fix:
      "Unless that member is only down, correct cluster.seeds in its keva.toml, or the records in DNS.",
    brief: `At ${id}, ${problem}.`,
  }));
}
