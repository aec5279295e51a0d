/** A cluster of the compiled binary on this machine with default settings, and its load generator. */

import { BINARY, Cluster, type Node } from "../../tests/e2e/support/cluster.ts";
import type { HttpClient } from "../../tests/e2e/support/http.ts";
import { keysFor } from "../../tests/e2e/support/keys.ts";
import { member } from "../../tests/e2e/support/members.ts";
import { output } from "../../tests/e2e/support/process.ts";
import { freePorts } from "../../tests/support/ports.ts";
import { GUARDED, SECURED, tokenFor, writeCertificates, writePolicy } from "./guarded.ts";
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
import type { Workload } from "../workload.ts";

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
  readonly binary: string;
  readonly #cluster: Cluster;
  /** Absent without TLS. It is filled at the first start. */
  readonly #caCerts?: string[];
  readonly #relays = new Map<Node, { readonly port: number; readonly relay: Relay }>();
  #lacksToken: boolean;
  #token: string | undefined;
  readonly #generators: Generators;

  constructor(
    { name, binary, directory, settings = "", alone, isGrpc, secure, roundTripMs }: KevaOptions,
  ) {
    this.name = name;
    this.directory = directory;
    this.binary = binary;
    if (secure) settings += GUARDED;
    if (settings.includes(SECURED)) this.#caCerts = [];
    this.#cluster = new Cluster(directory, {
      binary,
      nodes: alone ? 1 : 3,
      settings: settings.includes("connections_") ? settings : `${MANY_CLIENTS}${settings}`,
      ...this.#caCerts && { tls: { caCerts: this.#caCerts } },
      ...roundTripMs !== undefined && { dialed: (_, to) => this.#relayPort(to, roundTripMs) },
    });
    const script = isGrpc ? "../etcd/load.ts" : "./load.ts";
    this.#generators = new Generators(
      import.meta.resolve(script),
      import.meta.resolve("./library.ts"),
    );
    this.#lacksToken = secure === true;
  }

  get nodes(): readonly TargetNode[] {
    return this.#cluster.nodes.map(({ name, running }) => ({ name, pid: running.pid }));
  }

  generatorPid(workload: Workload): number {
    return this.#generators.of(workload).pid;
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
    if (this.#lacksToken) await Promise.all([keysFor(this.#cluster), writePolicy(this.#cluster)]);
    await this.#cluster.start(START_MS_MAX);
    if (this.#lacksToken) this.#token = await tokenFor(this.#cluster);
    this.#lacksToken = false;
  }

  load(job: LoadJob, onEdge: OnEdge): Promise<Load> {
    const tls = this.#caCerts && { ca: this.#caCerts[0], caFile: `${this.directory}/ca.pem` };
    return this.#generators.run({ job, ports: this.ports, token: this.#token, ...tls }, onEdge);
  }

  async leader(): Promise<string> {
    return (await this.#cluster.leader()).name;
  }

  metrics(): Promise<readonly Metrics[]> {
    return metricsOf(this.ports);
  }

  kill(name: string): Promise<void> {
    return this.#cluster.node(name).kill();
  }

  async replace(name: string, at: string): Promise<() => Promise<void>> {
    const node = this.#cluster.node(name);
    await Deno.remove(node.data, { recursive: true });
    const invitation = await member(this.#cluster, this.#cluster.node(at), "replace", name);
    return () => node.join(invitation).line(/is a voter/).then(() => node.ready());
  }

  async stop(): Promise<void> {
    await Promise.all([this.#generators.stop(), this.#cluster.close()]);
    const closed = [...this.#relays.values()].map(({ relay }) => relay.close());
    this.#relays.clear();
    await Promise.all(closed);
  }

  /** All other nodes reach `node` through one relay, which the first call starts. */
  #relayPort(node: Node, roundTripMs: number): number {
    const known = this.#relays.get(node);
    if (known) return known.port;
    const port = freePorts(1)[0]!;
    const relay = new Relay({ from: port, to: node.peerPort, roundTripMs });
    this.#relays.set(node, { port, relay });
    return port;
  }
}
