/**
 * Takes this node out of service while it runs, so that it can be stopped without failed requests
 * and without stopping the writes of the cluster.
 *
 * The node first asks the other voters whether enough of them are healthy and have all data. Then
 * it sends clients away, finishes open requests and hands leadership over. It still votes and
 * stores entries, and leads only while no other node can. A restart returns it to service.
 */

import { err, limits, listText, ok, pollUntil, type Result, sleep } from "../../base/mod.ts";
import { isLinkBroken, leaderAmong } from "../../model/mod.ts";
import type { PeerReport } from "../../consensus/peers/mod.ts";
import { type Index, majority, type NodeId } from "../../consensus/raft/mod.ts";
import { checkReadiness, type ClusterView } from "../core/cluster_view.ts";
import type { Serving } from "../serving/serving.ts";
import type { LeaderPriority } from "./leader_priority.ts";
import { finishRequests, type ShutdownContext } from "./shutdown.ts";

type Context = ShutdownContext & {
  readonly cluster: ClusterView;
  readonly serving: Serving;
  readonly priority: LeaderPriority;
};

type Other = {
  readonly id: NodeId;
  readonly status: PeerReport | undefined;
  readonly lack: string | null;
};

const RETRY_MS = 100;
/** The share of a drain's time limit that is reserved for finishing open requests. */
const FINISHING_SHARE = 0.3;

export class Drain {
  readonly #context: Context;
  #isDeciding = false;
  #running: Promise<Result<readonly NodeId[], string>> | null = null;
  /** The other voters and their reports at the last check. */
  #others: readonly Other[] = [];

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Whether this node reports itself to its peers as drained. It already does so while it checks
   * whether the other voters can do without it. Otherwise two nodes that drain at once could each
   * count on the other to stay.
   */
  get isLeaving(): boolean {
    return this.#context.serving.has("drained") || this.#isDeciding;
  }

