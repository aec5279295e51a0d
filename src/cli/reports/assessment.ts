/** Whether a cluster is healthy, and what to do if it is not. */

import {
  type HealthProblem,
  lackLink,
  leaderAmong,
  listText,
  printableText,
  problemOf,
} from "../../base/mod.ts";
import type { ClusterStatus, MemberStatus } from "../../client/mod.ts";
import { toleranceText } from "./tolerance.ts";

/** Under load, every node is behind by some entries. */
const LAG_ENTRIES_MIN = 1_000;
const DIVERGED_RUNBOOK = 'see "A node has wrong data" in docs/runbooks.md';
const CHECK_LINKS = 'check the network, and "keva keys list" if the nodes have keys';

export class Assessment {
  readonly leader: MemberStatus | undefined;
  readonly #members: readonly MemberStatus[];
  readonly #voters: readonly MemberStatus[];
  readonly #answeredBy: string;
  readonly #majority: number;

  constructor({ members, answeredBy }: ClusterStatus) {
    this.leader = leaderAmong(members);
    this.#members = members;
    // Older versions have only voters, and do not say so.
    this.#voters = members.filter(({ isVoter }) => isVoter !== false);
    this.#answeredBy = answeredBy;
    this.#majority = Math.floor(this.#voters.length / 2) + 1;
  }

  /** A sentence for each problem, the most important one first. Empty for a healthy cluster. */
  get problems(): string[] {
    const having = (kind: HealthProblem["kind"]) =>
      this.#members.filter((member) => this.#kindOf(member) === kind);
    const rest = this.#consequence;
    const down = having("unreachable");
    const disputed = this.#members.find(({ status }) => status?.disputedAt !== undefined);
    const sentences = [
      ...this.leader === undefined ? [this.#noLeader(down)] : [],
      ...having("wrongData").map(({ id }) =>
        `the data of ${id} is wrong, so it serves no clients until it has that of the leader; ` +
        DIVERGED_RUNBOOK
      ),
      ...disputed === undefined ? [] : [
        `nodes had different data at entry ${disputed.status?.disputedAt}, and no majority had ` +
        `the same; ${DIVERGED_RUNBOOK}`,
      ],
      ...having("outage").map(outageText),
      ...having("diskStalled").map(({ id, status }) => {
        const seconds = Math.round((status?.diskStalledMs ?? 0) / 1000);
        return `the disk of ${id} has not answered for ${seconds} seconds: check the device${rest}`;
      }),
      ...having("diskFull").map(({ id }) =>
        `the disk of ${id} is full: free or add space; reads still work`
      ),
      ...having("cutOff").map(({ id, status }) =>
        `${id} is cut off from the leader ${this.leader?.id}: ${
          status?.trouble ?? CHECK_LINKS
        }${rest}`
      ),
      ...this.leader === undefined || down.length === 0
        ? []
        : [`${names(down)} cannot be reached${rest}`],
      ...this.#brokenLinks(),
    ];
    return sentences.map(printableText);
  }

  /** How many failures the cluster survives, and what to do about each member that needs it. */
  get notes(): string[] {
    const planned = this.#members.flatMap((member) => plannedNote(member) ?? []);
    if (this.leader === undefined) return planned.map(printableText);
    const voters = this.#voters.length;
    const failed = this.#failed;
    const left = Math.max(0, voters - this.#majority - failed.length);
    const state = failed.some(({ reachable }) => reachable) ? "not working" : "down";
    const now = failed.length === 0
      ? ""
      : ` With ${failed.length} ${state}, ${left || "no"} more may fail.`;
    const isChanging = this.#members.some(({ role }) => role === "joining" || role === "leaving");
    const mayGrow = failed.length === 0 && !isChanging && (voters === 1 || voters % 2 === 0);
    const next = mayGrow ? ' "keva member invite NAME" adds a node.' : "";
    const notes = this.#members.flatMap((member) => this.#memberNote(member) ?? []);
    return [toleranceText(voters) + now + next, ...notes, ...planned].map(printableText);
  }

  #kindOf(member: MemberStatus): HealthProblem["kind"] | undefined {
    const { leader } = this;
    if (this.#isUpForOthers(member)) {
      return leader !== undefined && lackLink(member, leader) ? "cutOff" : undefined;
    }
    const kind = problemOf(member, leader)?.kind;
    // A drain does not make a full disk less urgent.
    return kind === "planned" && member.status?.diskFull ? "diskFull" : kind;
  }

  /** It has not answered, but other nodes have links with it. */
  #isUpForOthers({ id, reachable }: MemberStatus): boolean {
    const linked = this.#members.filter(({ status }) => status?.linked?.includes(id));
    // The links of a frozen node last for some seconds, also that with the node that answered.
    return !reachable && linked.length > 0 && !linked.some(({ id }) => id === this.#answeredBy);
  }

  /** The voters that writes cannot rely on. */
  get #failed(): MemberStatus[] {
    return this.#voters.filter((member) => (this.#kindOf(member) ?? "planned") !== "planned");
  }

