/** A cluster that is started once and then only put under load, which is all that rows need. */

import { RunningProcess } from "../tests/e2e/support/process.ts";
import { until } from "../tests/support/wait.ts";
import { LoadProcess } from "./load/process.ts";
import type { Command, Load, LoadJob, OnEdge, Target, TargetName, TargetNode } from "./target.ts";

export const NAMES = ["n1", "n2", "n3"] as const;

/**
 * NATS sometimes forms its cluster without one of the nodes, and then never creates the bucket. So a
 * cluster that is not ready in time is made anew.
 */
const START_ATTEMPTS = 3;
const READY_MS_MAX = 30_000;

/** What differs between systems. Nodes have their index in {@link NAMES} as their number. */
export type RowsOnly = {
  readonly name: TargetName;
  /** The URL of the load generator's script. */
  readonly generator: string;
  /** The ports for clients on 127.0.0.1. */
  readonly ports: readonly number[];
  /** Writes the settings of a node into its empty directory, and returns the command to start it. */
  prepare(number: number, directory: string): Command;
  /** Whether the node serves reads and writes. May reject while it starts. */
  isReady(port: number): Promise<boolean>;
  /** The name of the leader. May reject during an election. */
  leader(): Promise<string | undefined>;
};

export class RowsOnlyTarget implements Target {
  readonly name: TargetName;
  readonly directory: string;
  readonly greeting = new Uint8Array();
  readonly ports: readonly number[];
  readonly #system: RowsOnly;
  readonly #generator: LoadProcess;
  readonly #processes = new Map<string, RunningProcess>();
  #isStopped = false;

  constructor(system: RowsOnly, directory: string) {
    this.name = system.name;
    this.directory = directory;
    this.ports = system.ports;
    this.#system = system;
    this.#generator = new LoadProcess(system.generator);
  }

  get nodes(): readonly TargetNode[] {
    return [...this.#processes].map(([name, { pid }]) => ({ name, pid }));
  }

  get generatorPid(): number {
    return this.#generator.pid;
  }

  async start(): Promise<void> {
    if (this.#processes.size > 0) return await this.#refuse();
    for (let attempt = 1;; attempt++) {
      try {
        return await this.#startNodes();
      } catch (error) {
        await this.#killNodes();
        if (attempt === START_ATTEMPTS || this.#isStopped) throw error;
        console.log(`${(error as Error).message}; starting again`);
      }
    }
  }

  async #startNodes(): Promise<void> {
    for (const [number, name] of NAMES.entries()) {
      const directory = `${this.directory}/${this.name}-${name}`;
      if (this.#processes.has(name)) Deno.removeSync(directory, { recursive: true });
      Deno.mkdirSync(directory);
      const [program, ...args] = this.#system.prepare(number, directory);
      this.#processes.set(name, new RunningProcess(program, { args }));
    }
    for (const port of this.ports) await this.#until("ready", () => this.#system.isReady(port));
  }

  load(job: LoadJob, onEdge: OnEdge): Promise<Load> {
    return this.#generator.run({ job, ports: this.ports }, onEdge);
  }

  leader(): Promise<string> {
    return this.#until("has a leader", () => this.#system.leader());
  }

  metrics(): Promise<never> {
    return this.#refuse();
  }

  kill(): Promise<never> {
    return this.#refuse();
  }

  backupCommands(): Promise<never> {
    return this.#refuse();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([this.#generator.stop(), this.#killNodes()]);
  }

  async #killNodes(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((process) => process.kill()));
  }

  #until<T>(what: string, look: () => Promise<T | undefined | false>): Promise<T> {
    return until<T>(`${this.name} ${what}`, () => {
      for (const [name, process] of this.#processes) {
        if (!process.isRunning) throw new Error(`${this.name} ${name} ended:\n${process.text}`);
      }
      return look().catch(() => undefined);
    }, READY_MS_MAX);
  }

  #refuse(): Promise<never> {
    return Promise.reject(new Error(`${this.name} takes no part in experiments`));
  }
}
