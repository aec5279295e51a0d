/** Runs an application on two machines, and restarts its processes as a service manager would. */

import type { Need } from "../../support/needs.ts";
import { pause, until } from "../../support/wait.ts";
import type { Machine } from "../support/machines.ts";
import type { RunningProcess } from "../support/process.ts";
import { ENDPOINTS, SHARED } from "./site.ts";
import type { Account, Store } from "./store.ts";
import { Witness } from "./witness.ts";

/** What a program needs to notice a renewed file: a command, or a restart of one instance at a time. */
type Reload = { readonly command: string } | "restart";

export type Program = Account & {
  readonly name: string;
  readonly needs: readonly Need[];
  readonly runsOnEtcd: boolean;
  /** What it reports to the {@link Witness}. */
  readonly jobs: readonly string[];
  readonly install: (store: Store) => Promise<void>;
  /** The processes of an instance. They run in the folder, with `ENDPOINTS`, `STORE` and `INSTANCE`. */
  readonly commands: readonly string[];
  /** Turns a line of the program's own log into one for the witness. */
  readonly translate?: (line: string) => string | undefined;
  readonly reloads?: { readonly ca?: Reload; readonly token?: Reload };
  /** The command that takes a node out of its load balancer, or puts it back. */
  readonly rebalance?: (node: string, isOut: boolean) => string;
};

const RESTART_MS = 1_000;
const RECOVERY_MS = 120_000;
/** In namespaces of its own, a process takes its daemons and their shared memory with it. */
const CONTAINED = "unshare --pid --ipc --fork --kill-child --mount-proc";

export class Application {
  readonly program: Program;
  readonly witness: Witness;
  readonly #store: Store;
  readonly #instances = new Map<Machine, Set<RunningProcess>>();
  readonly #supervisors: Promise<void>[] = [];

  constructor(program: Program, store: Store) {
    this.program = program;
    this.witness = new Witness(program.jobs);
    this.#store = store;
  }

  get leader(): Machine | undefined {
    return this.#store.site.servers.find(({ name }) => name === this.witness.leader);
  }

  /** What the running processes on this machine have printed. */
  logOn(server: Machine): string {
    return [...this.#instances.get(server) ?? []].map(({ text }) => text).join("\n");
  }

  async install(): Promise<void> {
    Deno.mkdirSync(this.#store.site.path(this.program.folder));
    await this.#store.admit(this.program);
    await this.program.install(this.#store);
  }

  /** Starts the instances that do not run. */
  start(): void {
    for (const server of this.#store.site.servers.filter((one) => !this.#instances.has(one))) {
      this.#instances.set(server, new Set());
      this.witness.started(server.name);
      this.#supervisors.push(...this.program.commands.map((one) => this.#supervise(server, one)));
    }
  }

  async stop(server: Machine, signal: Deno.Signal): Promise<void> {
    const processes = [...this.#instances.get(server) ?? []];
    this.#instances.delete(server);
    this.witness.stopped(server.name);
    for (const process of processes) process.signalGroup(signal);
    await Promise.all(processes.map((process) => process.end()));
  }

  async kill(): Promise<void> {
    await Promise.all([...this.#instances.keys()].map((server) => this.stop(server, "SIGKILL")));
    await Promise.all(this.#supervisors.splice(0));
  }

  async reload(renewed: "ca" | "token"): Promise<void> {
    const reload = this.program.reloads?.[renewed];
    if (reload === undefined) return;
    for (const server of this.#store.site.servers) {
      if (reload === "restart") {
        await this.stop(server, "SIGTERM");
        this.start();
      } else await server.run(`(${this.#prelude(server)}; ${reload.command})`);
      await this.recovered();
    }
  }

  async rebalance(node: Machine, isOut: boolean): Promise<void> {
    const command = this.program.rebalance?.(node.name, isOut);
    if (command === undefined) return;
    for (const server of this.#instances.keys()) {
      await server.run(`(${this.#prelude(server)}; ${command})`);
    }
    await this.recovered();
  }

  /** Waits until it has done all its jobs again, or `only` one. Returns those that are late. */
  async undoneWithin(timeoutMs: number, only?: string): Promise<string[]> {
    const since = performance.now();
    const undone = () => this.witness.undoneSince(since).filter((job) => job === (only ?? job));
    await until(
      "jobs",
      () => undone().length === 0 || performance.now() > since + timeoutMs,
      Infinity,
    );
    return undone();
  }

  /** An application that is stuck is restarted, so that later events find it at work. */
  async recovered(): Promise<void> {
    const undone = await this.undoneWithin(RECOVERY_MS);
    if (undone.length === 0) return;
    this.witness.add({ kind: "stuck", text: undone.join(", ") });
    await this.kill();
    this.start();
    await this.undoneWithin(RECOVERY_MS);
  }

  async #supervise(server: Machine, command: string): Promise<void> {
    const processes = this.#instances.get(server) as Set<RunningProcess>;
    const hear = (line: string) => {
      if (!line.startsWith("ok ")) {
        this.#store.site.log(this.program.folder, `${server.name} ${line}`);
      }
      this.witness.hear(server.name, this.program.translate?.(line) ?? line);
    };
    // The shell stays as process 1, because signals have other defaults for that process.
    const script = `'${command.replaceAll("'", `'\\''`)}; exit'`;
    while (this.#instances.get(server) === processes) {
      const process = server.start(
        `${this.#prelude(server)}; exec ${CONTAINED} bash -c ${script}`,
        hear,
      );
      processes.add(process);
      const { code } = await process.ended;
      processes.delete(process);
      if (this.#instances.get(server) !== processes) return;
      hear(`crash: exit code ${code} after: ${process.lines.at(-1)}`);
      await pause(RESTART_MS);
    }
  }

  #prelude({ name }: Machine): string {
    return `cd ${SHARED}/${this.program.folder}; INSTANCE=${name} STORE=${this.#store.name} ENDPOINTS=${ENDPOINTS}`;
  }
}
