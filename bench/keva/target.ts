/** A cluster of the compiled binary on this machine with default settings, and its load generator. */

import { BINARY, Cluster } from "../../tests/e2e/support/cluster.ts";
import type { HttpClient } from "../../tests/e2e/support/http.ts";
import { KEYED, keysFor } from "../../tests/e2e/support/keys.ts";
import { addNode, member } from "../../tests/e2e/support/members.ts";
import { output, printed } from "../../tests/e2e/support/process.ts";
import { delayValueReads } from "../../tests/e2e/support/slow_reads.ts";
import { GUARDED, SECURED, tokenFor, writeCertificates, writePolicy } from "./guarded.ts";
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

export async function kevaKind(
  name: "keva" | "other" = "keva",
  binary = BINARY,
): Promise<TargetKind> {
  const { stdout } = await output(binary, { args: ["--version"] });
  return {
    name,
    version: new TextDecoder().decode(stdout).trim(),
    make: (directory, shape) => new KevaTarget({ name, binary, directory, ...shape }),
  };
}

/** All clients have the same address. */
const MANY_CLIENTS = "limits.connections_per_address_max = 1024\n";

type KevaOptions = Shape & {
  readonly name: "keva" | "other";
  readonly binary: string;
  /** The nodes store their data in it. */
  readonly directory: string;
};

class KevaTarget implements Target {
  readonly name: "keva" | "other";
  readonly directory: string;
  readonly #cluster: Cluster;
  /** Absent without TLS. It is filled at the first start. */
  readonly #caCerts?: string[];
  #lacksKeys: boolean;
  #lacksToken: boolean;
  #token: string | undefined;
  readonly #generator: LoadProcess;
  readonly greeting = new TextEncoder().encode("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");

  constructor(
    { name, binary, directory, settings = "", alone, isGrpc, hasSlowReads }: KevaOptions,
  ) {
    this.name = name;
    this.directory = directory;
    if (settings.includes(SECURED)) this.#caCerts = [];
    this.#cluster = new Cluster(directory, {
      binary,
      nodes: alone ? 1 : 3,
      settings: settings.includes("connections_") ? settings : `${MANY_CLIENTS}${settings}`,
      ...this.#caCerts && { tls: { caCerts: this.#caCerts } },
    });
    if (hasSlowReads) this.#cluster.nodes.forEach(delayValueReads);
    const script = isGrpc ? "../etcd/load.ts" : "./load.ts";
    this.#generator = new LoadProcess(new URL(script, import.meta.url).href);
    this.#lacksKeys = settings.includes(KEYED);
    this.#lacksToken = settings.includes(GUARDED);
  }

  get nodes(): readonly TargetNode[] {
    return this.#cluster.nodes.map(({ name, running }) => ({ name, pid: running.pid }));
  }

  get generatorPid(): number {
    return this.#generator.pid;
  }

  get ports(): readonly number[] {
    return this.#cluster.nodes.map(({ userPort }) => userPort);
  }

  get operator(): HttpClient {
    const { client, data } = this.#cluster.nodes[0]!;
    if (this.#caCerts) client.token = Deno.readTextFileSync(`${data}/operator.token`).trim();
    return client;
  }

  async start(): Promise<void> {
    if (this.#caCerts?.length === 0) this.#caCerts.push(await writeCertificates(this.#cluster));
    if (this.#lacksKeys) await keysFor(this.#cluster);
    this.#lacksKeys = false;
    if (this.#lacksToken) await writePolicy(this.#cluster);
    await this.#cluster.start(START_MS_MAX);
    if (this.#lacksToken) this.#token = await tokenFor(this.#cluster);
    this.#lacksToken = false;
  }

  load(job: LoadJob, onEdge: OnEdge): Promise<Load> {
    return this.#generator.run({ job, ports: this.ports, token: this.#token }, onEdge);
  }

  async leader(): Promise<string> {
    return (await this.#cluster.leader()).name;
  }

  metrics(): Promise<readonly Metrics[]> {
    return metricsOf(this.ports, this.#token);
  }

  kill(name: string): Promise<void> {
    return this.#cluster.node(name).kill();
  }

  readonly members: MemberCommands = {
    voters: async (at) => {
      const list = await this.#cluster.node(at).view();
      return list?.members.filter(({ isVoter }) => isVoter).length ?? NaN;
    },
    replace: async (name, at) => {
      const node = this.#cluster.node(name);
      await Deno.remove(node.data, { recursive: true });
      const invitation = await member(this.#cluster, this.#cluster.node(at), "replace", name);
      const start = () => node.join(invitation).line(/is a voter/).then(() => node.ready());
      return { commands: 1, start };
    },
    add: async (name, priority) => {
      await (priority === "idle" ? this.#addIdle(name) : addNode(this.#cluster, name));
    },
  };

  /** Until they are done, both commands get only the CPU time that the cluster does not need. */
  async #addIdle(name: string): Promise<void> {
    const chrt = (...args: string[]) => printed("chrt", { args });
    const { binary, nodes: [first] } = this.#cluster;
    const invitation = await chrt(
      "--idle",
      "0",
      binary,
      "member",
      "invite",
      name,
      "-e",
      first!.endpoint,
    );
    const node = this.#cluster.newcomer(name);
    node.launcher = ["chrt", "--idle", "0"];
    await node.join(invitation).line(/has all data/);
    await chrt("--all-tasks", "--other", "--pid", "0", String(node.running.pid));
  }

  backupCommands(): Promise<BackupCommands> {
    const { binary, configFile, nodes: [first] } = this.#cluster;
    const { name, userPort } = first!;
    return Promise.resolve({
      save: (file) => [binary, "backup", file, "--endpoints", `127.0.0.1:${userPort}`],
      restore: (
        file,
        directory,
      ) => [binary, "restore", file, "-c", configFile, "-i", name, "-w", directory],
    });
  }

  async stop(): Promise<void> {
    await Promise.all([this.#generator.stop(), this.#cluster.close()]);
  }
}
