/** Starts `keva run` against a cluster, and ends its programs after the test. */

import { KevaClient } from "../../../src/mod.ts";
import { BINARY, type Cluster } from "./cluster.ts";
import { RunningProcess } from "./process.ts";

export const WAIT = "until [ -e over ]; do sleep 0.05; done";

export function setting({ nodes, directory }: Cluster) {
  const endpoints = nodes.map(({ endpoint }) => endpoint);
  const processes: RunningProcess[] = [];
  return {
    /** Runs keva under another program, which gets `prepare(COMMAND LINE)` as its arguments. */
    under(name: string, prepare: (words: string[]) => string[]): RunningProcess {
      const args = prepare([BINARY, "run", "-e", endpoints.join(), "--timeout", "120", "a/"]);
      processes.push(new RunningProcess(name, { args, cwd: directory, env: {} }));
      return processes.at(-1)!;
    },
    client: new KevaClient({ endpoints, discover: false, timeoutMs: 120_000 }),
    keva(args: readonly string[], variables: Record<string, string> = {}): RunningProcess {
      const process = new RunningProcess(BINARY, {
        args: ["--endpoints", endpoints.join(), "--timeout", "120", ...args],
        cwd: directory,
        env: { XDG_STATE_HOME: directory, ...variables },
      });
      processes.push(process);
      return process;
    },
    async [Symbol.asyncDispose]() {
      Deno.writeTextFileSync(`${directory}/over`, "");
      await Promise.all(processes.map((process) => process.kill()));
    },
  };
}

export function starts({ lines }: RunningProcess): string[] {
  return lines.filter((line) => line.startsWith("start"));
}
