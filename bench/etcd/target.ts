/**
 * A cluster of etcd on this machine, with its load generator. All settings have their defaults,
 * including those for durability, except for the maximum size of the store, because the benchmark
 * writes more than the default of 2 GiB.
 */

import { freePorts } from "../../tests/support/ports.ts";
import { output, RunningProcess } from "../../tests/e2e/support/process.ts";
import { until } from "../../tests/support/wait.ts";
import { LoadProcess } from "../load/process.ts";
import { metricsOf } from "../metrics.ts";
import {
  type BackupCommands,
  type Load,
  type LoadJob,
  type MemberCommands,
  type Metrics,
  type OnEdge,
  type Shape,
  START_MS_MAX,
  type Target,
  type TargetKind,
  type TargetNode,
} from "../target.ts";
import { BATCH_KEYS } from "../workload.ts";
import { opening } from "./frames.ts";
import { findEtcd, findEtcdctl } from "./install.ts";

/** The quota counts the file, which also has old revisions and partly filled pages. */
const QUOTA_BYTES = 64 * 2 ** 30;
/** The default. */
const SNAPSHOT_COUNT = 100_000;

type Member = { readonly name: string; readonly clientUrl: string; readonly peerUrl: string };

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
  readonly greeting = opening();
  readonly #binary: string;
  readonly #shape: Shape;
  readonly #members: readonly Member[];
  readonly #generator = new LoadProcess(new URL("./load.ts", import.meta.url).href);
  readonly #processes = new Map<string, RunningProcess>();

  /** The nodes store their data in `directory`. */
  constructor(binary: string, directory: string, shape: Shape = {}) {
    const names = shape.alone ? ["n1"] : ["n1", "n2", "n3"];
    this.#shape = shape;
    this.#binary = binary;
    this.directory = directory;
    const ports = freePorts(2 * names.length);
    this.#members = names.map((name, i) => ({
      name,
      clientUrl: `http://127.0.0.1:${ports[2 * i]}`,
      peerUrl: `http://127.0.0.1:${ports[2 * i + 1]}`,
    }));
  }

  get nodes(): readonly TargetNode[] {
    return this.#members.map(({ name }) => {
      const process = this.#processes.get(name);
      if (process === undefined) throw new Error(`etcd ${name} was not started`);
      return { name, pid: process.pid };
    });
  }

  get generatorPid(): number {
    return this.#generator.pid;
  }

  get ports(): readonly number[] {
    return this.#members.map(({ clientUrl }) => Number(new URL(clientUrl).port));
  }

  async start(): Promise<void> {
    for (const member of this.#members) {
      if (this.#processes.get(member.name)?.isRunning !== true) this.#start(member);
    }
    await Promise.all(this.#members.map((member) => this.#ready(member)));
  }

  load(job: LoadJob, onEdge: OnEdge): Promise<Load> {
    return this.#generator.run({ job, ports: this.ports }, onEdge);
  }

  async leader(): Promise<string> {
    return await until("the leader of etcd", async () => {
      for (const { name, clientUrl } of this.#members) {
        const status = await ask(`${clientUrl}/v3/maintenance/status`, {
          method: "POST",
          body: "{}",
        });
        if (status?.leader === status?.header?.member_id) return name;
      }
      return undefined;
    });
  }

  metrics(): Promise<readonly Metrics[]> {
    return metricsOf(this.ports);
  }

  async kill(name: string): Promise<void> {
    await this.#processes.get(name)?.kill();
  }

  readonly members: MemberCommands = {
    voters: async (at) => {
      const url = `${this.#member(at).clientUrl}/v3/cluster/member/list`;
      return (await ask(url, { method: "POST", body: "{}" }))?.members?.length ?? NaN;
    },
    replace: async (name, at) => {
      const member = this.#member(name);
      await Deno.remove(`${this.directory}/etcd-${name}`, { recursive: true });
      let commands = 0;
      const run = async (...words: string[]) => {
        commands++;
        const args = [`--endpoints=${this.#member(at).clientUrl}`, "member", ...words];
        const { code, stdout, stderr } = await output(await findEtcdctl(), { args });
        if (code !== 0) throw new Error(`etcdctl ${args.join(" ")}: ${stderr}`);
        return new TextDecoder().decode(stdout);
      };
      // Members are removed by their ids, not by their names.
      const [, id = ""] = new RegExp(`^(\\w+), \\w+, ${name},`, "m").exec(await run("list")) ?? [];
      await run("remove", id);
      await run("add", name, `--peer-urls=${member.peerUrl}`);
      const start = () => {
        this.#start(member, "existing");
        return this.#ready(member);
      };
      return { commands, start };
    },
  };

  #member(name: string): Member {
    return this.#members.find((member) => member.name === name)!;
  }

  async backupCommands(): Promise<BackupCommands> {
    const etcdctl = await findEtcdctl();
    const { name, clientUrl, peerUrl } = this.#members[0]!;
    const place = [
      `--name=${name}`,
      `--initial-cluster=${this.#initialCluster}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ];
    return {
      save: (file) => [etcdctl, `--endpoints=${clientUrl}`, "snapshot", "save", file],
      restore: (
        file,
        directory,
      ) => [etcdctl, "snapshot", "restore", file, `--data-dir=${directory}`, ...place],
    };
  }

  async stop(): Promise<void> {
    const processes = [...this.#processes.values()];
    await Promise.all([this.#generator.stop(), ...processes.map((process) => process.kill())]);
  }

  get #initialCluster(): string {
    return this.#members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  }

  #start({ name, clientUrl, peerUrl }: Member, clusterState = "new"): void {
    const settings = {
      "name": name,
      "data-dir": `${this.directory}/etcd-${name}`,
      "listen-client-urls": clientUrl,
      "advertise-client-urls": clientUrl,
      "listen-peer-urls": peerUrl,
      "initial-advertise-peer-urls": peerUrl,
      "initial-cluster": this.#initialCluster,
      "initial-cluster-state": clusterState,
      "quota-backend-bytes": QUOTA_BYTES,
      ...this.#shape.compacts && { "auto-compaction-retention": "1m" },
      ...this.#shape.batched && { "snapshot-count": SNAPSHOT_COUNT / BATCH_KEYS },
    };
    const args = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
    this.#processes.set(name, new RunningProcess(this.#binary, { args }));
  }

  /** Waits until this node serves linearizable reads. */
  async #ready({ name, clientUrl }: Member): Promise<void> {
    await until(`etcd ${name} ready`, async () => {
      const process = this.#processes.get(name) as RunningProcess;
      if (!process.isRunning) throw new Error(`etcd ${name} ended:\n${process.text}`);
      return (await ask(`${clientUrl}/health`))?.health === "true";
    }, START_MS_MAX);
  }
}

/** The fields that are used of answers in JSON. */
type Answer = {
  readonly members?: readonly unknown[];
  readonly health?: string;
  readonly leader?: string;
  readonly header?: { readonly member_id?: string };
};

/** Undefined if the node does not answer. */
async function ask(url: string, options: RequestInit = {}): Promise<Answer | undefined> {
  try {
    const response = await fetch(url, { ...options, signal: AbortSignal.timeout(2_000) });
    return await response.json();
  } catch {
    return undefined;
  }
}
