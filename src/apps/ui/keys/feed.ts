/**
 * The latest changes under a prefix, from the history and then from a watch. When they come faster
 * than anybody can read, the watch is ended and begun again later, so that neither node nor browser
 * works for nothing. Every gap is marked.
 */

import { bytesEqual, bytesText, escapedValuePreview } from "../../../base/mod.ts";
import type { KevaClient, KevaError } from "../../../client/mod.ts";
import { authorText } from "../common/format.ts";
import { type KeyReadContext, readChanges } from "../common/reader.ts";
import { pause } from "../common/clock.ts";
import { asKevaError, POLL_MS } from "../common/poll.ts";

const ENTRIES_MAX = 50;
const PREVIEW_BYTES = 80;
/** More events or bytes than these within {@link POLL_MS} end the watch. */
const EVENTS_MAX = 200;
const BYTES_MAX = 2 ** 20;
/** The view is told about changes in batches, at most this often. */
const BATCH_MS = 200;
const AFTER_ERROR_MS = 10_000;

type Change = {
  readonly kind: "put" | "delete";
  readonly key: Uint8Array;
  readonly revision: number;
  readonly preview: string;
  /** Undefined until it is read from the history, because a watch does not tell it. */
  readonly author?: string;
};

export type Entry = (Change | { readonly kind: "gap" }) & {
  readonly id: number;
  readonly atMs: number;
};

export class ChangeFeed {
  /** The latest changes and gaps, newest first. */
  entries: readonly Entry[] = [];
  /** Why the watch was refused. */
  error: KevaError | undefined;
  /** Whether changes arrive too fast to show them all. */
  isSampling = false;
  readonly #onChange: () => void;
  /** The revision up to which the history was read, until the first watch continues from there. */
  #pastUntil: Promise<number | undefined> | undefined;
  #hasReadPast = false;
  #count = 0;
  #batch: ReturnType<typeof setTimeout> | undefined;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /** Shows the changes from before the page was opened. Only the first call does anything. */
  readPast(reader: KeyReadContext, prefix: Uint8Array): void {
    if (this.#hasReadPast) return;
    this.#hasReadPast = true;
    const read = async () => {
      const until = await reader.client.revision({ consistency: reader.consistency });
      const changes = await readChanges(reader, { prefix, limit: ENTRIES_MAX });
      this.entries = changes.filter(({ revision }) => revision <= until).map((change) => ({
        ...change,
        preview: change.kind === "put" ? `(${bytesText(change.bytes)})` : "",
        author: authorText(change),
        id: this.#count++,
        atMs: change.timeMs,
      }));
      this.#announce();
      return until;
    };
    // The watch shows the same error, if it lasts.
    this.#pastUntil = read().catch(() => undefined);
  }

  /** Adds the authors of the changes that the watch has brought. */
  async readAuthors(reader: KeyReadContext, prefix: Uint8Array): Promise<void> {
    const lacking = this.entries.filter((one) => one.kind !== "gap" && one.author === undefined);
    const oldest = lacking.at(-1);
    if (oldest === undefined || oldest.kind === "gap") return;
    const options = { prefix, since: Math.max(1, oldest.revision - 1), limit: 2 * ENTRIES_MAX };
    const changes = await readChanges(reader, options).catch(() => []);
    this.entries = this.entries.map((one) => {
      if (one.kind === "gap" || !lacking.includes(one)) return one;
      const found = changes.find(({ revision, key }) =>
        revision === one.revision && bytesEqual(key, one.key)
      );
      return { ...one, author: found ? authorText(found) : "", atMs: found?.timeMs ?? one.atMs };
    });
    this.#announce();
  }

  /** Follows the changes until the signal aborts. */
  async follow(client: KevaClient, prefix: Uint8Array, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const after = await this.#pastUntil;
      if (signal.aborted) return;
      this.#pastUntil = undefined;
      if (after === undefined && this.entries[0] !== undefined && this.entries[0].kind !== "gap") {
        this.#add({ kind: "gap" });
      }
      this.error = undefined;
      this.#announce();
      try {
        await this.#watch(client, {
          prefix,
          signal,
          ...after !== undefined && { after: String(after) },
        });
      } catch (error) {
        this.error = asKevaError(error);
        this.#announce();
      }
      await pause(this.error === undefined ? POLL_MS : AFTER_ERROR_MS, signal);
    }
  }

  async #watch(client: KevaClient, options: Parameters<KevaClient["watch"]>[0]): Promise<void> {
    let period = { sinceMs: performance.now(), events: 0, bytes: 0 };
    const calm = setTimeout(() => {
      this.isSampling = false;
      this.#announce();
    }, POLL_MS);
    try {
      for await (const event of client.watch(options)) {
        if (event.kind === "reset") return;
        if (event.kind !== "put" && event.kind !== "delete") continue;
        const { kind, key, revision } = event;
        const preview = kind === "put" ? escapedValuePreview(event.value, PREVIEW_BYTES) : "";
        this.#add({ kind, key, revision, preview });
        if (performance.now() - period.sinceMs > POLL_MS) {
          period = { sinceMs: performance.now(), events: 0, bytes: 0 };
        }
        period.bytes += kind === "put" ? event.value.length : 0;
        if (++period.events > EVENTS_MAX || period.bytes > BYTES_MAX) {
          this.isSampling = true;
          return;
        }
      }
    } finally {
      clearTimeout(calm);
    }
  }

  #add(entry: Change | { readonly kind: "gap" }): void {
    const added = { ...entry, id: this.#count++, atMs: Date.now() };
    this.entries = [added, ...this.entries.slice(0, ENTRIES_MAX - 1)];
    this.#announce();
  }

  #announce(): void {
    this.#batch ??= setTimeout(() => {
      this.#batch = undefined;
      this.#onChange();
    }, BATCH_MS);
  }
}
