/** Runs a program for each event or batch of `keva watch`, one after another. */

import {
  CommandError,
  fromUtf8,
  looksLikeQuotedKey,
  printedKey,
  type RunProgram,
  utf8,
} from "../../base/mod.ts";
import type { WatchEvent } from "../../client/mod.ts";
import { keyValueJsonLine } from "../common/mod.ts";
import type { Batch } from "./batches.ts";
import { cannotRunError } from "./cannot_run.ts";
import type { ProgramApp } from "./program_app.ts";

/** The time from SIGTERM to SIGKILL: less than the 10 s after which Docker kills a container. */
export const SIGKILL_GRACE_SECONDS = 5;

export type WatchProgramRunnerOptions = {
  readonly command: readonly string[];
  /** The program's standard input is the event as JSON instead of the value. */
  readonly json?: true | undefined;
  readonly keepGoing?: true | undefined;
};

/** What the program is told. */
type Occasion = WatchEvent | {
  readonly kind: "batch";
  readonly revision: number;
  readonly id: string | undefined;
};

export class WatchProgramRunner {
  readonly #app: ProgramApp;
  readonly #options: WatchProgramRunnerOptions;
  readonly #run: RunProgram;
  /** The id of the event before the current one. */
  #previous: string | undefined;

  /** Throws at once if the program is missing, because the first change may come days later. */
  constructor(app: ProgramApp, options: WatchProgramRunnerOptions) {
    const run = app.findProgram(options.command);
    if (run === undefined) throw cannotRunError(options.command, { isMissing: true, reason: "" });
    this.#app = app;
    this.#options = options;
    this.#run = run;
  }

  /** Runs the program for one event of the watch, and resolves when the program has ended. */
  async handle(event: WatchEvent, signal: AbortSignal): Promise<void> {
    if (event.kind === "reset") {
      this.#app.warn(
        `changes up to revision ${event.revision} are missing; the nodes no longer have them`,
      );
    }
    if (event.kind !== "progress") await this.#runFor(event, { first: event, signal });
    this.#previous = event.id;
  }

  async handleBatch({ first, last: { revision, id } }: Batch, signal: AbortSignal): Promise<void> {
    await this.#runFor({ kind: "batch", revision, id }, { first, signal });
    this.#previous = id;
  }

  async #runFor(
    event: Occasion,
    { first, signal }: { readonly first: WatchEvent; readonly signal: AbortSignal },
  ): Promise<void> {
    const { command, json, keepGoing } = this.#options;
    const value = event.kind === "put" ? event.value : new Uint8Array(0);
    const ended = await this.#run({
      variables: { ...this.#app.variables, ...variablesOf(event) },
      input: json ? utf8(keyValueJsonLine(event)) : value,
      signal,
      graceMs: SIGKILL_GRACE_SECONDS * 1000,
    });
    if (!ended.ok) {
      const { message, exitCode } = cannotRunError(command, ended.error);
      throw new CommandError(`${message}${this.#howToRepeat(first)}`, exitCode);
    }
    if (ended.value === 0) return;
    const what = "key" in event ? `${event.kind} ${printedKey(event.key)}` : event.kind;
    const how = signal.aborted ? "was stopped" : `ended with ${ended.value}`;
    const failure = `the command ${how} for "${what}" of revision ${event.revision}`;
    if (signal.aborted) this.#app.notice(`${failure}${this.#howToRepeat(first)}`);
    else if (keepGoing) this.#app.warn(failure);
    else throw new CommandError(`${failure}${this.#howToRepeat(first)}`, ended.value);
  }

  /** A hint on how to resume the watch at `event`. Empty for initial items, which have no ids. */
  #howToRepeat(event: WatchEvent): string {
    if (event.id === undefined || !("key" in event)) return "";
    const previous = this.#previous;
    const option = previous === undefined ? `--from ${event.revision}` : `--after ${previous}`;
    return `; to continue with this change, watch with ${option}`;
  }
}

/** The variables for the program. All are always set, so none is inherited from an outer watch. */
function variablesOf(event: Occasion): Record<string, string> {
  const key = "key" in event ? event.key : new Uint8Array(0);
  return {
    KEVA_WATCH_EVENT: event.kind,
    KEVA_WATCH_KEY: keyArgument(key),
    KEVA_WATCH_KEY_BASE64: key.toBase64(),
    KEVA_WATCH_REVISION: String(event.revision),
    KEVA_WATCH_ID: event.id ?? "",
  };
}

/** The key as text if a variable can hold it and commands read it literally, else quoted. */
function keyArgument(key: Uint8Array): string {
  const text = fromUtf8(key);
  const isLiteral = text.ok && !text.value.includes("\0") && !looksLikeQuotedKey(text.value);
  return isLiteral ? text.value : printedKey(key);
}
