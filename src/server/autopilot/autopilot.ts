/** The life of a replica: it waits, founds or joins, runs its node, and rejoins if removed. */

import { err, type Listener, NetworkError, ok, type Result, sleep } from "../../base/mod.ts";
import type { Node } from "../../node/mod.ts";
import { AutopilotRpcChannel } from "./channel.ts";
import { answerFoundingRequest, type AutopilotParts, requestFoundingConsent } from "./founding.ts";
import { answerInvitationRequest, joinReplicas } from "./joining.ts";
import { type Answer, refusal, type Report, type Request } from "./messages.ts";
import type { AutopilotOptions } from "./options.ts";
import { joinProblemsInOneLine, surveyReplicas } from "./survey.ts";
import { Maintenance } from "./maintenance.ts";
import { Volume } from "./volume.ts";

/** Callbacks that run the node. Both resolve when it has stopped, and reject if it has failed. */
export type NodeRunCallbacks = {
  /** Bootstraps a cluster with this node as its only member. Must be safe to repeat. */
  found(): Promise<void>;
  /** Runs the node on its data, and passes it to {@link Autopilot.tend} once it has started. */
  serve(): Promise<void>;
};

/** The pause between two attempts to found or join a cluster. It doubles up to the maximum. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 1_000;
/** A replica logs why it cannot join only after this time, as most obstacles go away sooner. */
const GRACE_MS = 3_000;
const REPEAT_MS = 60_000;
const PROCESS_BYTES = 8;

export class Autopilot {
  readonly #parts: AutopilotParts;
  readonly #process: string;
  #maintenance: Maintenance | null = null;

  constructor(options: AutopilotOptions) {
    this.#parts = {
      options,
      channel: new AutopilotRpcChannel(options),
      volume: new Volume(options),
    };
    this.#process = options.ports.random.bytes(PROCESS_BYTES).toHex();
  }

  /**
   * Founds or joins a cluster and runs the node until it is stopped. Rejects if one of `runs`
   * rejects.
   */
  async run(runs: NodeRunCallbacks): Promise<Result<void, string>> {
    const { channel, volume } = this.#parts;
    let listener: Listener;
    try {
      listener = await channel.listen((request) => this.#answer(request));
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error;
      return err(`cannot listen for the other replicas: ${error.reason}`);
    }
    try {
      do {
        if (volume.state.stage !== "founding" && !volume.isMember) await this.#becomeMember();
        const { stage } = volume.state;
        if (stage === "founding") await runs.found();
        if (stage !== "settled") {
          const stored = await volume.update({ stage: "settled", hasSeenCluster: true });
          if (!stored.ok) return stored;
        }
      } while (await this.#serve(runs) === "removed");
      return ok();
    } finally {
      listener.close();
    }
  }

  /** Starts the background checks for `node`, which has just started. */
  tend(node: Node): void {
    node.keepFile(this.#parts.volume.file);
    this.#maintenance = new Maintenance(this.#parts.options, this.#parts.channel, node);
  }

  /** Leaves the cluster before the node is stopped. Takes at most `limits.replicaLeaveMs`. */
  async leave(): Promise<void> {
    await this.#maintenance?.leave();
  }

  async #serve(runs: NodeRunCallbacks): Promise<"stopped" | "removed"> {
    try {
      await runs.serve();
      return "stopped";
    } catch (error) {
      if (this.#parts.volume.removal === null) throw error;
      return "removed";
    } finally {
      this.#maintenance?.stop();
      this.#maintenance = null;
    }
  }

  async #becomeMember(): Promise<void> {
    const { clock, log } = this.#parts.options.ports;
    let [logged, logAt, pauseMs] = ["", Infinity, PAUSE_MS_MIN];
    while (true) {
      const entered = await this.#enter();
      if (entered.ok) return;
      const reason = entered.error;
      if (reason !== logged) logAt = Math.min(logAt, clock.now() + GRACE_MS);
      if (clock.now() >= logAt) {
        log.warn("this replica waits", { reason });
        [logged, logAt] = [reason, clock.now() + REPEAT_MS];
      }
      pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX);
      await sleep(clock, pauseMs);
    }
  }

  /** One attempt to found or join. The error says what this replica waits for. */
  async #enter(): Promise<Result<void, string>> {
    const { options, channel, volume } = this.#parts;
    const surveyed = await surveyReplicas(options, channel);
    const vacant = volume.checkVacant();
    if (!vacant.ok) return vacant;
    if (!surveyed.ok) return surveyed;
    const { silent } = surveyed.value;
    const others = surveyed.value.found.filter(({ process }) => process !== this.#process);
    const holders = others.filter(({ holds }) => holds === "data");
    if (holders.length > 0 && !volume.state.hasSeenCluster) {
      const stored = await volume.update({ hasSeenCluster: true });
      if (!stored.ok) return stored;
    }
    const duplicate = others.find(({ name }) => name === options.self);
    if (duplicate !== undefined) {
      return err(
        `the replica at ${duplicate.address.host} is called ${duplicate.name} too; stop one of them, or give ` +
          "each its own name",
      );
    }
    // Replicas with another secret may be a healthy cluster, so this error does not suggest a
    // recovery.
    const mismatches = silent.filter(({ hasOtherKey }) => hasOtherKey).map(({ reason }) => reason);
    if (mismatches.length > 0 && !holders.some(({ hasLeader }) => hasLeader)) {
      return err(
        `${joinProblemsInOneLine(mismatches)}; start all replicas with the same ones, and let ` +
          `${options.dns.host} list no others`,
      );
    }
    return holders.length > 0 || volume.hasData
      ? await joinReplicas(this.#parts, { found: others, silent })
      : await requestFoundingConsent(this.#parts, surveyed.value);
  }

  #answer(request: Request): Promise<Answer> {
    const { options } = this.#parts;
    if (request.kind === "look") return Promise.resolve(this.#report());
    if (request.kind === "claim") return answerFoundingRequest(this.#parts, request);
    return this.#maintenance === null
      ? Promise.resolve(refusal(`the node of ${options.self} does not run`))
      : answerInvitationRequest(options, this.#maintenance.node, request);
  }

  #report(): Report {
    const { options: { self: name }, volume } = this.#parts;
    const node = this.#maintenance?.node;
    // A cluster that is still being founded is not reported as data, because founding may start
    // over.
    const hasData = node !== undefined || (volume.state.stage === "settled" && volume.hasData);
    return {
      kind: "report",
      name,
      process: this.#process,
      holds: hasData ? "data" : volume.state.hasSeenCluster ? "memory" : "nothing",
      hasLeader: node !== undefined && node.leader !== null && isFit(node),
      registry: node?.registry ?? null,
      history: node?.logHistory,
    };
  }
}

/**
 * Whether the node could serve clients if the autopilot had not blocked it because of a second
 * cluster. Counting that block would make two clusters of one name take turns in serving.
 */
function isFit({ outageCause }: Node): boolean {
  return outageCause === undefined || outageCause === "otherReplicas";
}
