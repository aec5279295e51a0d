/** Starts the processes of load generators, and sends them jobs. */

import { existsSync } from "node:fs";
import { BUN_PROGRAM } from "../../tests/support/runtimes.ts";
import { fileURLToPath } from "node:url";
import { ROOT } from "../../tools/paths.ts";
import { type Load, type LoadJob, type OnEdge, START_MS_MAX } from "../target.ts";
import type { Runtime, Workload } from "../workload.ts";
import type { Job } from "./job.ts";
import type { Event } from "./serve_jobs.ts";

/** How much longer than planned a job may take, because it waits for pending requests. */
const PATIENCE_MS = 120_000;

/** This is generous, because all targets are filled at once. */
const FILL_KEY_MS_MAX = 5;

/** Floods come from the second address. */
const NET = "--allow-net=127.0.0.1,127.0.0.2";

/** Needed to start its worker. */
const READ_OWN_CODE = `--allow-read=${ROOT}/bench`;

const BARE = [Deno.execPath(), "run", "--quiet", "--no-check", NET, READ_OWN_CODE];
const COMMANDS: Readonly<Record<Runtime, readonly string[]>> = {
  Node: ["node"],
  Deno: [Deno.execPath(), "run", "--quiet", "--no-check", "--allow-all"],
  Bun: [existsSync(BUN_PROGRAM) ? BUN_PROGRAM : "bun"],
};

/** The generators of one target. Those with its library start when a workload needs them. */
export class Generators {
  readonly #libraryScript: string;
  readonly #running = new Map<Runtime | undefined, LoadProcess>();

  constructor(script: string, libraryScript: string) {
    this.#libraryScript = libraryScript;
    this.#running.set(undefined, new LoadProcess(script));
  }

  of({ library }: Pick<Workload, "library"> = {}): LoadProcess {
    const start = () => new LoadProcess(this.#libraryScript, library);
    return this.#running.getOrInsertComputed(library, start);
  }

  run(job: Job, onEdge: OnEdge): Promise<Load> {
    return this.of(job.job.kind === "round" ? job.job.workload : {}).run(job, onEdge);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#running.values().map((generator) => generator.stop()));
  }
}

/** One generator, which gets one job at a time. */
export class LoadProcess {
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #events: AsyncGenerator<string>;

  /** `script` is a URL. Without a `runtime`, it runs on Deno with few permissions. */
  constructor(script: string, runtime?: Runtime) {
    const [program = "", ...args] = runtime ? COMMANDS[runtime] : BARE;
    this.#child = new Deno.Command(program, {
      args: [...args, fileURLToPath(script)],
      stdin: "piped",
      stdout: "piped",
      stderr: "inherit",
    }).spawn();
    this.#input = this.#child.stdin.getWriter();
    this.#events = linesOf(this.#child.stdout);
  }

  get pid(): number {
    return this.#child.pid;
  }

  async run(job: Job, onEdge: OnEdge): Promise<Load> {
    const timer = setTimeout(() => this.#kill(), jobMs(job.job) + PATIENCE_MS);
    try {
      await this.#input.write(new TextEncoder().encode(`${JSON.stringify(job)}\n`));
      for (;;) {
        const { value, done } = await this.#events.next();
        if (done) throw new Error("the load generator ended before its result");
        const event: Event = JSON.parse(value);
        if (event.kind === "done") return event.load;
        onEdge(event.kind);
      }
    } finally {
      clearTimeout(timer);
    }
  }

  async stop(): Promise<void> {
    this.#kill();
    await Promise.allSettled([this.#input.abort(), this.#events.return(null), this.#child.status]);
  }

  #kill(): void {
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // The process has already ended.
    }
  }
}

/** The planned duration of a job. */
function jobMs(job: LoadJob): number {
  if (job.kind === "round") return job.warmupMs + job.measureMs;
  return job.kind === "fill" ? job.data.keys * FILL_KEY_MS_MAX : START_MS_MAX;
}

async function* linesOf(stream: ReadableStream<Uint8Array<ArrayBuffer>>): AsyncGenerator<string> {
  let rest = "";
  for await (const text of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop() as string;
    yield* lines;
  }
}
