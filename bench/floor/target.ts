/**
 * The floor as a target; see `node.ts`. It uses Keva's load generator, and the same HTTP requests. It
 * is started once and then only put under load, so it takes no part in experiments.
 */

import { RunningProcess } from "../../tests/e2e/support/process.ts";
import { freePorts } from "../../tests/support/ports.ts";
import { until } from "../../tests/support/wait.ts";
import { LoadProcess } from "../load/process.ts";
import type { Load, LoadJob, OnEdge, Target, TargetKind, TargetNode } from "../target.ts";

const LOAD = new URL("../keva/load.ts", import.meta.url).href;
const NODE = new URL("./node.ts", import.meta.url).pathname;
/** The first is always the leader. */
const NAMES = ["n1", "n2", "n3"] as const;
const READY_MS_MAX = 30_000;

export const floorKind: TargetKind = {
  name: "floor",
  version: `on Deno ${Deno.version.deno}`,
  make: (directory) => new FloorTarget(directory),
};

class FloorTarget implements Target {
  readonly name = "floor";
  readonly directory: string;
  readonly ports = freePorts(NAMES.length);
  readonly metrics = unsupported;
  readonly kill = unsupported;
  readonly replace = unsupported;
  readonly #generator = new LoadProcess(LOAD);
  readonly #processes = new Map<string, RunningProcess>();

  constructor(directory: string) {
    this.directory = directory;
  }

  get nodes(): readonly TargetNode[] {
    return [...this.#processes].map(([name, { pid }]) => ({ name, pid }));
  }

  generatorPid(): number {
    return this.#generator.pid;
  }

  async start(): Promise<void> {
    if (this.#processes.size > 0) return await unsupported();
    const [peerPort] = freePorts(1);
    for (const [number, name] of NAMES.entries()) {
      const directory = `${this.directory}/floor-${name}`;
      Deno.mkdirSync(directory);
      const own = [number, this.ports[number], peerPort, directory].map(String);
      const args = ["run", "--quiet", "--no-check", "-A", NODE, ...own];
      this.#processes.set(name, new RunningProcess(Deno.execPath(), { args }));
    }
    for (const port of this.ports) {
      await until("the floor is ready", () => this.#answers(port), READY_MS_MAX);
    }
  }

  load(job: LoadJob, onEdge: OnEdge): Promise<Load> {
    return this.#generator.run({ job, ports: this.ports }, onEdge);
  }

  leader(): Promise<string> {
    return Promise.resolve(NAMES[0]);
  }

  async stop(): Promise<void> {
    const killed = [...this.#processes.values()].map((process) => process.kill());
    await Promise.all([this.#generator.stop(), ...killed]);
  }

  /** Throws if a node has ended. */
  #answers(port: number): Promise<boolean> {
    for (const [name, process] of this.#processes) {
      if (!process.isRunning) throw new Error(`floor ${name} ended:\n${process.text}`);
    }
    const signal = AbortSignal.timeout(2_000);
    return fetch(`http://127.0.0.1:${port}/v1/storage/key/none`, { signal })
      .then((response) => response.bytes()).then(() => true, () => false);
  }
}

function unsupported(): Promise<never> {
  return Promise.reject(new Error("the floor takes no part in experiments"));
}
