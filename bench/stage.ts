/** Creates targets, each with its own directory, and stops them. */

import type { Stage } from "./events/experiment.ts";
import {
  hasExperiments,
  type Shape,
  type Target,
  type TargetKind,
  type TargetName,
} from "./target.ts";

type Extent = { readonly scale?: number; readonly rounds?: number | undefined };

export class RealStage implements Stage {
  readonly kinds: readonly TargetKind[];
  readonly scale: number;
  readonly rounds: number;
  readonly #directory: string;
  readonly #made = new Set<Target>();
  #count = 0;
  #isStopped = false;

  /** All targets store their data in `directory`. */
  constructor(
    kinds: readonly TargetKind[],
    directory: string,
    { scale = 1, rounds = 3 }: Extent = {},
  ) {
    this.scale = scale;
    this.rounds = rounds;
    this.kinds = kinds;
    this.#directory = directory;
  }

  /** Those that take part in experiments. */
  get targets(): readonly TargetName[] {
    return this.kinds.map(({ name }) => name).filter(hasExperiments);
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  async with<T>(
    name: TargetName,
    run: (target: Target) => Promise<T>,
    shape?: Shape,
  ): Promise<T> {
    const kind = this.kinds.find((kind) => kind.name === name);
    if (kind === undefined) throw new Error(`there is no ${name}`);
    if (this.#isStopped) throw new Error("the benchmark was stopped");
    const directory = `${this.#directory}/${name}-${++this.#count}`;
    await Deno.mkdir(directory);
    const target = kind.make(directory, shape);
    this.#made.add(target);
    try {
      await target.start();
      return await run(target);
    } finally {
      await this.#end(target);
    }
  }

  withAll<T>(
    names: readonly TargetName[],
    run: (targets: readonly Target[]) => Promise<T>,
    shape?: Shape,
  ): Promise<T> {
    const start = (names: readonly TargetName[], started: readonly Target[]): Promise<T> => {
      const [name, ...rest] = names;
      if (name === undefined) return run(started);
      return this.with(name, (target) => start(rest, [...started, target]), shape);
    };
    return start(names, []);
  }

  say(progress: string): void {
    console.log(progress);
  }

  /** Stops all targets. May be called at any time. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#made].map((target) => this.#end(target)));
  }

  /** Also removes the data, because an experiment may leave gigabytes. */
  async #end(target: Target): Promise<void> {
    if (!this.#made.delete(target)) return;
    await target.stop();
    await Deno.remove(target.directory, { recursive: true });
  }
}
