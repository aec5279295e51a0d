/** Runs tests, or one check such as the lint, in a process of its own. */

import { ROOT } from "./paths.ts";
import { type Results, resultsOf } from "./test_output.ts";

export interface Job {
  /** The path of a test file or folder, or the name of a check. */
  readonly name: string;
  /** The arguments of `deno`. */
  readonly args: readonly string[];
}

export interface Outcome extends Results {
  readonly name: string;
  readonly seconds: number;
  readonly output: string;
}

/** Longer than any job takes on a busy machine. A job that hangs fails, and shows its output. */
const LIMIT_MINUTES = 30;
/** How long to wait for the end of the output, which a process that was left behind may keep open. */
const OUTPUT_END_MS = 5_000;

const running = new Map<Deno.ChildProcess, string>();

export async function runJob({ name, args }: Job): Promise<Outcome> {
  const startedAt = performance.now();
  const child = new Deno.Command(Deno.execPath(), {
    args: [...args],
    cwd: ROOT,
    // With these, a test fails if it leaves a timer, a file or a connection behind.
    env: { DENO_TEST_SANITIZE_OPS: "1", DENO_TEST_SANITIZE_RESOURCES: "1" },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
    // In a process group of its own, a job can be ended with the nodes that it started.
    detached: true,
  }).spawn();
  running.set(child, name);
  let output = "";
  const abandoned = new AbortController();
  const reading = Promise.allSettled(
    [child.stdout, child.stderr].map((stream) =>
      stream.pipeThrough(new TextDecoderStream()).pipeTo(
        new WritableStream({ write: (text) => void (output += text) }),
        { signal: abandoned.signal },
      )
    ),
  );
  const limit = setTimeout(() => {
    output += `\n${name} did not end within ${LIMIT_MINUTES} minutes.\n`;
    kill(child);
  }, LIMIT_MINUTES * 60_000);
  const { success } = await child.status;
  clearTimeout(limit);
  kill(child);
  running.delete(child);
  const giveUp = setTimeout(() => abandoned.abort(), OUTPUT_END_MS);
  await reading;
  clearTimeout(giveUp);
  const seconds = (performance.now() - startedAt) / 1000;
  const results = resultsOf(output, success);
  if (success && results.failed > 0) {
    output += "A test is ignored without a reason: use testWith of tests/support/needs.ts.\n";
  }
  return { name, seconds, output, ...results };
}

/** Ends all jobs, which Ctrl-C does not reach, and returns their names. */
export function killJobs(): string[] {
  running.keys().forEach(kill);
  return [...running.values()];
}

function kill({ pid }: Deno.ChildProcess): void {
  try {
    Deno.kill(Deno.build.os === "windows" ? pid : -pid, "SIGKILL");
  } catch {
    // All its processes have ended.
  }
}
