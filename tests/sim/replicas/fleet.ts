/**
 * Identical replicas in the simulator: their processes, volumes and addresses, and the DNS name that
 * lists them. Each process runs the autopilot and the node that ship.
 */

import assert from "node:assert/strict";
import { Autopilot, statefulSetPodNames } from "../../../src/server/autopilot/mod.ts";
import { type Log, NetworkError, sleep } from "../../../src/base/mod.ts";
import { type Node, type Ports, startNode } from "../../../src/node/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { LARGE_MACHINE, SimHost } from "../../support/sim_host.ts";
import { SimNetwork } from "../../support/sim_network.ts";
import { type SimEndpoint, simEndpoint } from "../../support/sim_secure_network.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

export const DNS = "keva.test";

/** What an orchestrator keeps of a replica while its process does not run. */
export type Pod = {
  readonly name: string;
  address: string;
  /** The name of `address`, if the replica is started with that. */
  hostName?: string;
  disk: SimDisk;
  key: Uint8Array;
  secret: string;
  /** Whether it is started with too little room for any data. */
  isTooSmall?: boolean;
  /** Whether DNS has its address. */
  isListed: boolean;
  process?: { readonly host: SimHost; readonly autopilot: Autopilot; stop(): void } | undefined;
  /** Its node, while that is open to clients. */
  node?: Node | undefined;
  /** The last reason that it has logged for waiting. */
  waitsFor?: string | undefined;
};

export type FleetOptions = {
  readonly seed: number;
  readonly size: number;
  readonly onLog?: (line: string) => void;
};

export class Fleet {
  readonly clock = new VirtualClock();
  readonly random: SeededRandom;
  readonly network: SimNetwork;
  readonly pods: Pod[] = [];
  /** The addresses that DNS gives to `asker`. Default: all listed ones. */
  answer: (asker: Pod, listed: string[]) => string[] = (_, listed) => listed;
  dnsDelayMsMax = 5;
  /** Why processes have ended by themselves. */
  readonly failures: string[] = [];
  /** The origin of each cluster that was founded. */
  readonly founded = new Set<string>();
  readonly #options: FleetOptions;
  readonly #hash = nativeHash();
  #addresses = 0;

  constructor(options: FleetOptions) {
    this.#options = options;
    this.random = new SeededRandom(options.seed);
    this.network = new SimNetwork(this.clock, this.random.fork(), { delayMsMax: 10 });
  }

  add(number: number): Pod {
    const pod = {
      name: `keva-${number}`,
      address: this.newAddress(),
      ...this.#newVolume(),
      secret: "the shared secret",
      isListed: false,
    };
    this.pods.push(pod);
    return pod;
  }

  newAddress(): string {
    return `10.0.0.${++this.#addresses}`;
  }

