/**
 * A cluster of real nodes on a virtual clock, a simulated network and simulated disks. Equal seeds
 * give equal runs.
 */

import {
  assert,
  type Hash,
  type Log,
  type Network,
  type NodeLocation,
  peerAddressOf,
  type Result,
  utf8,
} from "../../src/base/mod.ts";
import { LEVELS } from "../../src/model/mod.ts";
import {
  openStore,
  type Recipients,
  type ScheduledBackupSettings,
} from "../../src/storage/backup/mod.ts";
import type { Outcome } from "../../src/state/kv/mod.ts";
import { parseInvitation } from "../../src/consensus/members/mod.ts";
import type { Seed } from "../../src/node/core/options.ts";
import {
  type Failure,
  type MemberChangeOptions,
  type NodeMember,
  startNode,
} from "../../src/node/mod.ts";
import { planUpgradeRule } from "../../src/api/service/mod.ts";
import { Node } from "../../src/node/node.ts";
import type { Components } from "../../src/node/parts.ts";
import type { KeysByNode } from "../../src/consensus/peers/mod.ts";
import { nativeHash } from "../../src/server/platform/mod.ts";
import { joinCluster } from "../../src/server/setup/mod.ts";
import { SeededRandom } from "./seeded_random.ts";
import { type CrashMode, SimDisk } from "./sim_disk.ts";
import { type Machine, SimHost } from "./sim_host.ts";
import { SimNetwork } from "./sim_network.ts";
import { type SimEndpoint, simEndpoint } from "./sim_secure_network.ts";
import type { Conditions } from "./sim_socket.ts";
import { VirtualClock } from "./virtual_clock.ts";
import { itemIn, readDirectly } from "./state.ts";

/** A node whose parts a test may look into. */
export type SimNode = Node & { readonly parts: Components };

export type SimClusterOptions = {
  readonly nodes: number;
  readonly seed?: number;
  readonly machine?: Machine;
  readonly mayHaveBalancer?: boolean;
  readonly electionTimeoutMs?: number;
  readonly snapshotEntries?: number;
  readonly snapshotBytes?: number;
  readonly historyBytes?: number;
  readonly historyMs?: number;
  readonly cacheBytes?: number;
  /** Whether every read of a value file waits for `SimDisk.schedule`, or for `releaseReads`. */
  readonly neverBlocks?: boolean;
  readonly logMemoryBytes?: number;
  readonly segmentBytes?: number;
  readonly replaceAfterMs?: number;
  readonly leaderPriorities?: Readonly<Record<string, number>>;
  readonly isKeyed?: boolean;
  readonly bootstrap?: "all" | "majority";
  readonly conditions?: Partial<Conditions>;
  /** Scheduled backups, each node to the directory `backup` on its own disk, or to `store`. */
  readonly backup?: Omit<ScheduledBackupSettings, "store"> & Partial<ScheduledBackupSettings>;
  /** The disk with that directory for all nodes, which other clusters may use too. */
  readonly backupDisk?: SimDisk;
  /** The setting `backup.age_recipients` of all nodes. */
  readonly recipients?: readonly string[];
  /** The time of another cluster. */
  readonly clock?: VirtualClock;
  /** Called for every disk before a node starts on it. */
  readonly prepareDisk?: (disk: SimDisk, clock: VirtualClock) => void;
  /** Called when a node has stopped by itself. */
  readonly onHalt?: (id: string, reason: string) => void;
  /** Called when a node has started, and before it applies an entry. */
  readonly onStart?: () => void;
  /** Receives every log line of a node. */
  readonly onLog?: (id: string, line: string) => void;
  /** Receives all frames that a node sends. */
  readonly onSend?: (id: string, to: string, bytes: Uint8Array) => void;
};

/** The directory for backups on each disk. */
export const BACKUPS = "backup";

/** The directory of the value files on each disk. */
export const VALUES = "data/values";

export const ELECTION_TIMEOUT_MS = 1_000;

