/** A Replica without a log and peers. It applies commands immediately. Tests can set its answers. */

import { ChangeNotifier, err, memoryBudget, ok, type Result, Secret } from "../../src/base/mod.ts";
import {
  type Command,
  encodeCommand,
  imageBlocks,
  KvState,
  type Mutation,
  type Outcome,
  raiseLevelCommand,
} from "../../src/state/kv/mod.ts";
import type {
  Backup,
  ClusterStatus,
  Failure,
  MemberOperations,
  NodeMetrics,
  Replica,
} from "../../src/node/mod.ts";
import { nativeHash } from "../../src/server/platform/mod.ts";
import { snapshotFrames } from "../../src/storage/mod.ts";
import type { MemberList, NodeStatus } from "../../src/model/wire/mod.ts";
import { fakeMetrics } from "./fake_metrics.ts";
import { applyTo } from "./state.ts";

const INVITED = { invitation: new Secret("keva1_0000"), expiresMs: 1 };
const REMOVED = { isComplete: true, voters: ["n1"] };

export class FakeReplica implements Replica {
  readonly id = "n1";
  readonly hasJoined = false;
  budget = memoryBudget();
  /** If set, all calls fail with it. */
  failure: Failure | null = null;
  /** If set, all answers wait for it. */
  gate: Promise<void> | null = null;
  readonly commands: Command[] = [];
  readonly deadlinesMs: number[] = [];
  linearizeCalls = 0;
  clusterStatusCalls = 0;
  members: ClusterStatus["members"] = [];
  /** If set, no token or rule can be added. */
  recordsFull = false;
  state = new KvState(nativeHash());
  readonly advances = new ChangeNotifier();
  leader: string | null = this.id;
  readonly term = 3;
  clusterTimeMs = 0;

  get reachesLeader(): boolean {
    return this.leader !== null;
  }

  /** Stores an item without a command. */
  store(key: string, value: Uint8Array, contentType = ""): number {
    this.change({ kind: "put", key: latin1(key), value, contentType });
    return this.state.applied;
  }

  /** Applies mutations like an entry of the log. */
  change(...mutations: Mutation[]): void {
    this.#apply({ checks: [], mutations });
  }

