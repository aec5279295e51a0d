/** The variables that the keys under some prefixes give, now and after changes. */

import {
  bytesEqual,
  bytesText,
  CommandError,
  EMPTY,
  limits,
  printedKey,
  sleep,
  unlessAborted,
} from "../../base/mod.ts";
import { isLockKey } from "../../model/mod.ts";
import { coversPrefix, type KevaClient, KevaError, overlapsPrefix } from "../../client/mod.ts";
import { allKeysText, type App, failUnlessAccepted, forbidden } from "../common/mod.ts";
import { BATCH_MS_MAX, batchesOf, QUIET_MS } from "./batches.ts";
import {
  changedNames,
  keyVariables,
  type PrefixItems,
  type VariableOptions,
  type Variables,
} from "./key_variables.ts";
import { persist } from "./persistence.ts";

/** The program is down during a refresh, so an outage must not hold it up. */
const REFRESH_MS_MAX = 2_000;

export type Reading = {
  readonly variables: Variables;
  /** The latest revision that is known to give them, and so the last to leave the history. */
  revision: number;
  readonly sources: readonly PrefixItems[];
};

/** An earlier revision for some prefixes, which are in hex. */
export type Rollback = { readonly revision: number; readonly prefixes: ReadonlySet<string> };

type ReadOptions = { readonly revision: number; readonly signal: AbortSignal };

export type KeyEnvironmentOptions = VariableOptions & {
  readonly client: KevaClient;
  readonly prefixes: readonly Uint8Array[];
  /** The prefixes that may be without keys. */
  readonly optional: readonly Uint8Array[];
  readonly partial?: true | undefined;
  /** Whether `keva run` itself writes this key, which then is no variable. */
  readonly isOwn: (key: Uint8Array) => boolean;
};

export class KeyEnvironment {
  readonly #app: App;
  readonly #options: KeyEnvironmentOptions;
  /** The last reading, and the last revision that was read, which may have given no variables. */
  #latest: Reading = { variables: new Map(), revision: 0, sources: [] };
  #revision = 0;

  constructor(app: App, options: KeyEnvironmentOptions) {
    this.#app = app;
    this.#options = options;
  }