export class SimCluster {
  readonly clock: VirtualClock;
  readonly network: SimNetwork;
  /** The founders and the nodes that have joined, until they are scrapped. */
  ids: readonly string[];
  /** Of nodes that are not at their usual ports. The files of other nodes do not have them. */
  readonly locations = new Map<string, NodeLocation>();
  /** Of nodes with keys. */
  readonly keys = new Map<string, Uint8Array>();
  /** The keys in the files of a node, if they are not the first keys of the founders. */
  readonly keysInFiles = new Map<string, KeysByNode>();
  /** The nodes in the configuration of a node, if they are not the usual ones. */
  readonly listed = new Map<string, readonly string[]>();
  /** Machines that run under the name of another one. */
  readonly names = new Map<string, string>();
  seeds: readonly Seed[] = [];
  /** In the configuration of the founders. */
  mayFound = true;
  /** The log lines of each node. */
  readonly logged = new Map<string, string[]>();
  /** The highest level that a node supports, if it is not that of this version. */
  readonly levelMax = new Map<string, number>();
  /** `storage.quota_bytes` of a node. */
  readonly quotaBytes = new Map<string, number>();
  /** The reasons of nodes that stopped by themselves. */
  readonly halted = new Map<string, string>();
  /** Copies of a node's disk from before a test damaged its value files, so that `peek` works. */
  readonly soundCopies = new Map<string, SimDisk[]>();
  /** The public keys for the backups of a node, if they differ from those in the options. */
  readonly recipients = new Map<string, Recipients>();
  /** The nodes that will start with an empty directory of their own in place of `backupDisk`. */
  readonly unmounted = new Set<string>();
  /** By how much the wall clock of a machine will be ahead when its node starts. */
  readonly wallOffsetsMs = new Map<string, number>();
  /** Of the current or last process of each node. */
  readonly endpoints = new Map<string, SimEndpoint>();
  readonly #options: SimClusterOptions;
  readonly #founders: readonly string[];
  /** The names of founders whose machines were replaced, and of all later nodes. */
  readonly #newcomers = new Set<string>();
  readonly #random: SeededRandom;
  readonly #hash: Hash = nativeHash();
  readonly #disks = new Map<string, SimDisk>();
  readonly #hosts = new Map<string, SimHost>();
  readonly #nodes = new Map<string, SimNode>();

