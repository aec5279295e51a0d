/** The part that takes the reads and writes of this node, and answers each by its deadline. */

import { err, limits, type Result, untilDeadline } from "../../base/mod.ts";
import {
  type Command,
  commandBytes,
  encodeCommand,
  encodeLongCommand,
  type Outcome,
  outcomeBytesMax,
  type Unreadable,
} from "../../state/kv/mod.ts";
import { FollowerAdmission } from "../admission/follower.ts";
import { LeaderAdmission } from "../admission/leader.ts";
import type { Applier } from "../core/applier.ts";
import type { ClusterView } from "../core/cluster_view.ts";
import type { LevelConversion } from "../core/conversion.ts";
import { failures } from "../core/failures.ts";
import type { Reads } from "../core/reads.ts";
import { Relay } from "../core/relay.ts";
import type { Failure } from "../core/types.ts";
import type { ValueRepair } from "../maintenance/repair.ts";
import type { Scrubber } from "../maintenance/scrubber.ts";
import type { Members } from "../members/members.ts";
import type { SnapshotIntake } from "../snapshots/intake/intake.ts";
import { Writes } from "./writes.ts";

type Context =
  & Omit<ConstructorParameters<typeof Writes>[0], "admission">
  & ConstructorParameters<typeof LeaderAdmission>[0]
  & ConstructorParameters<typeof FollowerAdmission>[0]
  & {
    readonly applier: Applier;
    readonly cluster: ClusterView;
    readonly conversion: LevelConversion;
    readonly intake: SnapshotIntake;
    readonly members: Members;
    readonly reads: Reads;
    readonly repair: ValueRepair;
    readonly scrubber: Scrubber;
    readonly schedule: () => void;
  };

export class RequestPart {
  readonly writes: Writes;
  readonly followerAdmission: FollowerAdmission;
  readonly relay: Relay;
  readonly #admission: LeaderAdmission;
  readonly #context: Context;
  #isRefusing = false;

  constructor(context: Context) {
    this.#context = context;
    const admission = this.#admission = new LeaderAdmission(context);
    this.followerAdmission = new FollowerAdmission(context);
    this.writes = new Writes({ ...context, admission });
    this.relay = new Relay(context);
  }

  get isIdle(): boolean {
    const { reads, serving } = this.#context;
    return this.writes.count + reads.count === 0 && serving.inability === null;
  }

  execute(command: Command, deadlineAt: number): Promise<Result<Outcome, Failure>> {
    if (!this.#context.applier.kv.needsConversion) return this.submit(command, deadlineAt);
    return this.linearize(deadlineAt).then((done) =>
      done.ok ? this.submit(command, deadlineAt) : done
    );
  }

  /** Like `execute`, but does not wait for the conversion of an old format. */
  submit(command: Command, deadlineAt: number): Promise<Result<Outcome, Failure>> {
    const [{ raft, serving, schedule }, { writes }] = [this.#context, this];
    const submit = (encoded: Uint8Array): Promise<Result<Outcome, Failure>> => {
      if (this.#isRefusing) return Promise.resolve(err(failures.stopping(raft.leader)));
      if (serving.inability !== null) return Promise.resolve(err(serving.inability));
      schedule();
      const bytesMax = outcomeBytesMax(command);
      return writes.submit({ command: encoded, outcomeBytesMax: bytesMax, deadlineAt });
    };
    const encode = () =>
      commandBytes(command) <= limits.turnBytesMax
        ? submit(encodeCommand(command))
        : encodeLongCommand(command, this.#context.clock).then(submit);
    // The values that the command reads are loaded before it is proposed. Once in the log, a
    // command that waits for a value blocks all later entries, forever if the value is lost.
    const { applier: { kv }, scrubber } = this.#context;
    if (serving.inability !== null) return Promise.resolve(err(serving.inability));
    const reading = kv.prefetch(command, { isThorough: scrubber.hasUnrepaired });
    if (!(reading instanceof Promise)) return encode();
    return untilDeadline(this.#context.clock, reading, deadlineAt).then((read) => {
      if (read === undefined) return err(failures.valuesTimedOut(raft.leader));
      return read.ok || read.error.kind !== "damaged"
        ? encode()
        : this.#refuseIfStillLost(command, read.error, deadlineAt);
    });
  }

  /**
   * Called when `command` needs a value that is damaged on this node. Catches up with the leader,
   * and executes the command if the value has been replaced meanwhile, or can now be read (a peer
   * with an intact copy may be back). Refuses the command in all other cases.
   */
  async #refuseIfStillLost(
    command: Command,
    lost: Unreadable,
    deadlineAt: number,
  ): Promise<Result<Outcome, Failure>> {
    const caughtUp = await this.linearize(deadlineAt);
    if (!caughtUp.ok) return caughtUp;
    const { applier: { kv }, clock, raft } = this.#context;
    if (!kv.isReplaced(lost)) {
      const reading = kv.values.readAll([lost.wanted], "client");
      const read = await untilDeadline(clock, reading, deadlineAt);
      if (read === undefined) return err(failures.valuesTimedOut(raft.leader));
      if (!read.ok && !kv.isReplaced(lost)) return err(failures.valueLost(lost, raft.leader));
    }
    return await this.execute(command, deadlineAt);
  }

  linearize(deadlineAt: number): Promise<Result<void, Failure>> {
    const { applier, conversion, raft, serving, isStopped } = this.#context;
    if (isStopped()) return Promise.resolve(err(failures.stopping(raft.leader)));
    if (serving.inability !== null) return Promise.resolve(err(serving.inability));
    return applier.kv.needsConversion ? conversion.untilDone(deadlineAt) : this.catchUp(deadlineAt);
  }

  /** Like `linearize`, but also works while this node serves no clients. */
  catchUp(deadlineAt: number): Promise<Result<void, Failure>> {
    const { reads, raft, schedule } = this.#context;
    schedule();
    return reads.wait(raft.read(), deadlineAt);
  }

  tick(): void {
    const { clock, conversion, reads } = this.#context;
    conversion.tick();
    reads.expire(clock.now(), (isConfirmed) => this.#readFailure(isConfirmed));
    this.#admission.tick();
  }

  /** Refuses all further writes, because the node stops. */
  refuseWrites(): void {
    this.#isRefusing = true;
  }

  close(): void {
    const { cluster, raft, reads } = this.#context;
    this.writes.close();
    reads.failAll(failures.stopping(raft.leader));
    cluster.close();
    this.relay.close();
  }

  #readFailure(isConfirmed: boolean): Failure {
    const { intake, members, raft: { leader }, repair } = this.#context;
    if (repair.isBlocked) return failures.blocked(leader);
    if (leader === null) return failures.noLeader(null, members.problem);
    const incoming = intake.progress.status;
    if (incoming !== undefined) return failures.awaitsSnapshot(incoming, leader);
    return isConfirmed ? failures.behind(leader) : failures.readTimedOut(leader);
  }
}
