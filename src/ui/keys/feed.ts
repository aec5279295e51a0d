/**
 * The latest changes under a prefix. When they come faster than anybody can read, the watch is
 * ended and begun again later, so that neither node nor browser works for nothing. Every gap is
 * marked.
 */

import { escapedValuePreview } from "../../base/mod.ts";
import type { KevaClient, KevaError } from "../../client/mod.ts";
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
  #count = 0;
  #batch: number | undefined;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /** Follows the changes from now on, until the signal aborts. */
  async follow(client: KevaClient, prefix: Uint8Array, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      if (this.entries[0] !== undefined && this.entries[0].kind !== "gap") {
        this.#add({ kind: "gap" });
      }
      this.error = undefined;
      this.#announce();
      try {
        await this.#watch(client, prefix, signal);
      } catch (error) {
        this.error = asKevaError(error);
        this.#announce();
      }
      await pause(this.error === undefined ? POLL_MS : AFTER_ERROR_MS, signal);
    }
  }

  async #watch(client: KevaClient, prefix: Uint8Array, signal: AbortSignal): Promise<void> {
    let period = { sinceMs: performance.now(), events: 0, bytes: 0 };
    const calm = setTimeout(() => {
      this.isSampling = false;
      this.#announce();
    }, POLL_MS);
    try {
      for await (const event of client.watch({ prefix, signal })) {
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
