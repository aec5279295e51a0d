/** Carries out subcommands such as `keva dev kill` inside the running `keva dev`. */

import { CommandError, hostAndPort, listText, locationText, sleep } from "../../../../base/mod.ts";
import { KevaClient } from "../../../../client/mod.ts";
import { usesNodeKeys } from "../../../../server/config/mod.ts";
import { readTextFile, writeTextFile } from "../../../../server/host/mod.ts";
import type { Context } from "../../context.ts";
import { memberRemovalText } from "../member.ts";
import { faultToleranceText, roleText } from "../../../../model/diagnosis/mod.ts";
import {
  allocateDevNode,
  type DevCluster,
  type DevNode,
  devNodes,
  markDevNodeRemoved,
} from "../../connect/dev_config.ts";
import type { DevRequest } from "./requests.ts";
import type { DevProcesses } from "./processes.ts";

const TIMEOUT_MS = 30_000;
const POLL_MS = 100;

export class DevRequestHandler {
  readonly #context: Context;
  readonly #cluster: DevCluster;
  readonly #run: DevProcesses;
  #isAdding = false;

  constructor(context: Context, cluster: DevCluster, run: DevProcesses) {
    this.#context = context;
    this.#cluster = cluster;
    this.#run = run;
  }

  /** Carries out a request and returns a message for the user. Throws if it fails. */
  async carryOut(request: DevRequest): Promise<string> {
    switch (request.kind) {
      case "add":
        if (this.#isAdding) throw new CommandError("another node is still being added");
        this.#isAdding = true;
        return await this.#add(request.isSpare).finally(() => this.#isAdding = false);
      case "remove": {
        const node = this.#node(request.node);
        const text = memberRemovalText(await this.#client(node).removeMember(node.identity));
        await markDevNodeRemoved(this.#context, node);
        return text;
      }
      case "kill":
        await this.#run.kill(this.#node(request.node));
        return `${request.node} is killed; "keva dev start ${request.node}" starts it again.`;
      case "start":
        this.#run.start(this.#node(request.node));
        return `${request.node} is started.`;
      case "cut":
        return await this.#cut(this.#node(request.node), request.others);
      case "heal":
        this.heal();
        return "All links work.";
    }
  }

  heal(): void {
    for (const { cutsFile } of this.#nodes) this.#context.ports.disk.remove(cutsFile);
  }

  async #add(isSpare: boolean): Promise<string> {
    const { spawn, ports: { clock } } = this.#context;
    const { name, directory, location } = allocateDevNode(this.#context, this.#cluster);
    const client = this.#client();
    const { invitation } = await client.inviteMember(name);
    const file = `${directory}/invitation`;
    await writeTextFile(this.#context, file, invitation);
    const args = ["join", "--no-serve", "-f", file, "-w", directory];
    args.push("--listen", locationText(location), ...isSpare ? ["--learner"] : []);
    let lastLine = "";
    const { code } = await spawn({ args, line: (line) => lastLine = line }).done;
    this.#context.ports.disk.remove(file);
    if (code !== 0) throw new CommandError(lastLine.replace(/^keva: /, ""));
    this.#run.start(this.#node(name));
    const url = `http://${hostAndPort(location.host, location.userPort)}`;
    for (const giveUpAt = clock.now() + TIMEOUT_MS; clock.now() < giveUpAt;) {
      const { members } = await client.status();
      const { role, status } = members.find(({ id }) => id === name) ?? {};
      if (role !== "joining" && typeof status?.leader === "string") {
        const voters = members.filter(({ isVoter }) => isVoter).length;
        return `${name} is a ${roleText(role)} and serves ${url}. ${faultToleranceText(voters)}`;
      }
      await sleep(clock, POLL_MS);
    }
    return `${name} is still joining, and will serve ${url}.`;
  }

  async #cut(node: DevNode, names: readonly string[]): Promise<string> {
    if (usesNodeKeys(this.#cluster.config)) throw new CommandError("links with keys cannot be cut");
    const named = names.length === 0 ? this.#nodes : names.map((name) => this.#node(name));
    const others = named.filter(({ identity }) => identity !== node.identity);
    if (others.length === 0) throw new CommandError("a link needs two different nodes");
    for (const other of others) {
      await this.#block(node, other);
      await this.#block(other, node);
    }
    const text = listText(others.map(({ identity }) => identity));
    return `${node.identity} is cut off from ${text}; "keva dev heal" ends that.`;
  }

  #block({ cutsFile }: DevNode, { peerPort }: DevNode): Promise<void> {
    const before = readTextFile(this.#context, cutsFile) ?? "";
    return writeTextFile(this.#context, cutsFile, `${before} ${peerPort}`);
  }

  /** A client with the operator token of a running node, if possible not a cut-off one. */
  #client(avoided?: DevNode): KevaClient {
    const cuts = ({ identity, cutsFile }: DevNode) =>
      identity === avoided?.identity
        ? Infinity
        : readTextFile(this.#context, cutsFile)?.length ?? 0;
    const [node] = this.#nodes.filter((one) => this.#run.isRunning(one))
      .sort((a, b) => cuts(a) - cuts(b));
    if (node === undefined) throw new CommandError('no node runs; see "keva dev start"');
    const token = readTextFile(this.#context, `${node.directory}/operator.token`)?.trim();
    return new KevaClient({
      endpoints: [hostAndPort(node.address, node.userPort)],
      timeoutMs: TIMEOUT_MS,
      discover: false,
      fetch: this.#context.fetch,
      ...token !== undefined && { token },
    });
  }

  #node(name: string): DevNode {
    const node = this.#nodes.find(({ identity }) => identity === name);
    if (node !== undefined) return node;
    const names = listText(this.#nodes.map(({ identity }) => identity));
    throw new CommandError(`there is no node ${name}, only ${names}`);
  }

  get #nodes(): DevNode[] {
    return devNodes(this.#context, this.#cluster);
  }
}
