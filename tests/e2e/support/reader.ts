/** Follows pages of the manual on machines, as a reader does, and checks the output that they show. */

import assert from "node:assert/strict";
import { until } from "../../support/wait.ts";
import type { Machine, Machines, Result } from "./machines.ts";
import { Page } from "./page.ts";
import type { RunningProcess } from "./process.ts";
import { isAsShown, type Step } from "./steps.ts";

/** Commands that keep their terminal, and what they print when the reader goes on. */
const FOREGROUND: readonly [command: RegExp, ready: RegExp][] = [
  [/^keva dev$/, /Ctrl-C/],
  [/^keva init(?!.*--no-serve)/, /keva join keva1_/],
  [/^keva join(?!.*--no-serve)/, /has all data/],
  [/^keva watch/, /^\d+ /],
];

/**
 * A reader repeats these until the cluster has settled, and those that show what a job in the
 * background does. All others must work at once.
 */
const REPEATED = /^keva (status|doctor)\b/;

export function readPage(path: string): Page {
  return new Page(path, ["sh", "console"]);
}

export type Options = {
  /** Where the commands without a machine in their prompt run. */
  readonly on?: readonly string[];
  /** Changes the examples in a command to what the reader has found out. */
  readonly fill?: (command: string) => string;
  /** Patterns for output that the page does not show, by a part of the command. */
  readonly answers?: Readonly<Record<string, RegExp>>;
};

export class Reader {
  readonly #machines: Machines;
  /** The latest invitations, by the command that takes them. */
  readonly #invitations = new Map<string, string>();
  #open: { readonly step: Step; readonly process: RunningProcess }[] = [];

  constructor(machines: Machines) {
    this.#machines = machines;
  }

  /** Runs the rest of a section. */
  async follow(page: Page, heading: string, options: Options = {}): Promise<void> {
    const unneeded = new Set(Object.keys(options.answers ?? {}));
    do {
      const step = page.nextStep(heading);
      const text = await this.#take(step, options);
      for (const [part, pattern] of Object.entries(options.answers ?? {})) {
        if (!step.command.includes(part)) continue;
        assert.match(text, pattern, step.command);
        unneeded.delete(part);
      }
    } while (page.has(heading));
    assert.deepEqual([...unneeded], []);
  }

  /** Runs the next command of a section, and returns its output. */
  next(page: Page, heading: string, options: Options = {}): Promise<string> {
    return this.#take(page.nextStep(heading), options);
  }

  /**
   * Presses Ctrl-C in the terminals of these commands, and returns their output. That is compared
   * only now, because later steps add to it.
   */
  async interrupt(commands = /./): Promise<string> {
    const chosen = this.#open.filter(({ step }) => commands.test(step.command));
    this.#open = this.#open.filter((one) => !chosen.includes(one));
    await Promise.all(chosen.map(async ({ step, process }) => {
      await until(step.command, () => isAsShown(process.text, step.shown))
        .catch(() => assert.fail(difference(step, process.text)));
      process.signalGroup("SIGINT");
      await process.end();
    }));
    return chosen.map(({ process }) => process.text).join("\n");
  }

  async #take(step: Step, { on = ["host1"], fill = String }: Options): Promise<string> {
    const machines: Machine[] = [];
    for (const name of step.machine === undefined ? on : [step.machine]) {
      machines.push(await this.#machines.get(name));
    }
    const command = fill(step.command).replace(
      /(?<=keva (join|login) )INVITATION/,
      (_, kind) => this.#invitations.get(kind) ?? assert.fail(`no invitation for ${step.command}`),
    );
    const texts = await Promise.all(machines.map((one) => this.#type(one, { ...step, command })));
    const text = texts.join("");
    this.#noteInvitations(text);
    return text;
  }

  async #type(machine: Machine, step: Step): Promise<string> {
    const { command, shown } = step;
    if (command.endsWith("&")) {
      this.#open.push({ step, process: machine.start(command.slice(0, -1)) });
      return "";
    }
    const [, ready] = FOREGROUND.find(([pattern]) => pattern.test(command)) ?? [];
    if (ready !== undefined) {
      const process = machine.start(command);
      await process.line(ready);
      if (/^keva init(?!.*--from)/.test(command)) await process.line(/keva login kevalogin1_/);
      this.#open.push({ step, process });
      return process.text;
    }
    // The page shows a failure by the error message.
    const fails = shown.some((line) => /^keva: (?!warning: )/.test(line));
    const isRight = ({ code, text }: Result) => (code !== 0) === fails && isAsShown(text, shown);
    let result = await machine.try(command);
    const awaitsJob = shown.length > 0 && this.#open.some(({ step }) => step.command.endsWith("&"));
    if ((REPEATED.test(command) || awaitsJob) && !isRight(result)) {
      // If it never settles, the assertion below shows the last output.
      await until(command, async () => isRight(result = await machine.try(command))).catch(
        () => {},
      );
    }
    assert.ok(isRight(result), difference(step, `${result.text}\nexit code ${result.code}`));
    return result.text;
  }

  #noteInvitations(text: string): void {
    for (
      const [, kind = "", invitation = ""] of text.matchAll(/keva (join|login) (keva\w*1_\S+)/g)
    ) {
      this.#invitations.set(kind, invitation);
    }
  }
}

function difference({ command, shown }: Step, output: string): string {
  return [`$ ${command}`, output, "The page shows:", ...shown].join("\n");
}
