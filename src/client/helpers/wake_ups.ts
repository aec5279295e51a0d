/** Tells a polling loop when to read again: after a watch reports a change, and at intervals. */

import { pause } from "../deadline.ts";
import { KevaError } from "../error.ts";
import type { WatchEvent, WatchOptions } from "../types.ts";

export type WatchClient = { watch(options: WatchOptions): AsyncIterable<WatchEvent> };

type WakeUpOptions = {
  readonly prefix: Uint8Array;
  readonly intervalMs: number;
  readonly signal: AbortSignal | undefined;
};

/**
 * Yields when a watch of `prefix` has begun, after changes, and at least every `intervalMs`. A
 * watch alone is not enough: its node may be frozen or cut off, or the caller may lack the
 * permission.
 */
export async function* ticksOnChangeOrInterval(
  client: WatchClient,
  { prefix, intervalMs, signal }: WakeUpOptions,
): AsyncGenerator<void, void, void> {
  const ending = new AbortController();
  let waking = new AbortController();
  const wake = (): void => waking.abort();
  const watched = watchFor(client, { prefix, intervalMs, signal: ending.signal }, wake);
  signal?.addEventListener("abort", wake);
  try {
    while (!signal?.aborted) {
      await pause(intervalMs, waking.signal);
      waking = new AbortController();
      if (!signal?.aborted) yield;
    }
  } finally {
    signal?.removeEventListener("abort", wake);
    ending.abort();
    await watched;
  }
}

async function watchFor(
  client: WatchClient,
  { prefix, intervalMs, signal }: WakeUpOptions & { readonly signal: AbortSignal },
  wake: () => void,
): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const { kind, id } of client.watch({ prefix, initial: true, signal })) {
        if (id !== undefined && kind !== "progress") wake(); // initial items have no id
      }
    } catch (error) {
      if (!isTransient(error)) return;
      await pause(intervalMs, signal);
    }
  }
}

/** The result of a read, or undefined if the cluster cannot answer at the moment. */
export async function ignoreTransientError<T>(read: Promise<T>): Promise<T | undefined> {
  try {
    return await read;
  } catch (error) {
    if (isTransient(error)) return;
    throw error;
  }
}

/**
 * Whether a failure may pass, so that the request is worth repeating. That includes TLS failures,
 * which a dying node can cause. Only a node's refusal of the request itself is final.
 */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof KevaError)) return false;
  const { code, isTemporary } = error;
  return isTemporary || ["tlsFailed", "aborted", "revisionCompacted"].includes(code);
}