  /** Does nothing if its process runs. */
  start(pod: Pod): void {
    if (pod.process !== undefined) return;
    const host = new SimHost({
      ...this,
      machine: LARGE_MACHINE,
      disk: pod.disk,
      network: this.network.on(pod.address),
    });
    const network = { ...host.network, resolve: (name: string) => this.#resolve(pod, host, name) };
    const { random } = this;
    const ports = { ...host, network, random, hash: this.#hash, log: this.#log(pod) };
    const publicKeyOf = (secret: Uint8Array) => this.#hash.sha256(secret);
    const autopilot = new Autopilot({
      ports,
      self: pod.name,
      clusterName: "sim",
      version: "test",
      directory: "data",
      location: { ...locationOf(pod), host: pod.hostName ?? pod.address },
      listen: pod.address,
      dns: { host: DNS, port: 3 },
      initialMembers: statefulSetPodNames(pod.name, this.#options.size) as string[],
      secret: pod.secret,
      keys: {
        own: pod.key,
        publicKeyOf,
        endpointOf: (secret) => this.#likeTls(pod, simEndpoint(network, publicKeyOf(secret))),
      },
    });
    const stopping = Promise.withResolvers<void>();
    pod.disk.makeDirectory("data");
    pod.process = { host, autopilot, stop: stopping.resolve };
    pod.isListed = true;
    pod.waitsFor = undefined;
    void autopilot.run({
      found: () => this.#found(pod, ports),
      serve: () => this.#serve(pod, { ports, autopilot, stopping: stopping.promise }),
    }).then((ended) => assert.ok(ended.ok, ended.ok ? "" : ended.error))
      .catch((error: Error) => this.failures.push(`${pod.name}: ${error.message}`))
      .finally(() => this.kill(pod));
  }

  /** SIGTERM. A replica without a running node ends at once. */
  stop(pod: Pod): void {
    if (pod.node === undefined) this.kill(pod);
    else pod.process?.stop();
  }

  kill(pod: Pod): void {
    if (pod.process === undefined) return;
    pod.process.host.end();
    this.network.kill(pod.address);
    pod.process = pod.node = undefined;
    pod.disk.afterKill();
  }

  /** A power failure, which loses what was not synced. */
  crash(pod: Pod): void {
    this.kill(pod);
    pod.disk = this.#slow(pod.disk.afterCrash("drop", this.random.below(2 ** 32)));
  }

  loseVolume(pod: Pod): void {
    this.kill(pod);
    Object.assign(pod, this.#newVolume());
  }

  /** The names of the voters, if all running replicas are open to clients and agree on them. */
  get voters(): string[] | null {
    const views = this.pods.filter(({ process }) => process !== undefined).map(({ node }) => {
      const members = node?.outage === null && node.leader !== null && node.memberList().members;
      return members && members.every(({ role }) => role === "voter")
        ? members.map(({ id }) => id).join()
        : null;
    });
    return new Set(views).size === 1 ? views[0]?.split(",") ?? null : null;
  }

  async #found(pod: Pod, ports: Ports): Promise<void> {
    const node = await this.#startNode(pod, { ports, isFounding: true, onHalt: assert.fail });
    while (node.registry === null) await sleep(ports.clock, 20);
    this.founded.add(node.registry.origin);
    await node.stop(0);
  }

  async #serve(
    pod: Pod,
    { ports, autopilot, stopping }: { ports: Ports; autopilot: Autopilot; stopping: Promise<void> },
  ): Promise<void> {
    const halted = Promise.withResolvers<string>();
    const node = await this.#startNode(pod, { ports, isFounding: false, onHalt: halted.resolve });
    autopilot.tend(pod.node = node);
    const reason = await Promise.race([halted.promise, stopping]);
    if (reason === undefined) await autopilot.leave();
    pod.node = undefined;
    if (reason !== undefined) throw new Error(reason);
    await node.stop(3_000);
  }

  async #startNode(
    pod: Pod,
    { ports, isFounding, onHalt }: { ports: Ports; isFounding: boolean; onHalt(why: string): void },
  ): Promise<Node> {
    const started = await startNode({
      ports,
      self: pod.name,
      version: "test",
      clusterName: "sim",
      members: [{ id: pod.name, location: locationOf(pod) }],
      mayFound: isFounding,
      needsTwoVoters: !isFounding && this.#options.size > 1,
      seeds: [{ host: DNS }],
      keys: {
        endpoint: simEndpoint(ports.network, pod.key),
        own: pod.key,
        privateKey: () => pod.key.toHex(),
        authorised: new Map(),
        publicKeyOf: (secret) => this.#hash.sha256(secret),
        endpointOf: (secret) => simEndpoint(ports.network, this.#hash.sha256(secret)),
      },
      directory: "data",
      timing: { electionTimeoutMs: 1_000, heartbeatIntervalMs: 100 },
      storage: {
        segmentBytes: 64 * 1024,
        snapshotBytes: 1024 * 1024,
        snapshotEntries: 100,
        quotaBytes: quotaOf(pod),
      },
      onHalt,
    });
    if (!started.ok) throw new Error(started.error.reason);
    return started.value;
  }

  /** With TLS, a caller sees that the key is another one before the other side hangs up. */
  #likeTls(caller: Pod, endpoint: SimEndpoint): SimEndpoint {
    const dial: SimEndpoint["dial"] = (address, ...rest) =>
      endpoint.dial(address, ...rest).catch((error: NetworkError) => {
        const called = this.pods.find((pod) => pod.address === address.host);
        const isOther = error.code === "reset" && called && called.secret !== caller.secret;
        throw isOther ? new NetworkError("denied", "it holds another key") : error;
      });
    return { ...endpoint, dial };
  }

  async #resolve(asker: Pod, { clock }: SimHost, name: string): Promise<string[]> {
    if (name !== DNS) return [name];
    const listed = this.pods.filter(({ isListed }) => isListed).map(({ address }) => address);
    const addresses = this.answer(asker, listed);
    await sleep(clock, this.random.below(this.dnsDelayMsMax));
    if (addresses.length === 0) throw new NetworkError("unreachable", `${name}: no such name`);
    return addresses;
  }

  #newVolume(): Pick<Pod, "disk" | "key"> {
    return { disk: this.#slow(new SimDisk()), key: this.random.bytes(32) };
  }

  /** Syncs take time, so that faults fall between the steps of a join. */
  #slow(disk: SimDisk): SimDisk {
    disk.schedule = (complete) => void this.clock.after(this.random.below(20), complete);
    return disk;
  }

  #log(pod: Pod): Log {
    const write: Log["info"] = (event, fields = {}) => {
      if (event === "this replica waits") pod.waitsFor = String(fields["reason"]);
      const who = `${pod.name}@${pod.address}`;
      this.#options.onLog?.(`${this.clock.now()} ${who} ${event} ${JSON.stringify(fields)}`);
    };
    const log: Log = { debug: () => {}, info: write, warn: write, error: write, with: () => log };
    return log;
  }
}

function locationOf({ address: host }: Pod) {
  return { host, peerPort: 1, userPort: 2 };
}

/** They differ, but so little that each replica may join a full cluster. */
function quotaOf({ name, isTooSmall }: Pod): number {
  return isTooSmall ? 1 : 300_000 + 1_000 * Number(name.at(-1));
}
