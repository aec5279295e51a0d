/**
 * Runs the commands of a Markdown file in order.
 *
 * A command that runs nodes stays in the foreground, and gets Ctrl-C before the next command that
 * needs the same ports.
 */

import { RunningProcess } from "./process.ts";
import { blocksOf, stepsOf } from "./steps.ts";
import { until } from "../../support/wait.ts";

export type Typed = { readonly command: string; readonly output: string };

/** A command that runs nodes. `ready` matches its output when they are ready. */
type Foreground = { readonly pattern: RegExp; readonly group: string; readonly ready: RegExp };

const FOREGROUND: readonly Foreground[] = [
  { pattern: /npm start|keva dev/, group: "dev", ready: /Ctrl-C stops/ },
  { pattern: /keva serve/, group: "serve", ready: / serves http:/ },
];

export function commandsOf(markdown: string): string[] {
  return blocksOf(markdown).flatMap((block) => stepsOf(block, ["sh"])).map(({ command }) =>
    command
  );
}

export class Terminal {
  readonly #cwd: string;
  readonly #env: Record<string, string>;
  readonly #exports: string[] = [];
  readonly #running: { readonly group: string; readonly process: RunningProcess }[] = [];

  constructor(cwd: string, env: Record<string, string>) {
    this.#cwd = cwd;
    this.#env = env;
  }

  /** Runs `command` to its end. If it runs nodes, waits until they are ready. */
  async type(command: string): Promise<Typed> {
    const foreground = FOREGROUND.find(({ pattern }) => pattern.test(command));
    if (foreground !== undefined) return await this.#open(command, foreground);
    const process = this.#spawn(command);
    const { code } = await process.end();
    if (code !== 0) throw new Error(`$ ${command}\n${process.text}\nexit code ${code}`);
    if (command.startsWith("export ")) this.#exports.push(command);
    return { command, output: process.text };
  }

  /** Sends Ctrl-C to all commands in the foreground, except for those of `group`. */
  async interrupt(group?: string): Promise<void> {
    for (const one of this.#running.filter((one) => one.group !== group)) {
      this.#running.splice(this.#running.indexOf(one), 1);
      one.process.signalGroup("SIGINT");
      await until("the end after Ctrl-C", () => !one.process.isRunning).catch((error) => {
        one.process.signalGroup("SIGKILL");
        throw error;
      });
    }
  }

  async #open(command: string, { group, ready }: Foreground): Promise<Typed> {
    await this.interrupt(group);
    const process = this.#spawn(command);
    this.#running.push({ group, process });
    await process.line(ready);
    return { command, output: process.text };
  }

  #spawn(command: string): RunningProcess {
    const script = [...this.#exports, command].join("\n");
    const options = { args: ["-c", script], cwd: this.#cwd, env: this.#env, ownGroup: true };
    return new RunningProcess("sh", options);
  }
}
