/**
 * A cluster of etcd on this machine, with its load generator. All settings have their defaults,
 * including those for durability, except for the two constants below and what a `Shape` asks for.
 */

import { freePorts } from "../../tests/support/ports.ts";
import { printed, RunningProcess } from "../../tests/e2e/support/process.ts";
import { until } from "../../tests/support/wait.ts";
import { Generators } from "../load/process.ts";
import { metricsOf } from "../metrics.ts";
import { Relay } from "../relay.ts";
import {
  type Load,
  type LoadJob,
  type Metrics,
  type OnEdge,
  type Shape,
  START_MS_MAX,
  type Target,
  type TargetKind,
  type TargetNode,
} from "../target.ts";
import { BATCH_KEYS, type Workload } from "../workload.ts";
import { enableAuth, tlsSettings, writeCertificates } from "./guarded.ts";
import { findEtcd, findEtcdctl } from "./install.ts";

/** The benchmark writes more than the default of 2 GiB, which also counts old revisions. */
const QUOTA_BYTES = 64 * 2 ** 30;
/**
 * This is the default since etcd 3.6. Debian's 3.5 keeps ten times as many entries in memory and
 * reads them at a start, which would flatter Keva.
 */
const SNAPSHOT_COUNT = 10_000;

type Member = {
  readonly name: string;
  readonly clientUrl: string;
  /** The benchmark itself asks here, always without TLS. */
  readonly httpUrl: string;
  readonly peerUrl: string;
  /** It differs from `peerUrl` behind a relay. */
  readonly listenPeerUrl: string;
};

/** Rejects with the reason if etcd can neither be found nor downloaded. */
export async function etcdKind(): Promise<TargetKind> {
  const { path, version } = await findEtcd();
  return {
    name: "etcd",
    version,
    make: (directory, shape) => new EtcdTarget(path, directory, shape),
  };
}

class EtcdTarget implements Target {
  readonly name = "etcd";
  readonly directory: string;
  readonly #binary: string;
  readonly #shape: Shape;
  readonly #members: readonly Member[];
  readonly #generators = new Generators(
    import.meta.resolve("./load.ts"),
    import.meta.resolve("./library.ts"),
  );
  readonly #processes = new Map<string, RunningProcess>();
  readonly #relays: Relay[] = [];
  #ca: string | undefined;
  #token: string | undefined;

  /** The nodes store their data in `directory`. */
  constructor(binary: string, directory: string, shape: Shape = {}) {
    const names = shape.alone ? ["n1"] : ["n1", "n2", "n3"];
    this.#shape = shape;
    this.#binary = binary;
    this.directory = directory;
    const { secure, roundTripMs } = shape;
    const url = (port: number) => `${secure ? "https" : "http"}://127.0.0.1:${port}`;
    this.#members = names.map((name) => {
      const [client, http, from, to] = freePorts(4) as [number, number, number, number];
      if (roundTripMs !== undefined) this.#relays.push(new Relay({ from, to, roundTripMs }));
      return {
        name,
        clientUrl: url(client),
        httpUrl: `http://127.0.0.1:${secure ? http : client}`,
        peerUrl: url(from),
        listenPeerUrl: url(roundTripMs === undefined ? from : to),
      };
    });
  }

  get nodes(): readonly TargetNode[] {
    return this.#members.map(({ name }) => {
      const process = this.#processes.get(name);
      if (process === undefined) throw new Error(`etcd ${name} was not started`);
      return { name, pid: process.pid };
    });
  }

  generatorPid(workload: Workload): number {
    return this.#generators.of(workload).pid;
  }

  get ports(): readonly number[] {
    return this.#members.map(({ clientUrl }) => Number(new URL(clientUrl).port));
  }

  async start(): Promise<void> {
    if (this.#shape.secure) this.#ca ??= await writeCertificates(this.directory);
    for (const member of this.#members) {
      if (this.#processes.get(member.name)?.isRunning !== true) this.#start(member);
    }
    await Promise.all(this.#members.map((member) => this.#ready(member)));
    if (this.#shape.secure) this.#token ??= await enableAuth(this.#members[0]!.httpUrl);
  }

  load(job: LoadJob, onEdge: OnEdge): Promise<Load> {
    return this.#generators.run(
      { job, ports: this.ports, token: this.#token, ca: this.#ca },
      onEdge,
    );
  }

  async leader(): Promise<string> {
    return await until("the leader of etcd", async () => {
      const at = (await this.metrics()).findIndex((one) => one.get("etcd_server_is_leader") === 1);
      return this.#members[at]?.name;
    });
  }

  metrics(): Promise<readonly Metrics[]> {
    return metricsOf(this.#members.map(({ httpUrl }) => Number(new URL(httpUrl).port)));
  }

  async kill(name: string): Promise<void> {
    await this.#processes.get(name)?.kill();
  }

  async replace(name: string, at: string): Promise<() => Promise<void>> {
    const member = this.#member(name);
    await Deno.remove(`${this.directory}/etcd-${name}`, { recursive: true });
    const etcdctl = await findEtcdctl();
    const run = (...words: string[]) =>
      printed(etcdctl, { args: [`--endpoints=${this.#member(at).clientUrl}`, "member", ...words] });
    // Members are removed by their ids, not by their names.
    const [, id = ""] = new RegExp(`^(\\w+), \\w+, ${name},`, "m").exec(await run("list")) ?? [];
    await run("remove", id);
    await run("add", name, `--peer-urls=${member.peerUrl}`);
    return () => {
      this.#start(member, "existing");
      return this.#ready(member);
    };
  }

  #member(name: string): Member {
    return this.#members.find((member) => member.name === name)!;
  }

  async stop(): Promise<void> {
    const processes = [...this.#processes.values()];
    await Promise.all([this.#generators.stop(), ...processes.map((process) => process.kill())]);
    await Promise.all(this.#relays.splice(0).map((relay) => relay.close()));
  }

  get #initialCluster(): string {
    return this.#members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  }

  #start({ name, clientUrl, httpUrl, peerUrl, listenPeerUrl }: Member, clusterState = "new"): void {
    const settings = {
      "name": name,
      "data-dir": `${this.directory}/etcd-${name}`,
      "listen-client-urls": clientUrl,
      "advertise-client-urls": clientUrl,
      "listen-peer-urls": listenPeerUrl,
      "initial-advertise-peer-urls": peerUrl,
      "initial-cluster": this.#initialCluster,
      "initial-cluster-state": clusterState,
      "quota-backend-bytes": QUOTA_BYTES,
      ...this.#shape.compacts && { "auto-compaction-retention": "1m" },
      "snapshot-count": SNAPSHOT_COUNT / (this.#shape.batched ? BATCH_KEYS : 1),
      // If HTTP shared the port with TLS, gRPC would take a slower way through Go's HTTP server.
      ...this.#shape.secure &&
        { ...tlsSettings(this.directory), "listen-client-http-urls": httpUrl },
    };
    const args = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
    this.#processes.set(name, new RunningProcess(this.#binary, { args }));
  }

  /** Waits until this node serves linearizable reads. */
  async #ready({ name, httpUrl }: Member): Promise<void> {
    await until(`etcd ${name} ready`, async () => {
      const process = this.#processes.get(name) as RunningProcess;
      if (!process.isRunning) throw new Error(`etcd ${name} ended:\n${process.text}`);
      return await fetch(`${httpUrl}/health`, { signal: AbortSignal.timeout(2_000) })
        .then((response) => response.json()).then(({ health }) => health === "true", () => false);
    }, START_MS_MAX);
  }
}