  constructor(options: SimClusterOptions) {
    this.#options = options;
    this.clock = options.clock ?? new VirtualClock();
    this.#random = new SeededRandom(options.seed ?? 1);
    this.network = new SimNetwork(this.clock, this.#random, options.conditions);
    this.ids = this.#founders = Array.from({ length: options.nodes }, (_, at) => `n${at + 1}`);
    for (const id of this.ids) this.#setDisk(id, new SimDisk());
    options.backupDisk?.makeDirectory(BACKUPS);
    void options.backupDisk?.syncDirectory(".");
  }

  /** Starts all nodes, and waits until they serve linearizable reads. */
  static async started(options: SimClusterOptions): Promise<SimCluster> {
    const cluster = new SimCluster(options);
    for (const id of cluster.ids) await cluster.start(id);
    await cluster.ready();
    await cluster.clock.until(() =>
      cluster.ids.every((id) => cluster.node(id).status().bookRevision !== undefined)
    );
    return cluster;
  }

  node(id: string): SimNode {
    const node = this.#nodes.get(id);
    assert(node !== undefined, `${id} runs`);
    return node;
  }

  disk(id: string): SimDisk {
    return this.#disks.get(id) as SimDisk;
  }

  /** The current or last process of node `id`. */
  host(id: string): SimHost {
    const host = this.#hosts.get(id);
    assert(host !== undefined, `${id} was started`);
    return host;
  }

  isRunning(id: string): boolean {
    return this.#nodes.has(id);
  }

  get running(): string[] {
    return [...this.#nodes.keys()];
  }

  /** Waits for a leader, and returns the one with the highest term. */
  async leader(): Promise<string> {
    await this.clock.until(() => this.#leader() !== undefined);
    return this.#leader() as string;
  }

  async follower(): Promise<string> {
    const leader = await this.leader();
    return this.running.find((id) => id !== leader) as string;
  }

  async start(id: string): Promise<Result<Node, { reason: string }>> {
    return await this.wait(this.launch(id));
  }

  /** Starts a node. Virtual time must advance until the promise settles. */
  async launch(id: string): Promise<Result<Node, { reason: string }>> {
    const host = this.#newHost(id);
    const { self, members, isOfJoinedNode } = this.configOf(id);
    const founders = isOfJoinedNode ? [] : members.map((member) => member.id);
    const { clock, disk, network, process } = host;
    const [random, hash, log] = [this.#random, this.#hash, this.#log(id)];
    const { backup } = this.#options;
    const backupDisk = this.unmounted.has(id) ? undefined : this.#options.backupDisk;
    if (backup !== undefined && backupDisk === undefined) disk.makeDirectory(BACKUPS);
    const store = openStore(
      { kind: "path", path: BACKUPS },
      {
        ports: { clock, disk: backupDisk === undefined ? disk : host.mount(backupDisk), hash },
        settings: {},
        outside: { web: () => Promise.reject(new Error("nothing is outside")), variables: {} },
      },
    );
    const recipients = this.recipients.has(id) ? this.recipients.get(id) : this.#options.recipients;
    const endpoint = simEndpoint(network, this.keyOf(id), clock);
    this.endpoints.set(id, endpoint);
    const node = await startNode({
      ports: { clock, disk, network, process, random, hash, log },
      self,
      version: "test",
      levelMax: this.levelMax.get(id) ?? LEVELS.max,
      planUpgrade: (state, level) =>
        planUpgradeRule(state, level, { hash, hasOtherPolicy: false, acceptsCertificates: false }),
      clusterName: "sim",
      members,
      mayFound: this.mayFound && !isOfJoinedNode,
      bootstrap: this.bootstrap,
      seeds: this.seeds,
      mayHaveBalancer: this.#options.mayHaveBalancer,
      leaderPriority: this.#options.leaderPriorities?.[id],
      replaceAfterMs: this.#options.replaceAfterMs,
      ...this.#options.isKeyed && {
        keys: {
          endpoint,
          own: this.keyOf(id),
          privateKey: () => this.keyOf(id).toHex(),
          authorised: this.keysInFiles.get(id) ??
            new Map(founders.map((one) => [one, [firstKey(one)]])),
          publicKeyOf: (secret) => hash.sha256(secret),
          endpointOf: (secret) => simEndpoint(network, hash.sha256(secret), clock),
        },
      },
      directory: "data",
      timing: {
        electionTimeoutMs: this.electionTimeoutMs,
        heartbeatIntervalMs: this.electionTimeoutMs / 10,
      },
      storage: {
        segmentBytes: this.#options.segmentBytes ?? 1024 * 1024,
        snapshotBytes: this.#options.snapshotBytes ?? 64 * 1024 * 1024,
        snapshotEntries: this.#options.snapshotEntries ?? 1_000_000,
        historyBytes: this.#options.historyBytes,
        historyMs: this.#options.historyMs,
        cacheBytes: this.#options.cacheBytes,
        neverBlocks: this.#options.neverBlocks,
        logMemoryBytes: this.#options.logMemoryBytes,
        quotaBytes: this.quotaBytes.get(id),
      },
      ...backup && { backup: { store, ...backup } },
      backupRecipients: recipients?.length === 0 ? undefined : recipients,
      onHalt: (reason) => {
        this.halted.set(id, reason);
        this.ended(id);
        this.#options.onHalt?.(id, reason);
      },
    });
    if (node.ok) {
      this.#nodes.set(id, Object.assign(node.value, { parts: Node.partsOf(node.value) }));
      const disks = () => [this.disk(id), ...this.soundCopies.get(id) ?? []];
      readDirectly(node.value.state.values, disks, VALUES);
      this.#options.onStart?.();
    } else host.end();
    return node;
  }

  /** What the `keva.toml` on the machine `id` says. */
  configOf(id: string): { self: string; members: NodeMember[]; isOfJoinedNode: boolean } {
    const self = this.names.get(id) ?? id;
    const isOfJoinedNode = this.#newcomers.has(self) && !this.listed.has(self);
    const listed = this.listed.get(self) ?? (isOfJoinedNode ? [self] : this.#founders);
    const members = listed.toSorted().map((name) => ({
      id: name,
      location: name === self ? this.locationOf(id) : usualLocation(name),
    }));
    return { self, members, isOfJoinedNode };
  }

  /**
   * Asks for a new node to be admitted, but does not start it. `id` names its machine. Virtual time
   * must advance until the promise settles.
   */
  async join(
    id: string,
    text: string,
    { isSpare = false, timeoutMs = 10_000, location = this.locationOf(id), name = id } = {},
  ): ReturnType<typeof joinCluster> {
    const [random, hash] = [this.#random, this.#hash];
    const invitation = parseInvitation(hash, text);
    assert(invitation.ok, "an invitation is valid");
    if (!this.#disks.has(id)) this.#setDisk(id, new SimDisk());
    this.#newcomers.add(id);
    if (!this.keys.has(id)) this.keys.set(id, random.bytes(32));
    const { clock, disk, network, process } = this.#newHost(id);
    const invited = simEndpoint(network, hash.sha256(invitation.value.secret), clock);
    const joined = await joinCluster({
      ports: { clock, disk, network, process, random, hash, log: this.#log(id) },
      invitation: { ...invitation.value, name: invitation.value.name || name },
      directory: "data",
      location,
      listen: peerAddressOf(this.locationOf(id)),
      seeds: this.seeds,
      version: "test",
      isSpare,
      timeoutMs,
      storage: { quotaBytes: this.quotaBytes.get(id) },
      ...this.#options.isKeyed && { keys: { own: this.keyOf(id), invited } },
    });
    this.ended(id);
    if (joined.ok && !this.ids.includes(id)) this.ids = [...this.ids, id];
    return joined;
  }

  /** The machine is gone, with its disk and its key. */
  scrap(id: string): void {
    this.ended(id);
    this.wipe(id);
    this.ids = this.ids.filter((other) => other !== id);
    for (const map of [this.keys, this.keysInFiles, this.levelMax, this.halted]) map.delete(id);
  }

  locationOf(id: string): NodeLocation {
    return this.locations.get(id) ?? usualLocation(id);
  }

  keyOf(id: string): Uint8Array {
    const name = this.names.get(id) ?? id;
    return this.keys.get(name) ?? firstKey(name);
  }

  #newHost(id: string): SimHost {
    const network = this.#tapped(id, this.network.on(id));
    const { machine } = this.#options;
    const host = new SimHost({ clock: this.clock, disk: this.disk(id), network, machine });
    host.wallOffsetMs = this.wallOffsetsMs.get(id) ?? 0;
    this.#hosts.set(id, host);
    return host;
  }

  /** Power failure: the process ends, and its disk loses data that was not synced. */
  crash(id: string, mode: CrashMode = "drop"): void {
    this.ended(id);
    this.#setDisk(id, this.disk(id).afterCrash(mode, this.#random.below(2 ** 32)));
  }

  /** kill -9: the process ends, and its disk keeps data that was not synced. */
  kill(id: string): void {
    this.ended(id);
    this.disk(id).afterKill();
  }

  /** Replaces the disk of a stopped node by an empty one. */
  wipe(id: string): void {
    assert(!this.isRunning(id), `${id} must be stopped first`);
    this.#setDisk(id, new SimDisk());
  }

  /** Gives a stopped machine, or a new one, a copy of `disk`. */
  copyTo(id: string, disk: SimDisk): void {
    assert(!this.isRunning(id), `${id} must be stopped first`);
    this.#setDisk(id, disk.afterCrash("drop"));
  }

  /** Invites a node at `via`, lets it join, and waits until it votes. */
  async grow(id: string, via: string, how: "invite" | "replace" = "invite"): Promise<void> {
    const invited = await this.wait(this.node(via).memberOperations[how](id, this.terms()));
    assert(invited.ok, invited.ok ? "" : invited.error.reason);
    const joined = await this.wait(this.join(id, invited.value.invitation.reveal()));
    assert(joined.ok && (await this.start(id)).ok, `${id} joins and starts`);
    await this.clock.until(() =>
      this.node(via).memberList().members.some((one) =>
        one.id === id && one.role === "voter" && one.version !== ""
      )
    );
    await this.converged();
  }

  async stop(id: string): Promise<void> {
    await this.wait(this.node(id).stop(3_000));
    this.ended(id);
  }

  /** Replaces the whole log of `id` by a snapshot, so that it has no second copy of any value. */
  async dropLog(id: string): Promise<void> {
    const { directory, snapshots, retention } = this.node(id).parts;
    const part = directory.wal.part();
    while (!part.isDeleted()) {
      // The log goes at once, as on a disk that is short of space.
      const needed = part.leave() ?? Infinity;
      await this.wait<unknown>(
        retention.newestIndex < needed ? snapshots.renew(needed) : directory.retire(Infinity),
      );
      await this.clock.advance(100);
    }
  }

  /** Records that the process of `id` has ended. */
  ended(id: string): void {
    this.#hosts.get(id)?.end();
    this.network.kill(id);
    this.#nodes.delete(id);
  }

  put(
    id: string,
    key: string,
    value: string,
    timeoutMs = 5_000,
  ): Promise<Result<Outcome, Failure>> {
    return this.wait(this.offer(id, key, value, timeoutMs));
  }

  /** Sends a put. Virtual time must advance until the promise settles. */
  offer(
    id: string,
    key: string,
    value: string,
    timeoutMs = 5_000,
  ): Promise<Result<Outcome, Failure>> {
    const mutation = { kind: "put", key: utf8(key), value: utf8(value), contentType: "" } as const;
    return this.node(id).execute(
      { checks: [], mutations: [mutation] },
      this.clock.now() + timeoutMs,
    );
  }

  /** The terms of a change of members whose caller knows all that has happened. */
  terms(timeoutMs = 20_000): MemberChangeOptions {
    return { deadlineAt: this.clock.now() + timeoutMs, asOf: Infinity, author: null };
  }

  /** A linearizable read. Returns the value, undefined if there is none, or the failure. */
  async get(id: string, key: string, timeoutMs = 5_000): Promise<string | undefined | Failure> {
    const node = this.node(id);
    const confirmed = await this.wait(node.linearize(this.clock.now() + timeoutMs));
    return confirmed.ok ? this.peek(id, key) : confirmed.error;
  }

  /** The value in the node's state, which may be stale. */
  peek(id: string, key: string): string | undefined {
    const item = itemIn(this.node(id).state, utf8(key));
    return item && new TextDecoder().decode(item.value);
  }

  /** Waits until all running nodes serve linearizable reads and a further node may fail. */
  async ready(): Promise<void> {
    for (const id of this.running) {
      const confirmed = await this.wait(this.node(id).linearize(this.clock.now() + 30_000));
      assert(confirmed.ok, `${id} serves reads`);
    }
    await this.clock.until(() =>
      this.running.every((id) => !this.node(id).consensus.isBootstrapping)
    );
  }

  /** Waits until all running nodes have applied the same entries. */
  async converged(): Promise<void> {
    await this.clock.until(() => {
      const states = this.running.map((id) => this.node(id).status());
      return new Set(states.map(({ applied }) => applied)).size === 1 &&
        states.every(({ applied, lastIndex }) => applied === lastIndex);
    });
  }

  digests(): string[] {
    return this.running.map((id) => this.node(id).status().digest);
  }

  /** Advances virtual time until `promise` settles. */
  async wait<T>(promise: Promise<T>, limitMs?: number): Promise<T> {
    let settled = false;
    void promise.finally(() => {
      settled = true;
    }).catch(() => {});
    await this.clock.until(() => settled, limitMs);
    return await promise;
  }

  get bootstrap(): "all" | "majority" {
    return this.#options.bootstrap ?? "all";
  }

  get electionTimeoutMs(): number {
    return this.#options.electionTimeoutMs ?? ELECTION_TIMEOUT_MS;
  }

  #tapped(id: string, network: Network): Network {
    const { onSend } = this.#options;
    if (onSend === undefined) return network;
    return {
      listen: (address, accept) => network.listen(address, accept),
      dial: async (address, timeoutMs) => {
        const connection = await network.dial(address, timeoutMs);
        const write = connection.write.bind(connection);
        let isKey = this.#options.isKeyed;
        connection.write = (bytes) => {
          if (!isKey) onSend(id, address.host, bytes);
          isKey = false;
          return write(bytes);
        };
        return connection;
      },
    };
  }

  #setDisk(id: string, disk: SimDisk): void {
    this.#options.prepareDisk?.(disk, this.clock);
    this.#disks.set(id, disk);
  }

  #leader(): string | undefined {
    const leading = this.running.map((id) => this.node(id).status())
      .filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term);
    return leading[0]?.id;
  }

  #log(id: string): Log {
    const lines = this.logged.get(id) ?? [];
    this.logged.set(id, lines);
    const write = (event: string, fields?: object) => {
      const line = `${event} ${JSON.stringify(fields ?? {})}`;
      if (this.#options.onLog) this.#options.onLog(id, line);
      else lines.push(line);
    };
    const log: Log = { debug: () => {}, info: write, warn: write, error: write, with: () => log };
    return log;
  }
}

function usualLocation(id: string): NodeLocation {
  return { host: id, peerPort: 1, userPort: 2 };
}

/** The key that a founder has until its disk is lost. */
export function firstKey(id: string): Uint8Array {
  return nativeHash().sha256(utf8(id));
}