  /**
   * Drains this node, and returns the other voters that have applied all committed entries. If they
   * are too few, or none has become leader by `deadlineAt`, the drain is undone and fails.
   */
  async begin(deadlineAt: number): Promise<Result<readonly NodeId[], string>> {
    // The result of a drain that is already running may not cover the latest writes. So this call
    // waits for that drain and, if it succeeded, runs another.
    const earlier = this.#running && await this.#running;
    if (earlier?.ok === false) return earlier;
    this.#running ??= this.#drain(deadlineAt).finally(() => {
      this.#running = null;
      this.#isDeciding = false;
    });
    return await this.#running;
  }

  /** Lets this node serve clients again, after waiting for any drain in progress. */
  async end(): Promise<void> {
    while (this.#running !== null) await this.#running;
    this.#set(false);
  }

  /**
   * Transfers leadership to a voter that has all committed entries. Writes pause during a transfer,
   * and a lagging voter would prolong the pause.
   */
  handOver(): void {
    const { priority, raft } = this.#context;
    const behind = [...raft.matched].filter(([, matched]) => matched < raft.commit);
    // The voters that must not become leader. During a drain, the reports in `#others` are fresh,
    // so any health problem excludes a voter. After the drain they are stale, so a voter is
    // excluded only if it reported being drained.
    const unfit = this.#others.filter(({ status }) =>
      this.#running === null
        ? status?.drained === true
        : status !== undefined && checkReadiness(status, 0) !== null
    ).map(({ id }) => id);
    if (!priority.resign(unfit)) raft.transfer(new Set([...behind.map(([id]) => id), ...unfit]));
  }

  /** Transfers leadership to `to` if it is healthy. Returns whether it leads by the deadline. */
  async handOverTo(to: NodeId, deadlineAt: number): Promise<boolean> {
    const { clock, raft, cluster, input, isStopped } = this.#context;
    if (raft.leader === to) return true;
    if (checkReadiness(await cluster.check(to, deadlineAt), 0) !== null) return false;
    const others = raft.membership.voters.map(({ id }) => id).filter((id) => id !== to);
    input(() => void raft.transfer(new Set(others)));
    const isOver = () => raft.leader === to || isStopped();
    await pollUntil(clock, isOver, { pollMs: RETRY_MS, deadlineAt });
    return raft.leader === to;
  }

  async #drain(deadlineAt: number): Promise<Result<readonly NodeId[], string>> {
    const { clock, raft } = this.#context;
    const before = this.#context.serving.has("drained");
    const leftMs = deadlineAt - clock.now();
    let complete = await this.#othersWithAllData(deadlineAt - FINISHING_SHARE * leftMs);
    if (complete.ok) {
      this.#set(true);
      // Open requests get half of the remaining time. The other half is for checking again that the
      // other voters have all data, including these last writes. The wait is also capped at one
      // request timeout, because behind a proxy new requests may never stop arriving.
      const finishingMs = Math.min((deadlineAt - clock.now()) / 2, limits.requestTimeoutMs);
      await finishRequests(this.#context, () => this.handOver(), finishingMs);
      complete = raft.role === "leader"
        ? err("no other node has taken over the leadership")
        : await this.#othersWithAllData(deadlineAt);
    }
    if (!complete.ok) this.#set(before);
    return complete;
  }

  async #othersWithAllData(deadlineAt: number): Promise<Result<readonly NodeId[], string>> {
    const { clock, node, raft, state, catchUp, replica, isStopped } = this.#context;
    // Catch up first, to learn the commit index that the other voters must have reached. A node
    // whose state needs repair skips this, because it cannot apply entries.
    const current = replica.needsRepair ? ok() : await catchUp(deadlineAt);
    if (!current.ok) return err(current.error.reason);
    // A node with a full disk applies committed entries that it could not store in its log. Its
    // applied index can then be higher than Raft's commit index.
    const commit = Math.max(raft.commit, state().applied);
    while (true) {
      this.#isDeciding = true;
      const askedAt = clock.now();
      const others = this.#others = await this.#look(commit, deadlineAt);
      const complete = others.filter(({ lack }) => lack === null);
      if (this.#canElect(complete) && !raft.isBootstrapping) {
        return ok(complete.map(({ id }) => id));
      }
      const now = clock.now();
      const nextEndsAt = now + 2 * RETRY_MS + (now - askedAt);
      const isAlone = others.length === 0;
      if (isAlone || nextEndsAt > deadlineAt || isStopped()) return err(this.#whyNeeded(others));
      // Two nodes that drain at once block each other, so each backs off for a random time.
      this.#isDeciding = false;
      await sleep(clock, RETRY_MS + node.ports.random.below(RETRY_MS));
    }
  }

  /**
   * Whether `nodes` alone can elect a leader. One of them must be linked with enough of the others
   * to form a majority of all voters.
   */
  #canElect(nodes: readonly Other[]): boolean {
    const needed = majority(this.#context.raft.membership.voters.length);
    return nodes.some((one) => nodes.filter((other) => !isLinkBroken(one, other)).length >= needed);
  }

  /** Asks the other voters whether they have applied up to `commit`, and can store more. */
  async #look(commit: Index, deadlineAt: number): Promise<Other[]> {
    const { raft, self, cluster } = this.#context;
    const ids = raft.membership.voters.map(({ id }) => id).filter((id) => id !== self);
    const found = await Promise.all(
      ids.map(async (id) => ({ id, status: await cluster.check(id, deadlineAt) })),
    );
    const leader = leaderAmong(found);
    return found.map(({ id, status }) => ({
      id,
      status,
      lack: checkReadiness(status, commit, leader) ?? (status?.isStopping ? "is stopping" : null),
    }));
  }

  #whyNeeded(others: readonly Other[]): string {
    const { raft, self } = this.#context;
    if (raft.isBootstrapping) return "the cluster is new and needs all of its nodes once";
    const lacks = others.flatMap(({ id, lack }) => lack === null ? [] : [`${id} ${lack}`]);
    const voters = raft.membership.voters.length;
    const left = others.length - lacks.length;
    if (left >= majority(voters)) {
      const names = listText(others.flatMap(({ id, lack }) => lack === null ? [id] : []));
      return `without ${self} there could be no leader, because links between ${names} are down`;
    }
    return `without ${self}, ${left} of ${voters} nodes would be healthy and up to date, and writes need ` +
      `${majority(voters)}${lacks.length === 0 ? "" : `: ${lacks.join(", ")}`}`;
  }

  #set(isDrained: boolean): void {
    if (isDrained === this.#context.serving.has("drained")) return;
    this.#context.log.info(isDrained ? "drained" : "in service again");
    this.#context.serving.report({
      drained: isDrained && { reason: "this node was drained, to be stopped" },
    });
  }
}
