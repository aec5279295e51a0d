/** Sources of requests: as fast as possible, or at a fixed rate. */

import { concat } from "../../src/base/mod.ts";
import { BATCH_KEYS, type Data, KEY_BYTES, keysOf, type Workload } from "../workload.ts";
import type { Request, Source } from "./clients.ts";
import { BEAT_MS, beats } from "./metronome.ts";

/** A source that continues until `end` is called. */
export type Endless = { readonly source: Source; end(): void };

/** Writes each key once. */
export function eachKey(data: Data): Source {
  const keyAt = keyReader(data);
  let written = 0;
  return () => {
    if (written >= data.keys) return null;
    const key = keyAt(written, 1);
    written += key.length / KEY_BYTES;
    return { operation: "write", key, dueAt: performance.now() };
  };
}

export function requestsOf(workload: Workload): Endless {
  const { data, readShare, hot, perSecond } = workload;
  const keyAt = keyReader(data);
  const keys = hot ? 1 : data.keys;
  const draw = (dueAt: number): Request => ({
    operation: Math.random() < readShare ? "read" : "write",
    key: keyAt(below(keys), data.batched ? 1 + below(keys / BATCH_KEYS - 1) : 1),
    dueAt,
  });
  return perSecond === null ? closedLoop(draw) : paced(draw, perSecond);
}

type Draw = (dueAt: number) => Request;

/** Requests are due as soon as a client is free. */
function closedLoop(draw: Draw): Endless {
  let ended = false;
  return {
    source: () => ended ? null : draw(performance.now()),
    end: () => void (ended = true),
  };
}

/**
 * Requests are due at a fixed rate. If no client is free, they wait, and this time counts as latency.
 * So a pause of the system affects all requests that were due during it.
 */
function paced(draw: Draw, perSecond: number): Endless {
  const startedAt = performance.now();
  const dueAt = (number: number): number =>
    startedAt + Math.ceil(number * 1000 / perSecond / BEAT_MS) * BEAT_MS;
  const free: ((request: Request | null) => void)[] = [];
  let given = 0;
  let ended = false;
  const isDue = (): boolean => dueAt(given) <= performance.now();
  void beats(() => {
    while (free.length > 0 && (ended || isDue())) {
      free.shift()?.(ended ? null : draw(dueAt(given++)));
    }
    return !ended;
  });
  return {
    source: () => {
      if (ended) return null;
      return isDue() ? draw(dueAt(given++)) : new Promise((resolve) => free.push(resolve));
    },
    end: () => void (ended = true),
  };
}

function below(limit: number): number {
  return Math.floor(Math.random() * limit);
}

/** Millions of keys take seconds to compute, which must not delay each round. */
const computed = new Map<string, Uint8Array>();

/** Returns the key with a number. For batched data, further keys follow at distances of `step`. */
function keyReader(data: Data): (number: number, step: number) => Uint8Array {
  const name = `${data.keys} ${data.valueBytes} ${data.grouped}`;
  const bytes = computed.get(name) ?? keysOf(data);
  computed.set(name, bytes);
  const keyAt = (number: number) => bytes.subarray(number * KEY_BYTES, (number + 1) * KEY_BYTES);
  if (!data.batched) return keyAt;
  return (number, step) =>
    concat(Array.from({ length: BATCH_KEYS }, (_, i) => keyAt((number + i * step) % data.keys)));
}
