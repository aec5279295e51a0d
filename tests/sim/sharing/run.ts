/**
 * A cluster that several named callers share, under the faults of the seed. It is a cluster of its
 * own, because the other clients of the simulator rely on pools that nobody fills.
 */

import assert from "node:assert/strict";
import type { Clock } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import type { Node } from "../../../src/node/mod.ts";
import { type Access, Service } from "../../../src/api/service/mod.ts";
import { ADMIN, tenantAccess } from "../../api/service/kv/tenants.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { LARGE_MACHINE } from "../../support/sim_host.ts";
import { withLimits } from "../../support/with_limits.ts";
import { Asking, TIMEOUT_MS } from "../asking.ts";
import { Invariants } from "../checks/invariants.ts";
import { Nemesis, ordinarySyncs } from "../faults/nemesis.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";
import { Callers } from "./callers.ts";
import { Referee } from "./referee.ts";

const ELECTION_TIMEOUT_MS = 300;
/** How long the callers work before an upgrade, with faults at level 4, and after the faults. */
const OLD_LEVEL_MS = 3_000;
const FAULTS_MS = 10_000;
const HEALED_MS = 3_000;
const LIVENESS_MS = 60_000;

/** Throws if a check fails. Returns how often each has run. */
export async function runSharing(swarm: Swarm, trace: Trace): Promise<Referee["tally"]> {
  trace.add("sim", "several callers share a cluster");
  const access = await tenantAccess();
  const small = { leasesMax: swarm.sharedLeasesMax, requestsMax: swarm.sharedRequestsMax };
  let tally: Referee["tally"] | undefined;
  await withLimits(small, async () => {
    tally = await new SharedCluster(shortened(swarm), access, trace).run();
  });
  return tally as Referee["tally"];
}

/** A flipped bit would only take a node away, and wrong clocks on all nodes would end the leases. */
function shortened(swarm: Swarm): Swarm {
  return {
    ...swarm,
    nodes: Math.min(swarm.nodes, 3),
    electionTimeoutMs: ELECTION_TIMEOUT_MS,
    faultEveryMs: 4 * ELECTION_TIMEOUT_MS,
    faults: swarm.faults.filter((fault) => fault !== "bitFlip" && fault !== "wrongClocks"),
    snapshotEntries: Math.min(Math.max(swarm.snapshotEntries, 20), 100),
  };
}

class SharedCluster {
  readonly #swarm: Swarm;
  readonly #cluster: SimCluster;
  readonly #nemesis: Nemesis;
  readonly #asking: Asking;
  readonly #referee: Referee;
  readonly #callers: Callers;
  #broken: unknown = null;

  constructor(swarm: Swarm, access: Access, trace: Trace) {
    const random = new SeededRandom(swarm.seed).fork();
    const disks = random.fork();
    const onWrong = (error: unknown) => void (this.#broken ??= error);
    this.#swarm = swarm;
    const cluster = this.#cluster = new SimCluster({
      machine: LARGE_MACHINE,
      nodes: swarm.nodes,
      seed: random.below(2 ** 32),
      electionTimeoutMs: swarm.electionTimeoutMs,
      snapshotEntries: swarm.snapshotEntries,
      segmentBytes: swarm.segmentBytes,
      cacheBytes: swarm.cacheBytes,
      neverBlocks: swarm.neverBlocks,
      conditions: { delayMsMin: 0, delayMsMax: swarm.delayMsMax },
      prepareDisk: (disk, clock) => ordinarySyncs(clock, disk, disks, swarm),
      onLog: (id, line) => trace.add(id, line),
      onHalt: (id, reason) => this.#nemesis.halted(id, reason),
    });
    const asking = this.#asking = new Asking(
      cluster,
      (replica: Node, clock: Clock) =>
        new Service({ replica, clock, access, requestTimeoutMs: TIMEOUT_MS }),
    );
    const parts = { cluster, swarm, trace, onWrong };
    this.#nemesis = new Nemesis({
      ...parts,
      random: random.fork(),
      onEnded: (id) => asking.nodeEnded(id),
      onRemoved: (id) => onWrong(new Error(`${id} says that it was removed`)),
      lastDurable: () => 0,
    });
    const referee = this.#referee = new Referee(swarm.keyedCallers, onWrong);
    this.#callers = new Callers({ ...parts, random: random.fork(), asking, referee });
    const invariants = new Invariants(cluster);
    cluster.clock.onSettled = () => {
      try {
        for (const id of cluster.running) referee.check(id, cluster.node(id).state);
        invariants.check();
      } catch (error) {
        onWrong(error);
      }
    };
  }

  async run(): Promise<Referee["tally"]> {
    const [cluster, nemesis] = [this.#cluster, this.#nemesis];
    const sharedLevel = this.#swarm.level;
    for (const id of cluster.ids) {
      cluster.levelMax.set(id, sharedLevel);
      nemesis.restart(id);
    }
    await this.#until("a first level", () => this.#haveLevel(sharedLevel));
    this.#callers.start();
    nemesis.start();
    if (sharedLevel < LEVELS.max) {
      await this.#advance(OLD_LEVEL_MS);
      cluster.levelMax.clear();
      for (const id of cluster.ids) nemesis.replaceProcess(id);
    }
    await this.#advance(FAULTS_MS);
    nemesis.calm();
    await this.#until("the upgrade", () => this.#haveLevel(LEVELS.max));
    // The node that starts again must count from its snapshot what the others have kept up to date.
    nemesis.replaceProcess(cluster.ids[0] as string);
    await this.#advance(HEALED_MS);
    this.#callers.finish();
    await this.#until(
      "equal states",
      () =>
        this.#callers.running === 0 && this.#haveLevel(LEVELS.max) &&
        new Set(cluster.digests()).size === 1,
    );
    return this.#referee.tally;
  }

  #haveLevel(level: number): boolean {
    const cluster = this.#cluster;
    return cluster.ids.every((id) =>
      cluster.isRunning(id) && cluster.node(id).state.level >= level
    );
  }

  /** Once all nodes have the newer version, the administrator tries until the level is raised. */
  #upgrade(): void {
    const cluster = this.#cluster;
    const [id] = cluster.running;
    if (id === undefined || cluster.levelMax.size > 0) return;
    if (cluster.node(id).state.level === LEVELS.max) return;
    void this.#asking.ask(id, ({ admin }) => admin.finishUpgrade(ADMIN));
  }

  async #until(what: string, holds: () => boolean): Promise<void> {
    for (let waitedMs = 0; !holds(); waitedMs += 100) {
      assert.ok(waitedMs < LIVENESS_MS, `in a healed shared cluster never: ${what}`);
      await this.#advance(100);
    }
  }

  async #advance(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 100) {
      this.#upgrade();
      await this.#cluster.clock.advance(100);
      if (this.#broken !== null) throw this.#broken;
    }
  }
}