  /** Reads all prefixes at one revision, so that no program gets half of a transaction. */
  async read(signal: AbortSignal): Promise<Reading> {
    const revision = await this.#options.client.revision({ signal });
    try {
      const all: PrefixItems[] = [];
      for (const prefix of this.#options.prefixes) {
        all.push(await this.#itemsUnder(prefix, { revision, signal }));
      }
      [this.#latest, this.#revision] = [this.#readingOf(all, revision), revision];
      return this.#latest;
    } catch (error) {
      // The next watch begins after this revision, so a read that was cut short must not count.
      if (error instanceof CommandError) this.#revision = revision;
      throw error;
    }
  }

  /** The watch begins only after the program has started, which is too late for a refusal. */
  async checkWatchable(signal: AbortSignal): Promise<void> {
    const { client, prefixes, partial } = this.#options;
    const { watch } = await client.permissions({ signal });
    const denied = prefixes.find((prefix) =>
      !(partial ? overlapsPrefix : coversPrefix)(watch, prefix)
    );
    if (denied) throw forbidden(`you may not watch ${allKeysText(denied)}, which restarts need`);
  }

  /** Like `read`, but if keys were written since the last one, it waits for a pause. */
  async readAfterPause(signal: AbortSignal): Promise<Reading> {
    const { clock } = this.#app.ports;
    for (const endsAt = clock.now() + BATCH_MS_MAX;;) {
      const [last, next] = [this.#latest, await this.read(signal)];
      const isSame = changedNames(last.variables, next.variables).length === 0 &&
        !next.sources.some(({ items }) =>
          items.some(({ revision = 0 }) => revision > last.revision)
        );
      if (isSame || clock.now() >= endsAt) return next;
      await unlessAborted(sleep(clock, QUIET_MS), signal);
    }
  }

  /** `newest`, but with the keys that some of its prefixes had at an earlier revision. */
  async rolledBack(
    newest: Reading,
    { revision, prefixes }: Rollback,
    signal: AbortSignal,
  ): Promise<Reading> {
    const all: PrefixItems[] = [];
    for (const source of newest.sources) {
      const isNamed = prefixes.has(source.prefix.toHex());
      all.push(isNamed ? await this.#itemsUnder(source.prefix, { revision, signal }) : source);
    }
    return this.#readingOf(all, revision);
  }

  /**
   * The newest variables, or `known` if the cluster is slow or a batch of changes is still open.
   * `changedFrom` then finds those changes, and reports failures.
   */
  async refreshed(known: Reading, outer: AbortSignal): Promise<Reading> {
    const [{ clock }, late] = [this.#app.ports, new AbortController()];
    const timer = clock.after(REFRESH_MS_MAX, () => late.abort());
    const signal = AbortSignal.any([outer, late.signal]);
    try {
      return await this.readAfterPause(signal);
    } catch {
      [this.#revision, this.#latest] = [known.revision, known];
      return known;
    } finally {
      timer.cancel();
    }
  }

  /** An empty prefix is misspelled or wiped, and the program would get the defaults in its place. */
  #readingOf(sources: PrefixItems[], revision: number): Reading {
    const empty = sources.find(({ prefix, items }) =>
      items.length === 0 && !this.#options.optional.some((one) => bytesEqual(one, prefix))
    );
    if (empty) {
      throw new CommandError(
        `no key begins with ${printedKey(empty.prefix)}; check the prefix, restore its keys, ` +
          "or name it with --optional if it may be empty",
      );
    }
    return { variables: keyVariables(sources, this.#options), revision, sources };
  }

  /** Resolves with the new variables once a batch of changes has made them differ from `current`. */
  async changedFrom(current: Reading, signal: AbortSignal): Promise<Reading> {
    const differs = () => changedNames(current.variables, this.#latest.variables).length > 0;
    const meanwhile = "the program keeps its variables";
    while (true) {
      if (!differs()) current.revision = this.#latest.revision;
      const next = await persist(this.#app, { meanwhile, signal }, async (failure) => {
        const isDue = failure ? failure instanceof KevaError : differs();
        if (!isDue) await this.#untilBatchEnds(current, signal);
        return await (isDue ? this.readAfterPause(signal) : this.read(signal)).catch((error) => {
          // `persist` repeats no message, but this is a further change that the program misses.
          if (error instanceof CommandError && error.message === failure?.message) {
            this.#app.warn(`${meanwhile}: ${error.message}`);
          }
          throw error;
        });
      });
      if (differs()) return next;
    }
  }

  async #itemsUnder(
    prefix: Uint8Array,
    options: ReadOptions,
  ): Promise<PrefixItems> {
    const { client, isOwn } = this.#options;
    const items = [];
    let bytes = 0;
    const onPartial = failUnlessAccepted(prefix, this.#options);
    for await (const item of client.list({ prefix, values: true, onPartial, ...options })) {
      const { key, value = EMPTY, contentType, lease, revision } = item;
      // A program that takes a lock under its prefix would otherwise restart itself.
      if (!isOwn(key) && !isLockKey(key, lease)) items.push({ key, value, contentType, revision });
      bytes += key.length + value.length;
      if (bytes <= limits.configurationBytesMax) continue;
      const most = bytesText(limits.configurationBytesMax);
      throw new CommandError(`${printedKey(prefix)} has more than ${most}; name a longer prefix`);
    }
    return { prefix, items };
  }

  /** Waits for a change after the last read, and then for a pause. */
  async #untilBatchEnds(current: Reading, signal: AbortSignal): Promise<void> {
    const { client, prefixes, isOwn: ignores } = this.#options;
    const { clock } = this.#app.ports;
    const onInterrupted = ({ message }: Error) =>
      this.#app.warn(`changes cannot be seen until a node answers again: ${message}`);
    const options = { from: this.#revision + 1, transactions: true, onInterrupted };
    const watch = (signal: AbortSignal) =>
      prefixes.map((prefix) =>
        client.watch({
          ...options,
          prefix,
          signal,
          onPartial: failUnlessAccepted(prefix, this.#options),
        })
      );
    for await (const { first } of batchesOf(watch, { clock, signal, ignores })) {
      if ("key" in first && current.revision === this.#revision) {
        current.revision = first.revision - 1;
      }
      return;
    }
  }
}
