/**
 * Three nodes of etcd at the addresses of Keva's, for comparison. They have TLS but no users, because
 * etcd cannot ask only some clients for a certificate. That spares its clients their logins.
 */

import { etcdProgram } from "../../support/needs.ts";
import { until } from "../../support/wait.ts";
import { addressOf, type Machine } from "../support/machines.ts";
import type { RunningProcess } from "../support/process.ts";
import { BALANCER, DATA, ENDPOINTS, NICE_OF_NODES, NODES, SHARED, type Site } from "./site.ts";
import type { Account, Store } from "./store.ts";

const peerUrl = (name: string) => `http://${addressOf(name)}:3811`;

export class EtcdStore implements Store {
  readonly name = "etcd";
  readonly site: Site;
  readonly #processes = new Map<Machine, RunningProcess>();
  #state: "new" | "existing" = "new";

  constructor(site: Site) {
    this.site = site;
  }

  async setUp(): Promise<void> {
    await this.site.install(etcdProgram(), "etcd");
    await this.site.selfSign("etcd", [...NODES, BALANCER]);
    for (const node of this.site.nodes) await this.start(node);
    await this.healthy();
    this.#state = "existing";
  }

  async admit({ folder }: Account): Promise<void> {
    await this.site.laptop.run(`(cd ${SHARED}/${folder}; touch token user password
      cp ../etcd.pem ca.pem; cat ../etcd.pem ../etcd.key > client.pem)`);
  }

  async healthy(): Promise<void> {
    await this.#etcdctl("endpoint health");
  }

  start(node: Machine): Promise<void> {
    const { name } = node;
    const flags = [
      `--name ${name} --data-dir ${DATA}/etcd --log-level warn`,
      `--listen-client-urls https://0.0.0.0:3801 --advertise-client-urls https://${name}:3801`,
      `--cert-file ${SHARED}/etcd.pem --key-file ${SHARED}/etcd.key`,
      `--listen-peer-urls ${peerUrl(name)} --initial-advertise-peer-urls ${peerUrl(name)}`,
      `--initial-cluster ${NODES.map((one) => `${one}=${peerUrl(one)}`)}`,
      `--initial-cluster-state ${this.#state} --experimental-watch-progress-notify-interval 5s`,
    ];
    const log = (line: string) => this.site.log(name, line);
    const nice = `echo ${NICE_OF_NODES} > /proc/self/autogroup; nice -n ${NICE_OF_NODES}`;
    this.#processes.set(node, node.start(`${nice} etcd ${flags.join(" ")}`, log));
    return Promise.resolve();
  }

  stop(node: Machine): Promise<void> {
    return this.#end(node, "SIGTERM");
  }

  kill(node: Machine): Promise<void> {
    return this.#end(node, "SIGKILL");
  }

  async setFrozen(node: Machine, isFrozen: boolean): Promise<void> {
    await node.run(`kill -${isFrozen ? "STOP" : "CONT"} $(pgrep --exact etcd)`);
  }

  /** etcd has no drain, so its operator stops the node for the time of the maintenance. */
  setDrained(node: Machine, isDrained: boolean): Promise<void> {
    return isDrained ? this.stop(node) : this.start(node);
  }

  async replace(node: Machine): Promise<void> {
    const members = await this.#etcdctl("member list");
    await this.stop(node);
    await this.#etcdctl(
      `member remove ${RegExp(`^\\w+(?=, started, ${node.name})`, "m").exec(members)}`,
    );
    await this.site.newVolume(node);
    await this.#etcdctl(`member add ${node.name} --peer-urls ${peerUrl(node.name)}`);
    await this.start(node);
  }

  async #end(node: Machine, signal: Deno.Signal): Promise<void> {
    this.#processes.get(node)?.signalGroup(signal);
    await this.#processes.get(node)?.end();
  }

  /** Repeats the command, because etcd refuses changes of members for a while after the last one. */
  #etcdctl(command: string): Promise<string> {
    return until(`etcdctl ${command}`, async () => {
      const flags = `--endpoints ${ENDPOINTS} --cacert ${SHARED}/etcd.pem`;
      const { code, text } = await this.site.laptop.try(`etcdctl ${command} ${flags}`);
      return code === 0 && text;
    });
  }
}
