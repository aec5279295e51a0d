/**
 * Injects faults at random times and for random durations, and ends each of them. At the end of the
 * safety phase, `calm` ends all that are left, so that the cluster must recover.
 */

import type { Clock } from "../../../src/base/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import type { CrashMode, SimDisk } from "../../support/sim_disk.ts";
import { type FaultKind, LINK_FAULTS, type Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";

const PROCESS_FAULTS: ReadonlySet<FaultKind> = new Set([
  "crash",
  "kill",
  "stop",
  "pause",
  "clockJump",
  "wrongClock",
]);

const ENDING_FAULTS: ReadonlySet<FaultKind> = new Set([
  "crash",
  "kill",
  "stop",
  "wrongClock",
  "failedSync",
  "fullDisk",
]);

export type NemesisOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly trace: Trace;
  /** The process of a node has ended. */
  readonly onEnded: (id: string) => void;
  /** A node says that it was removed from the cluster. */
  readonly onRemoved: (id: string) => void;
  /** Whether a fault that was injected elsewhere is the reason why a node has stopped. */
  readonly isExpected?: (id: string, reason: string) => boolean;
  /** The last index in the log on the disk of a node. */
  readonly lastDurable: (id: string) => number;
  /** There was an error that no injected fault explains. */
  readonly onWrong: (error: Error) => void;
};

const REMOVED = /^\S+ was removed from /;
/** The log lines that begin work of several steps, which a random crash would seldom interrupt. */
const RARE_WORK =
  /^(snapshot received|erasing the|the data of this node|data replaced|outdated values|disk has space|cluster time set|member promoted)/;
const WALL_JUMP_MS = 3_600_000;
const DAY_MS = 86_400_000;

export class Nemesis {
  readonly #options: NemesisOptions;
  readonly #starting = new Set<string>();
  readonly #stopping = new Set<string>();
  /** Nodes whose data was damaged, and the last index of their logs before. */
  readonly damaged = new Map<string, number>();
  /** Damaged nodes that refuse to start, and why. They stay down. */
  readonly lost = new Map<string, string>();
  /** Nodes that must keep running, because only their memory has what their damaged files lack. */
  readonly spared = new Set<string>();
  #active = true;
  /** The number of faults with an effect. Killing a stopped process has none, for example. */
  injected = 0;

  constructor(options: NemesisOptions) {
    this.#options = options;
  }

