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

/** A sentence for clients, and another one for the operator if the node halts. */
type Evidence = { readonly reason: string; readonly haltReason?: string };
/** Null or false withdraws a cause. Causes that are not named stay as they are. */
type Findings = Partial<Record<Cause, Evidence | null | false>>;

/**
 * The kinds of outage. `changes` gets the index of the current kind, so it fires on each change.
 */
const KINDS = [null, "unable", "drained", "leaving", "stopping"] as const;
const FOUND = new Map(CAUSES.map((cause) => [cause, rareBranch(`refusal: ${cause}`)]));

export class Serving {
  /** Notifies its listeners when an outage begins, ends, or changes its kind. */
  readonly changes = new ChangeNotifier();
  readonly #context: Context;
  readonly #found = new Map<Cause, { readonly since: number; evidence: Evidence }>();
  #verdict = judgeServing(this.#found);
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

  /** Like `outage`, but including the causes that affect only clients. */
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

  /** Halts the node, and forbids its next start, when a cause has lasted long enough for that. */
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

  /** Resolves when the lock of the directory may be released. */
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

/** Makes later starts fail, because a service manager would bring the node back within seconds. */
export async function forbidStart(node: NodeOptions, reason: string): Promise<void> {
  const { ports: { disk, log }, directory: path } = node;
  const written = await writeMarkerFile({ disk, path }, "halted", reason);
  if (written.ok) return;
  const message = "the data directory was not marked as halted; do not start this node again";
  log.error(message, { reason: written.error.reason });
}
