/** Starts `cluster_host.ts` from Node or Bun, and calls it. It uses no timers, which tests may fake. */

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { createRequire } from "node:module";
import type { Socket } from "node:net";
import process from "node:process";
import { createInterface } from "node:readline";
import type { Answer, Calls, LogLine } from "./cluster_host.ts";
import { environmentFor, FLAGS, PERMISSIONS } from "./deno_options.js";
import { findDeno } from "./find_deno.js";

/** An error shows this much of the end of what the process has printed. */
const COMPLAINT_LENGTH_MAX = 2_000;

export class ClusterProcess {
  readonly #child = spawnHost();
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  /** Resolves with the error for calls that get no answer. */
  readonly #ended: Promise<string>;
  #lastId = 0;
  #isHeld = true;

  constructor(onLog: (line: LogLine) => void) {
    const child = this.#child;
    let complaint = "";
    child.stderr.on("data", (text) => complaint = (complaint + text).slice(-COMPLAINT_LENGTH_MAX));
    child.stdin.on("error", () => {}); // The end of the process says more.
    this.#ended = new Promise((resolve) => {
      child.on(
        "error",
        ({ message }) => resolve(`Deno, which runs Keva, does not start: ${message}`),
      );
      child.on("close", (code, signal) =>
        resolve(
          child.killed
            ? "the test cluster is closed; create a new one"
            : `the process of the test cluster ended with ${signal ?? code}\n${complaint}`.trim(),
        ));
    });
    createInterface({ input: child.stdout }).on("line", (text) => {
      if (child.killed) return; // Its last line may be cut short.
      const line: Answer | LogLine = JSON.parse(text);
      if ("id" in line) this.#waiting.get(line.id)?.(line);
      else onLog(line);
    });
  }

  async call<Name extends keyof Calls>(
    name: Name,
    ...args: Parameters<Calls[Name]>
  ): Promise<Awaited<ReturnType<Calls[Name]>>> {
    const id = ++this.#lastId;
    const { value, error } = await new Promise<Answer>((resolve) => {
      this.#child.stdin.write(`${JSON.stringify({ id, name, args })}\n`);
      this.#waiting.set(id, resolve);
      this.#holdWhileWaiting();
      void this.#ended.then((error) => resolve({ id, error }));
    });
    this.#waiting.delete(id);
    this.#holdWhileWaiting();
    if (error !== undefined) throw new Error(error);
    return value as Awaited<ReturnType<Calls[Name]>>;
  }

  /** The process has nothing to save, so it is killed. */
  async end(): Promise<void> {
    this.#child.kill("SIGKILL");
    this.#holdWhileWaiting();
    await this.#ended;
  }

  /** A cluster that nobody closes must not keep the tests from ending. */
  #holdWhileWaiting(): void {
    const child = this.#child;
    const isHeld = this.#waiting.size > 0 || child.killed;
    if (isHeld === this.#isHeld) return; // Bun counts the calls of `ref`.
    this.#isHeld = isHeld;
    for (const handle of [child, child.stdout, child.stderr] as Partial<Socket>[]) {
      if (!handle.destroyed) handle[isHeld ? "ref" : "unref"]?.();
    }
  }
}

function spawnHost(): ChildProcessWithoutNullStreams {
  const host = createRequire(import.meta.url).resolve("./deno/cluster_host.js");
  const flags = [...FLAGS, ...PERMISSIONS, "--no-code-cache"];
  // Deno keeps its caches in memory if their directory cannot be made, as here below a file.
  const env = { ...environmentFor(process.env, flags), DENO_DIR: host };
  return spawn(findDeno(), ["run", ...flags, host], { env, windowsHide: true });
}
