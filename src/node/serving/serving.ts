/** Collects the reasons why this node must not serve, and applies the rules of `verdict.ts`. */

import { ChangeNotifier, rareBranch } from "../../base/mod.ts";
import { writeMarkerFile } from "../../storage/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { failures } from "../core/failures.ts";
import type { NodeOptions } from "../core/options.ts";
import type { Proposals } from "../core/proposals.ts";
import type { Reads } from "../core/reads.ts";
import type { Failure } from "../core/types.ts";
import { type Cause, CAUSES, judgeServing, RULES, type ServingVerdict } from "./verdict.ts";

type Context = Pick<NodeContext, "node" | "clock" | "raft" | "halt" | "isStopped"> & {
  readonly reads: Reads;
  readonly proposals: Proposals;
};

/**
 * Why the node does not serve. Clients get `reason`. If the node halts, the operator gets
 * `haltReason`, which defaults to `reason`.
 */
type Evidence = { readonly reason: string; readonly haltReason?: string };
/**
 * An update of the causes for which the node does not serve. Evidence sets a cause, and null or
 * false clears it. Omitted causes stay as they are.
 */
type Findings = Partial<Record<Cause, Evidence | null | false>>;

/**
 * The kinds of outage, with null for none. A `ChangeNotifier` can only watch a number, so each kind
 * is represented by its index in this list.
 */
const KINDS = [null, "unable", "drained", "leaving", "stopping"] as const;
const FOUND = new Map(CAUSES.map((cause) => [cause, rareBranch(`refusal: ${cause}`)]));

export class Serving {
  /** Notifies its listeners when an outage begins, ends, or changes its kind. */
  readonly changes = new ChangeNotifier();
  readonly #context: Context;
  readonly #found = new Map<Cause, { readonly since: number; evidence: Evidence }>();
  #verdict = judgeServing(this.#found);
  #lastHandover = { term: 0, at: -Infinity };
  #marking: Promise<void> | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  get verdict(): ServingVerdict {
    return this.#verdict;
  }

  /** The error with which every read and write is refused, or null. */
  get inability(): Failure | null {
    return this.#failureOf(this.#verdict.inability);
  }

  /** Why this node is out of service, or null. */
  get outage(): Failure | null {
    return this.#failureOf(this.#verdict.outage);
  }

  get isOutagePlanned(): boolean {
    return this.#verdict.outage !== undefined && RULES[this.#verdict.outage].isPlanned === true;
  }

  /**
   * Why clients should use another node, or null. It is set whenever `outage` is. It is also set
   * during a shutdown, and while the cluster waits for its second voter.
   */
  get forClients(): Failure | null {
    return this.#failureOf(this.#verdict.forClients);
  }

  /** The error for clients while the cluster waits for its second voter, or null. */
  get lackOfVoters(): Failure | null {
    return this.#failureOf("oneVoter");
  }

  has(cause: Cause): boolean {
    return this.#found.has(cause);
  }

  /** Whether this leader must transfer its leadership now. If so, the attempt is recorded. */
  beginsHandover(): boolean {
    const { clock, raft } = this.#context;
    const { handsOver, outage } = this.#verdict;
    if (!handsOver || outage === undefined) return false;
    const { term, at } = this.#lastHandover;
    if (term < raft.term && clock.now() < at + (RULES[outage].handoverPauseMs ?? 0)) return false;
    this.#lastHandover = { term: raft.term, at: clock.now() };
    return true;
  }

  report(findings: Findings): void {
    const { clock, proposals, raft, reads, isStopped } = this.#context;
    let hasChanged = false;
    for (const cause of Object.keys(findings) as Cause[]) {
      const [evidence, known] = [findings[cause], this.#found.get(cause)];
      hasChanged ||= Boolean(evidence) !== Boolean(known);
      if (!evidence) this.#found.delete(cause);
      else if (known) known.evidence = evidence;
      else {
        this.#found.set(cause, { since: clock.now(), evidence });
        FOUND.get(cause)?.();
      }
    }
    if (!hasChanged) return;
    this.tick();
    const { departure, forClients } = this.#verdict = judgeServing(this.#found);
    const { inability } = this;
    if (inability?.code === "dataWrong" && !isStopped()) {
      reads.failAll(inability);
      proposals.failAll(failures.outcomeLost(raft.leader));
    }
    this.changes.notify(KINDS.indexOf(departure ?? (forClients ? "unable" : null)));
  }

  /**
   * Halts the node or blocks its later starts, if a cause of outage has lasted long enough and the
   * rule for that cause says so.
   */
  tick(): void {
    const { clock, node, halt, isStopped } = this.#context;
    for (const [cause, { since, evidence }] of this.#found) {
      const { haltsAfterMs, forbidsStart } = RULES[cause];
      if (isStopped() || clock.now() < since + (haltsAfterMs ?? 0)) continue;
      const reason = evidence.haltReason ?? evidence.reason;
      if (forbidsStart) this.#marking ??= forbidStart(node, reason);
      if (haltsAfterMs !== undefined) halt(reason, { isPermanent: true });
    }
  }

  /** Waits for any write of the file `halted`, so that the directory's lock can be released. */
  async close(): Promise<void> {
    await this.#marking;
  }

  #failureOf(cause: Cause | undefined): Failure | null {
    const found = cause && this.#found.get(cause);
    if (cause === undefined || found === undefined) return null;
    const { leader } = this.#context.raft;
    return { code: RULES[cause].code, effect: "none", reason: found.evidence.reason, leader };
  }
}

/**
 * Writes the marker file `halted`, which makes later starts fail. Exiting is not enough, because a
 * service manager would restart the node within seconds.
 */
export async function forbidStart(node: NodeOptions, reason: string): Promise<void> {
  const { ports: { disk, log }, directory: path } = node;
  const written = await writeMarkerFile({ disk, path }, "halted", reason);
  if (written.ok) return;
  const message = "the data directory was not marked as halted; do not start this node again";
  log.error(message, { reason: written.error.reason });
}