  async execute(borrowed: Command, deadlineMs: number): Promise<Result<Outcome, Failure>> {
    const command = structuredClone(borrowed); // The caller reuses its bytes after this turn.
    this.commands.push(command);
    this.deadlinesMs.push(deadlineMs);
    const outage = this.inability;
    if (this.gate !== null) await this.gate;
    const failure = this.failure ?? outage;
    if (failure !== null) return err(failure);
    return ok(this.#apply(command));
  }

  memberLevels: ReadonlyMap<string, number | null> = new Map([[this.id, 1]]);

  levels(): ReadonlyMap<string, number | null> {
    return this.memberLevels;
  }

  correctTime(): Promise<Result<number, string>> {
    return Promise.resolve(ok(0));
  }

  raiseLevel(level: number, deadlineMs: number): Promise<Result<Outcome, Failure>> {
    return this.execute(raiseLevelCommand(this.state.records("setting"), level), deadlineMs);
  }

  async linearize(deadlineMs: number): Promise<Result<void, Failure>> {
    this.linearizeCalls++;
    this.deadlinesMs.push(deadlineMs);
    const outage = this.inability;
    if (this.gate !== null) await this.gate;
    const failure = this.failure ?? outage;
    return failure === null ? ok() : err(failure);
  }

  get inability(): Failure | null {
    return this.departure === null ? this.outage : null;
  }

  outage: Failure | null = null;
  departure: Replica["departure"] = null;
  #outageChanges = 0;
  readonly outages = new ChangeNotifier();
  /** The answer of `drain`, after which this node is out of service unless it is an error. */
  drainAnswer: Result<readonly string[], string> = ok(["n2", "n3"]);

  drain(): Promise<Result<readonly string[], string>> {
    if (this.drainAnswer.ok) {
      const reason = "this node was drained";
      this.setOutage({ code: "stopping", effect: "none", reason, leader: null }, "drained");
    }
    return Promise.resolve(this.drainAnswer);
  }

  transferLeadership(to: string): Promise<boolean> {
    return Promise.resolve(to === this.id);
  }

  relay(): ReturnType<Replica["relay"]> {
    return Promise.resolve({ ok: false, error: "unreachable" });
  }

  endDrain(): Promise<void> {
    return Promise.resolve(this.setOutage(null));
  }

  setOutage(outage: Failure | null, departure: Replica["departure"] = null): void {
    this.departure = departure;
    this.outage = outage;
    this.outages.notify(++this.#outageChanges);
  }

  openBackups = 0;

  backup(): Result<Backup, Failure> {
    this.openBackups++;
    const snapshotData = this.state.freeze();
    const position = { index: snapshotData.applied, term: 3 };
    const membership = { voters: [{ id: this.id, directory: "" }], learners: [] };
    const head = { cluster: new Uint8Array(16), ref: { position, membership }, level: 1 };
    return ok({
      cluster: "keva",
      clusterId: "00".repeat(16),
      origin: "00".repeat(16),
      revision: snapshotData.applied,
      frames: snapshotFrames(nativeHash(), head, {
        blocks: imageBlocks(snapshotData.blocks(), this.state.values),
        digest: snapshotData.digest,
      }),
      pause: () => Promise.resolve(),
      close: () => {
        this.openBackups--;
        snapshotData.close();
      },
    });
  }

  /** The last argument of `authorise`. */
  authorised: ReadonlyMap<string, readonly Uint8Array[]> | undefined;
  linkPeers: ReturnType<Replica["linkKeys"]>["peers"] = [];

  authorise(authorised: ReadonlyMap<string, readonly Uint8Array[]>): void {
    this.authorised = authorised;
  }

  /** The members whose keys come from the member registry. */
  joined: readonly string[] = [];

  keepsTrusting(member: string): boolean {
    return this.joined.includes(member);
  }

  announceKey(): Promise<void> {
    return Promise.resolve();
  }

  origin = "0123456789abcdef";
  hasHung = false;
  readonly memberChanges = new ChangeNotifier();

  memberList(): MemberList {
    const members = this.metrics().members.listed;
    return { cluster: "keva", leader: this.id, members, invitations: [] };
  }

  readonly memberOperations: MemberOperations = {
    invite: (name) => this.#answer({ name, ...INVITED }),
    inviteSeveral: () => this.#answer({ name: "", ...INVITED }),
    withdraw: () => this.#answer(undefined),
    remove: (name) => this.#answer({ name, ...REMOVED }),
    replace: (name) => this.#answer({ name, ...INVITED, ...REMOVED }),
    inviteAnew: (name) => this.#answer({ name, ...INVITED }),
    move: () => this.#answer(undefined),
  };

  #answer<T>(value: T): Promise<Result<T, Failure>> {
    return Promise.resolve(this.failure === null ? ok(value) : err(this.failure));
  }

  renewals = 0;

  renewLinks(): void {
    this.renewals++;
  }

  linkKeys(): ReturnType<Replica["linkKeys"]> {
    return { authorised: this.authorised, peers: this.linkPeers, refused: [] };
  }

  status(): NodeStatus {
    return {
      id: this.id,
      version: "1.2.3",
      level: 2,
      levelMax: 3,
      role: "leader",
      term: 3,
      leader: this.id,
      lastIndex: 10,
      commit: 10,
      applied: 9,
      snapshotIndex: 0,
      firstIndex: 1,
      items: this.state.size,
      digest: "00",
      uptimeMs: 1000,
      diskFreeBytes: 1,
      diskFull: false,
      wallTimeMs: 1_700_000_000_000,
      linked: this.members.map(({ id }) => id).filter((id) => id !== this.id),
    };
  }

  checkedStatus(): Promise<NodeStatus> {
    return Promise.resolve(this.status());
  }

  metrics(): NodeMetrics {
    return fakeMetrics(this.status());
  }

  clusterStatus(): Promise<ClusterStatus> {
    this.clusterStatusCalls++;
    return Promise.resolve({ cluster: "keva", answeredBy: this.id, members: this.members });
  }

  appliedByMembers(): ReturnType<Replica["appliedByMembers"]> {
    return Promise.resolve(
      this.members.map(({ id, status }) => ({ id, applied: status?.applied })),
    );
  }

  #apply(command: Command): Outcome {
    const adds = "mutations" in command &&
      command.mutations.some(({ kind }) => kind === "setRecord");
    if (this.recordsFull && adds) return { kind: "recordsFull" };
    const outcome = applyTo(this.state, this.state.applied + 1, encodeCommand(command));
    this.advances.notify(this.state.applied);
    return outcome;
  }
}

function latin1(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0));
}
