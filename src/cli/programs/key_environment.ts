/** The variables that the keys under some prefixes give, now and after changes. */

import {
  bytesEqual,
  bytesText,
  CommandError,
  EMPTY,
  limits,
  printedKey,
  sleep,
  type Timer,
  unlessAborted,
} from "../../base/mod.ts";
import { isLockedOut, type KevaClient, KevaError } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { warn } from "../io/messages.ts";
import { keyVariables, type PrefixItems, type VariableOptions } from "./key_variables.ts";

export type Variables = ReadonlyMap<string, string>;

/** Changes count as one batch until there was none for this long, but at most for the longer time. */
const QUIET_MS = 500;
const BATCH_MS_MAX = 10_000;
const RETRY_MS = 2_000;

export type KeyEnvironmentOptions = VariableOptions & {
  readonly client: KevaClient;
  readonly prefixes: readonly Uint8Array[];
  /** The key that the program itself holds, which is not one of its variables. */
  readonly ownKey: Uint8Array | undefined;
};

export class KeyEnvironment {
  readonly #context: Context;
  readonly #options: KeyEnvironmentOptions;
  /** The warnings of the last read, which are not repeated. */
  #warnings = new Set<string>();
  /** Whether each prefix had keys when the variables were last read. */
  #hadKeys: readonly boolean[] = [];
  #failure: string | undefined;
  #revision = 0;

  constructor(context: Context, options: KeyEnvironmentOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** Reads all prefixes at one revision, so that no program gets half of a transaction. */
  async read(signal: AbortSignal): Promise<Variables> {
    const { client, prefixes } = this.#options;
    const revision = this.#revision = await client.revision({ signal });
    const all: PrefixItems[] = [];
    for (const prefix of prefixes) all.push(await this.#itemsUnder(prefix, { revision, signal }));
    // A node hides keys that may not be read, so a lost permission looks like this too.
    const lost = all.find(({ items }, at) => items.length === 0 && this.#hadKeys[at]);
    if (lost) {
      throw new CommandError(
        `all keys under ${printedKey(lost.prefix)} are gone or may not be read`,
      );
    }
    const empty = all.filter(({ items }) => items.length === 0)
      .map(({ prefix }) => `no key that you may read begins with ${printedKey(prefix)}`);
    if (all.length > 0 && empty.length === all.length) {
      throw new CommandError(`${empty.join("\n")}; check the prefix and the token`);
    }
    const { variables, warnings } = keyVariables(all, this.#options);
    this.#hadKeys = all.map(({ items }) => items.length > 0);
    this.#warnOnce([...empty, ...warnings]);
    return variables;
  }

  /**
   * Resolves with the new variables once a batch of changes has made them differ from `current`.
   * Failures only warn, because a program should outlast an outage of the cluster. It rejects if
   * the credentials are refused twice in a row, after which no change would ever be seen.
   */
  async changedFrom(current: Variables, signal: AbortSignal): Promise<Variables> {
    for (let hasFailed = false, refusals = 0;;) {
      try {
        if (!hasFailed) await this.#untilBatchEnds(signal);
        const variables = await this.read(signal);
        const isSame = variables.size === current.size &&
          variables.entries().every(([name, value]) => current.get(name) === value);
        [hasFailed, refusals] = [false, 0];
        if (isSame) continue;
        this.#failure = undefined;
        return variables;
      } catch (error) {
        signal.throwIfAborted();
        if (!(error instanceof KevaError || error instanceof CommandError)) throw error;
        refusals = isLockedOut(error) ? refusals + 1 : 0;
        if (refusals > 1) throw error;
        const warning = `the program keeps its variables: ${error.message}`;
        if (this.#failure !== warning) warn(this.#context, this.#failure = warning);
        hasFailed = error instanceof KevaError;
        await unlessAborted(sleep(this.#context.ports.clock, RETRY_MS), signal);
      }
    }
  }

  async #itemsUnder(
    prefix: Uint8Array,
    options: { readonly revision: number; readonly signal: AbortSignal },
  ): Promise<PrefixItems> {
    const { client, ownKey = EMPTY } = this.#options;
    const items = [];
    let bytes = 0;
    for await (const { key, value = EMPTY } of client.list({ prefix, values: true, ...options })) {
      if (!bytesEqual(key, ownKey)) items.push({ key, value });
      bytes += key.length + value.length;
      if (bytes <= limits.configurationBytesMax) continue;
      const most = bytesText(limits.configurationBytesMax);
      throw new CommandError(`${printedKey(prefix)} has more than ${most}; name a longer prefix`);
    }
    return { prefix, items };
  }

  /** Waits for a change after the last read, and then for a pause. */
  async #untilBatchEnds(outer: AbortSignal): Promise<void> {
    const { client, prefixes } = this.#options;
    const { clock } = this.#context.ports;
    const ended = new AbortController();
    const signal = AbortSignal.any([outer, ended.signal]);
    const timers: { latest?: Timer; quiet?: Timer } = {};
    const onInterrupted = ({ message }: Error) =>
      warn(this.#context, `changes cannot be seen until a node answers again: ${message}`);
    const watches = prefixes.map(async (prefix) => {
      const from = this.#revision + 1;
      for await (const { kind } of client.watch({ prefix, from, signal, onInterrupted })) {
        if (kind === "progress" || signal.aborted) continue;
        timers.latest ??= clock.after(BATCH_MS_MAX, () => ended.abort());
        timers.quiet?.cancel();
        timers.quiet = clock.after(QUIET_MS, () => ended.abort());
      }
    });
    try {
      await Promise.all(watches);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      ended.abort();
      for (const timer of Object.values(timers)) timer.cancel();
      await Promise.allSettled(watches);
    }
  }

  #warnOnce(warnings: readonly string[]): void {
    for (const text of warnings) if (!this.#warnings.has(text)) warn(this.#context, text);
    this.#warnings = new Set(warnings);
  }
}