  /** What the failed voters mean for writes, as the end of a sentence. */
  get #consequence(): string {
    if (this.leader === undefined) return "";
    const margin = this.#voters.length - this.#failed.length - this.#majority;
    const needed = `${this.#majority} of ${this.#voters.length} nodes`;
    if (margin > 0) return `; writes work as long as ${needed} are up`;
    return margin === 0
      ? "; writes still work, but would stop if one more node failed"
      : `; writes need ${needed}, and fewer work`;
  }

  /** Links between nodes that are up. Those with the leader count as the problem of the follower. */
  #brokenLinks(): string[] {
    const up = this.#members.filter((member) => {
      const kind = this.#kindOf(member);
      return kind !== "unreachable" && kind !== "cutOff";
    });
    return up.flatMap((one, at) => {
      const others = up.slice(at + 1).filter((other) => lackLink(one, other));
      if (others.length === 0) return [];
      const ids = listText(others.map(({ id }) => id));
      return [`${one.id} has no link with ${ids}: ${CHECK_LINKS}`];
    });
  }

  #noLeader(down: readonly MemberStatus[]): string {
    const start = "there is no leader, so neither writes nor linearizable reads work: ";
    const trouble = this.#members.find(({ status }) => status?.trouble !== undefined);
    if (trouble !== undefined) return start + trouble.status?.trouble;
    if (down.length === 0) {
      return `${start}an election should end within seconds; if it does not, check the logs of the nodes`;
    }
    const advice = `${start}${this.#majority} nodes must be up and reach each other; start ` +
      `${names(down)} or check the network`;
    const mayLead = down.filter((member) => this.#voters.includes(member)).length >= this.#majority;
    return mayLead
      ? `${advice}. If they are up, ${this.#answeredBy} is cut off, and they may have a leader: ask one of them`
      : advice;
  }

  #memberNote(member: MemberStatus): string | undefined {
    const { id, role, reachable, lag } = member;
    if (role === "leaving") {
      return `${id} is being removed; this needs a majority of the other voters with all data.`;
    }
    if (this.#isUpForOthers(member)) {
      return `${id} does not answer ${this.#answeredBy}, but other nodes reach it.`;
    }
    if (role === "joining") {
      return reachable
        ? `${id} is ${lag} entries behind, and becomes a voter when it has all data.`
        : `${id} has joined, but does not answer. Start it, or run "keva member remove ${id}".`;
    }
    if (!reachable) {
      return `${id} does not answer. Start it, or if its data is lost, run "keva member replace ${id}".`;
    }
    if ((lag ?? 0) < LAG_ENTRIES_MIN) return undefined;
    return `${id} is ${lag} entries behind. If that does not shrink, check its disk and network.`;
  }
}

function plannedNote(member: MemberStatus): string | undefined {
  const { id, status } = member;
  if (status?.drained === true) return `${id} is drained: it serves no clients until it restarts.`;
  return status?.outage?.isPlanned === true ? `${outageText(member)}.` : undefined;
}

function outageText({ id, status }: MemberStatus): string {
  return `${id} serves no clients: ${status?.outage?.reason}`;
}

function names(members: readonly MemberStatus[]): string {
  return members.map(({ id, peerAddress }) => `${id} (${peerAddress})`).join(", ");
}
