/** The variables that the keys under some prefixes give, now and after changes. */

import {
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
import { wasLastKeyDeletedAlone } from "./emptied_prefix.ts";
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
  readonly partial?: true | undefined;
  /** Whether `keva run` itself writes this key, which then is no variable. */
  readonly isOwn: (key: Uint8Array) => boolean;
};

export class KeyEnvironment {
  readonly #app: App;
  readonly #options: KeyEnvironmentOptions;
  /** The warnings of the last read, which are not repeated. */
  #warnings = new Set<string>();
  /** Whether each prefix had keys when the program first worked. One that had none is optional. */
  #hadKeys: readonly boolean[] | undefined;
  /** The items with which the program last worked. */
  #working: readonly PrefixItems[] = [];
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
      [this.#latest, this.#revision] = [await this.#readingOf(all, { revision, signal }), revision];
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
    return await this.#readingOf(all, { revision, signal });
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

  async #readingOf(all: PrefixItems[], options: ReadOptions): Promise<Reading> {
    const kept: string[] = [];
    for (const [at, { prefix, items }] of all.entries()) {
      if (items.length > 0 || !this.#hadKeys?.[at]) continue;
      if (await this.#isPlainDeletion(at, options)) continue;
      all[at] = this.#working[at] as PrefixItems;
      kept.push(
        `all keys under ${printedKey(prefix)} are gone, so the program keeps ` +
          "their variables; restore them all at once with keva revert, or start keva run again " +
          "to drop them",
      );
    }
    const empty = all.filter(({ items }) => items.length === 0)
      .map(({ prefix }) => `no key begins with ${printedKey(prefix)}`);
    if (all.length > 0 && empty.length === all.length) {
      throw new CommandError(`${empty.join("\n")}; check the prefix`);
    }
    const variables = keyVariables(all, this.#options);
    this.#warnOnce([...kept, ...empty]);
    return { variables, revision: options.revision, sources: all };
  }

  /** Whether an empty prefix should lose its variables, as after the last override of a host. */
  async #isPlainDeletion(at: number, options: ReadOptions): Promise<boolean> {
    const { prefix, items } = this.#working[at] as PrefixItems;
    if (items.length === 0) return true;
    const { client, isOwn } = this.#options;
    // A read during the program's first start may have found the prefix empty already.
    const since = this.#latest.sources[at]?.items.length ? this.#latest.revision : 0;
    if (!await wasLastKeyDeletedAlone(client, { ...options, prefix, isOwn, since })) return false;
    // The answer has to outlast the history.
    this.#working = this.#working.with(at, { prefix, items: [] });
    return true;
  }

  /** Call it when the program works with a reading. */
  accept({ sources }: Reading): void {
    this.#hadKeys ??= sources.map(({ items }) => items.length > 0);
    this.#working = sources;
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

  #warnOnce(warnings: readonly string[]): void {
    for (const text of warnings) if (!this.#warnings.has(text)) this.#app.warn(text);
    this.#warnings = new Set(warnings);
  }
}