  /** Injects faults until `calm` is called. */
  start(): void {
    if (this.#options.swarm.faults.length > 0) this.#later();
  }

  /** Ends all faults, and starts all nodes that can run. */
  calm(): void {
    this.#active = false;
    const { cluster } = this.#options;
    cluster.network.heal();
    this.#setClocksRight();
    for (const id of cluster.ids) {
      this.#calmNode(id);
      this.restart(id);
    }
  }

  logged(id: string, line: string): void {
    const { cluster, random, swarm, trace } = this.#options;
    if (!swarm.ambushes || !RARE_WORK.test(line) || random.chance(2, 3)) return;
    cluster.clock.after(random.below(5 * swarm.syncMsMax + 1), () => {
      if (!this.#active || !cluster.isRunning(id)) return;
      trace.add("fault", `crash ${id} in the middle of rare work`);
      this.reboot(id);
    });
  }

  /** Fills the disks of `ids` completely, until `calm` is called. */
  fill(ids: readonly string[]): void {
    const { cluster, trace } = this.#options;
    trace.add("fault", `the disks of [${ids}] are full`);
    if (ids.length > 0) this.injected++;
    for (const id of ids) cluster.disk(id).faults.capacityBytes = cluster.disk(id).usedBytes;
  }

  /** All running nodes lose power, and start again with full disks. */
  blackoutOnFullDisks(): void {
    const ids = this.#options.cluster.running;
    for (const id of ids) this.#end(id, "crash", "drop");
    this.fill(ids);
    for (const id of ids) this.restart(id);
  }

  /** Whether a running node is shutting down. */
  get isStopping(): boolean {
    return this.#stopping.size > 0;
  }

  /** Starts `id` if it does not run. Repeats this until it succeeds. */
  restart(id: string): void {
    const { cluster, trace } = this.#options;
    const idle = !cluster.isRunning(id) && !this.#starting.has(id) && !this.#stopping.has(id);
    if (!idle || this.lost.has(id) || !cluster.ids.includes(id)) return;
    this.#starting.add(id);
    trace.add(id, "starts");
    const launched = cluster.launch(id);
    const host = cluster.host(id);
    void launched.then((started) => {
      if (cluster.host(id) !== host) return; // It crashed during the start.
      this.#starting.delete(id);
      if (started.ok) return this.#expectWhole(id, started.value.consensus.last.index);
      const { reason } = started.error;
      trace.add(id, `does not start: ${reason}`);
      if (REMOVED.test(reason)) this.#options.onRemoved(id);
      else if (this.damaged.has(id)) this.lost.set(id, reason);
      else {
        // The level was raised before an older version was installed, so the operator returns.
        if (/^the data has format version/.test(reason) && cluster.levelMax.delete(id)) {
          return this.restart(id);
        }
        this.#expectInjected(id, reason);
        cluster.clock.after(1_000, () => this.restart(id));
      }
    });
  }

  /** Ends the process of `id`, and starts it with the binary that is installed now. */
  replaceProcess(id: string): void {
    if (this.#isFelt("kill", id)) this.injected++;
    this.#end(id, "kill");
    this.restart(id);
  }

  /** The power of `id` fails, and returns at once. */
  reboot(id: string): void {
    if (this.#isFelt("crash", id)) this.injected++;
    this.#end(id, "crash");
    this.restart(id);
  }

  /** The machine of `id` is gone for good. */
  scrap(id: string): void {
    for (const ids of [this.#starting, this.#stopping, this.damaged, this.lost]) ids.delete(id);
    this.#options.cluster.scrap(id);
    this.#options.onEnded(id);
  }

  /** A node has stopped because of an error. It is started again, as by a service manager. */
  halted(id: string, reason: string): void {
    if (REMOVED.test(reason)) return this.#options.onRemoved(id);
    if (!this.damaged.has(id)) this.#expectInjected(id, reason);
    this.#stopping.delete(id); // The process cannot report the end of its shutdown any more.
    this.#options.onEnded(id);
    this.#options.cluster.clock.after(500, () => this.restart(id));
  }

  /** A node that starts with damaged data must have all its entries. */
  #expectWhole(id: string, last: number): void {
    const before = this.damaged.get(id) ?? 0;
    if (before > 0) this.damaged.set(id, 0); // From now on, a leader may truncate the log.
    if (last >= before) return;
    this.#options.onWrong(new Error(`${id} starts with a log up to ${last}, it went to ${before}`));
  }

  /** A node may stop only because of a fault that was injected into its disk. */
  #expectInjected(id: string, reason: string): void {
    if (/injected|no space left/.test(reason) || this.#options.isExpected?.(id, reason)) return;
    this.#options.onWrong(new Error(`${id} gives up although nothing was done to it: ${reason}`));
  }

  #later(): void {
    const { cluster, random, swarm } = this.#options;
    cluster.clock.after(1 + random.below(2 * swarm.faultEveryMs), () => {
      if (!this.#active) return;
      this.#inject(swarm.faults[random.below(swarm.faults.length)] as FaultKind);
      this.#later();
    });
  }

  #inject(fault: FaultKind): void {
    const { cluster, random, swarm, trace } = this.#options;
    // Most mistakes show only when the leader changes.
    const leader = cluster.running.find((one) => cluster.node(one).leader === one);
    const id = leader !== undefined && random.chance(1, 3) ? leader : this.#anyNode();
    if (this.spared.has(id) && ENDING_FAULTS.has(fault)) return;
    if (this.#isFelt(fault, id)) this.injected++;
    const long = fault === "fullDisk" && random.chance(1, 2) ? 4 : 1;
    const spanMs = 1 + random.below(4 * long * swarm.electionTimeoutMs);
    const undoLater = (undo: () => void) => cluster.clock.after(spanMs, undo);
    trace.add("fault", `${fault} ${id} for ${spanMs} ms`);
    switch (fault) {
      case "crash":
      case "kill":
        this.#end(id, fault);
        return void undoLater(() => this.restart(id));
      case "blackout":
        for (const one of cluster.ids) {
          this.#end(one, "crash");
          cluster.clock.after(1 + random.below(spanMs), () => this.restart(one));
        }
        return;
      case "stop":
        this.stop(id);
        return void undoLater(() => this.restart(id));
      case "pause": {
        const host = cluster.isRunning(id) ? cluster.host(id) : null;
        host?.pause();
        return void undoLater(() => host?.resume());
      }
      case "clockJump":
        if (cluster.isRunning(id)) {
          cluster.host(id).wallOffsetMs += random.between(-WALL_JUMP_MS, WALL_JUMP_MS);
        }
        return;
      case "wrongClock":
      case "wrongClocks":
        // The other clocks must be a majority, or the cluster's time would follow the wrong one.
        if (
          fault === "wrongClock" &&
          (cluster.ids.length < 3 || swarm.memberChanges && swarm.etcdClients > 0)
        ) return;
        this.#startWithWrongClocks(fault === "wrongClock" ? [id] : cluster.ids);
        return void undoLater(() => this.#setClocksRight());
      case "bitFlip":
        // While members change, only their operator knows when the cluster can lose a node.
        return swarm.memberChanges ? undefined : this.flip(id);
      case "reset":
        return cluster.network.reset(id, this.#anyNode());
      case "silence":
        return cluster.network.silence(id, this.#anyNode());
      case "slowDisk":
      case "stalledDisk":
      case "fullDisk":
      case "failedSync":
        this.#troubleDisk(fault, id);
        return void undoLater(() => this.#calmDisk(id));
      default:
        this.#troubleNetwork(fault, id);
        return void undoLater(() => this.#calmNetwork());
    }
  }

  #startWithWrongClocks(ids: readonly string[]): void {
    const { cluster, random, trace } = this.#options;
    const days = random.between(2, 400) * (random.chance(3, 4) ? 1 : -1);
    this.#setClocksRight();
    trace.add("fault", `[${ids}] start with clocks that are off by ${days} days`);
    for (const id of ids) {
      cluster.wallOffsetsMs.set(id, days * DAY_MS);
      this.#end(id, "kill");
      this.restart(id);
    }
  }

  #setClocksRight(): void {
    const { cluster } = this.#options;
    for (const id of cluster.wallOffsetsMs.keys()) cluster.host(id).wallOffsetMs = 0;
    cluster.wallOffsetsMs.clear();
  }

  #isFelt(fault: FaultKind, id: string): boolean {
    const { cluster } = this.#options;
    if (PROCESS_FAULTS.has(fault)) return cluster.isRunning(id) || this.#starting.has(id);
    if (LINK_FAULTS.some((one) => one === fault)) return cluster.ids.length > 1;
    return fault !== "bitFlip"; // This fault counts itself.
  }

  /** Ends the process only (`kill`), or with a loss of unsynced data (`crash`). */
  #end(id: string, how: "crash" | "kill", mode?: CrashMode): void {
    const { cluster, random, onEnded } = this.#options;
    if (this.spared.has(id) || (!cluster.isRunning(id) && !this.#starting.has(id))) return;
    this.#starting.delete(id);
    this.#stopping.delete(id);
    if (how === "kill") cluster.kill(id);
    else cluster.crash(id, mode ?? (random.chance(1, 2) ? "drop" : "random"));
    onEnded(id);
  }

  /** Stops a node in an orderly way, and starts it again. */
  stop(id: string): void {
    const { cluster, trace, onEnded } = this.#options;
    if (!cluster.isRunning(id) || this.#stopping.has(id) || this.spared.has(id)) return;
    this.#stopping.add(id);
    const node = cluster.node(id);
    void node.stop(3_000, () => Promise.resolve()).then(() => {
      if (!cluster.isRunning(id) || cluster.node(id) !== node) return; // It crashed meanwhile.
      this.#stopping.delete(id);
      cluster.ended(id);
      onEnded(id);
      trace.add(id, "stopped");
      cluster.clock.after(100, () => this.restart(id));
    });
  }

  /** Damages stored data, but never on so many nodes that the cluster could not continue. */
  flip(id: string): void {
    const { cluster, random, trace } = this.#options;
    const bearable = Math.floor((cluster.ids.length - 1) / 2);
    if (this.damaged.size >= bearable || this.damaged.has(id) || !cluster.isRunning(id)) return;
    if (cluster.node(id).consensus.isBootstrapping) return; // During the founding, all nodes are needed.
    this.#end(id, "crash", "drop");
    const disk = cluster.disk(id);
    const paths = ["data/wal", "data/snapshots"].flatMap((folder) =>
      disk.list(folder).map((name) => `${folder}/${name}`)
    );
    const path = paths[random.below(paths.length)];
    const size = path === undefined ? 0 : disk.open(path, "read").size();
    if (path === undefined || size === 0) return this.restart(id);
    const offset = random.below(size);
    this.injected++;
    this.damaged.set(id, this.#options.lastDurable(id));
    disk.corrupt(path, offset, 1 << random.below(8));
    trace.add(id, `bit flipped in ${path} at ${offset}`);
    this.restart(id);
  }

  #troubleNetwork(fault: FaultKind, id: string): void {
    const { cluster, random } = this.#options;
    const { network, ids } = cluster;
    const others = ids.filter((other) => other !== id);
    switch (fault) {
      case "isolate":
        return network.partition([id], others);
      case "partition": {
        const half = ids.filter(() => random.chance(1, 2));
        return network.partition(half, ids.filter((other) => !half.includes(other)));
      }
      case "oneWay": {
        const direction = random.chance(1, 2);
        for (const other of others) {
          if (random.chance(1, 2)) network.route(...way(id, other, direction)).hold();
        }
        return;
      }
      case "bridge": {
        const left = others.filter((_, at) => at % 2 === 0);
        return network.partition(left, others.filter((other) => !left.includes(other)));
      }
      case "slowNetwork":
        for (const other of others) {
          network.route(id, other).set({ delayMsMax: 1_000 });
          network.route(other, id).set({ delayMsMax: 1_000 });
        }
        return;
      default:
        throw new Error(`${fault} is no network fault`);
    }
  }

  #calmNetwork(): void {
    const { cluster, swarm } = this.#options;
    cluster.network.heal();
    for (const route of cluster.network.routes) route.set({ delayMsMax: swarm.delayMsMax });
  }

  #troubleDisk(fault: FaultKind, id: string): void {
    const { cluster, random, swarm } = this.#options;
    const disk = cluster.disk(id);
    switch (fault) {
      case "stalledDisk":
        return disk.holdSyncs();
      case "fullDisk":
        disk.faults.capacityBytes = disk.usedBytes + random.below(4_096);
        return;
      case "failedSync":
        disk.faults.failSync = () => true;
        return;
      default:
        disk.schedule = (complete) =>
          void cluster.clock.after(random.below(swarm.electionTimeoutMs), complete);
    }
  }

  #calmDisk(id: string): void {
    const { cluster, swarm, random } = this.#options;
    const disk = cluster.disk(id);
    disk.faults.capacityBytes = capacityOf(swarm);
    disk.faults.failSync = undefined;
    ordinarySyncs(cluster.clock, disk, random, swarm);
    disk.releaseSyncs();
  }

  #calmNode(id: string): void {
    const { cluster } = this.#options;
    this.#calmDisk(id);
    this.#calmNetwork();
    if (cluster.isRunning(id)) cluster.host(id).resume();
  }

  #anyNode(): string {
    const { cluster, random } = this.#options;
    return cluster.ids[random.below(cluster.ids.length)] as string;
  }
}

/** What a disk holds while no other program fills it. */
export function capacityOf({ hasSmallDisks, diskBytes }: Swarm): number {
  return hasSmallDisks ? diskBytes : Infinity;
}

/** The duration of syncs, up to the limit of the swarm. */
export function ordinarySyncs(
  clock: Clock,
  disk: SimDisk,
  random: SeededRandom,
  swarm: Swarm,
): void {
  disk.schedule = swarm.syncMsMax === 0
    ? (complete) => complete()
    : (complete) => void clock.after(random.below(swarm.syncMsMax + 1), complete);
}

function way(one: string, other: string, there: boolean): [from: string, to: string] {
  return there ? [one, other] : [other, one];
}
