/**
 * How a node divides its memory. Everything that clients or other nodes can make it hold has a share,
 * and the limits that depend on the memory follow from the shares. The shares add up to the whole.
 * `deno task overload` fills all of them at once.
 */

import { limits } from "./limits.ts";
import { withReserve } from "./pool.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** The least memory in which a node works. */
export const MEMORY_BYTES_MIN = 256 * MIB;

/** The memory that one of each takes, as measured with TLS. */
export const MEMORY_COSTS = {
  http1Connection: 32 * KIB,
  http2Connection: 72 * KIB,
  /** A stream of HTTP/2 or a pipelined request, with its handler. */
  stream: 12 * KIB,
  watch: 2 * KIB,
  lease: 400,
  /** While its answer is built. A sorted range takes the most. */
  longRead: 3 * MIB,
  /** An operation in protobuf and a value in JSON, with what the command makes of them. */
  operation: KIB,
  jsonValue: 256,
  /** A body is copied into a command. */
  bodyByte: 2,
} as const;

/** A connection as most clients use it: for a watch, and for one request at a time. */
const USUAL_CONNECTION_BYTES = MEMORY_COSTS.http2Connection + 2 * MEMORY_COSTS.stream;
/** Answers that have begun may grow to this multiple of their pool before any is cut off. */
export const ANSWERS_MULTIPLE_MAX = 2;
/**
 * The leader holds the writes of three nodes, and has copies of them in its messages, in the frame
 * for its disk and among the unwritten values.
 */
const WRITE_COPIES = 8;
/** A byte of keys takes a quarter more in the indexes. */
const INDEXED_KEY = 1 + 1 / 4;
/**
 * Leases and remembered requests add an eighth each (`state/kv/quota.ts`). All that exists twice
 * while a snapshot is loaded or written.
 */
const KEY_COPIES = 2 * (INDEXED_KEY + 2 / 8);

/**
 * A share has `leastMib` in the least memory, and `growth` of all further memory, until its limit has
 * reached the ceiling in `limits.ts`. It is at least as large as `values` of the largest size.
 */
type Share = {
  readonly leastMib: number;
  readonly growth: number;
  readonly values?: number;
};

export const MEMORY_SHARES = {
  /** The program's code, and the kernel's tables. */
  system: { leastMib: 32, growth: 0.005 },
  /** The runtime, and the newest history. */
  runtime: { leastMib: 82, growth: 0 },
  garbage: { leastMib: 24, growth: 0.03 },
  connections: { leastMib: 16, growth: 0.08 },
  /** Unfinished TLS handshakes. */
  handshakes: { leastMib: 2, growth: 0.005 },
  /** HTTP/2 streams. */
  streams: { leastMib: 4, growth: 0.02 },
  watches: { leastMib: 4, growth: 0.03 },
  /** Request bodies. */
  bodies: { leastMib: 32, growth: 0.05, values: 8 },
  /** Unread answers. */
  answers: { leastMib: 12, growth: 0.03, values: 8 },
  /** Writes on their way to all disks. */
  log: { leastMib: 16, growth: 0.03, values: 10 },
  /** Cached values. */
  cache: { leastMib: 4, growth: 0.02 },
  /** Keys, leases and idempotency keys, twice. */
  state: { leastMib: 28, growth: 0 },
} as const satisfies Record<string, Share>;

/** The part of the state's share that keys do not use yet. Connections may borrow it. */
export function unusedByKeys({ keyBytesMax }: MemoryBudget, usedKeyBytes: number): number {
  return keyBytesMax < Infinity ? Math.max(0, keyBytesMax - usedKeyBytes) * 2 * INDEXED_KEY : 0;
}

export type ShareName = keyof typeof MEMORY_SHARES;

export type MemoryNeeds = {
  /** Undefined if it is not known. All limits are then at their ceilings. */
  readonly memoryBytes?: number | undefined;
  readonly cacheBytes?: number | undefined;
  readonly valueBytesMax?: number | undefined;
  readonly connectionsMax?: number | undefined;
};

export type MemoryBudget = ReturnType<typeof memoryBudget>;

export function memoryBudget(needs: MemoryNeeds = {}) {
  const { memoryBytes = Infinity, valueBytesMax = limits.valueBytesMax } = needs;
  const connectionsMax = Math.max(needs.connectionsMax ?? 0, limits.connectionsMax);
  const furtherBytes = Math.max(0, memoryBytes - MEMORY_BYTES_MIN);
  const shares = {} as Record<ShareName, number>;
  /** Sets a share, and returns how many things of `bytesEach` fit into it. */
  const divide = (name: ShareName, bytesEach = 1, ceiling = Infinity): number => {
    const { leastMib, growth, values = 0 }: Share = MEMORY_SHARES[name];
    const grownBytes = leastMib * MIB + (growth && growth * furtherBytes);
    const count = Math.floor(Math.max(grownBytes, values * valueBytesMax) / bytesEach);
    shares[name] = Math.min(count, ceiling) * bytesEach;
    return Math.min(count, ceiling);
  };
  const pooled = (bytes: number) => withReserve(4 * bytes) / 4;
  for (const name of ["system", "runtime", "garbage"] as const) divide(name);
  const limited = {
    // The share may grow to twice the usual need, for the buffers of connections with long requests.
    connectionsMax: divide("connections", USUAL_CONNECTION_BYTES, 2 * connectionsMax),
    handshakesMax: divide("handshakes", MEMORY_COSTS.http1Connection, limits.halfOpenClientsMax),
    streamsMax: divide("streams", pooled(MEMORY_COSTS.stream), limits.streamsMax),
    watchesMax: divide("watches", pooled(MEMORY_COSTS.watch), limits.watchesMax),
    bodyBytesMax: divide("bodies", pooled(MEMORY_COSTS.bodyByte), limits.bodyBytesInFlightMax),
    unsentBytesMax: divide("answers", ANSWERS_MULTIPLE_MAX, limits.unsentBytesMax),
    writeBytesMax: divide("log", WRITE_COPIES, limits.writeBytesMax),
  };
  divide("cache", 1, limits.valueCacheBytes);
  if (needs.cacheBytes !== undefined) shares.cache = Math.min(needs.cacheBytes, memoryBytes / 2);
  const othersBytes = Object.values(shares).reduce((sum, bytes) => sum + bytes, 0);
  const leastBytes = divide("state");
  shares.state = memoryBytes < Infinity
    ? Math.max(leastBytes, memoryBytes - othersBytes)
    : Infinity;
  // The larger these shares are, the more garbage one turn of the event loop can leave.
  const untilCollectedBytes = (["bodies", "answers", "log"] as const).reduce(
    (sum, name) => sum + Math.max(0, shares[name] - MEMORY_SHARES[name].leastMib * MIB),
    shares.garbage / 2,
  );
  return {
    ...limited,
    shares: shares as Readonly<typeof shares>,
    keyBytesMax: Math.floor(shares.state / KEY_COPIES / MIB) * MIB,
    /** Above this, garbage is collected at once. The rest is for what piles up until then. */
    markBytes: memoryBytes - (memoryBytes < Infinity ? shares.system + untilCollectedBytes : 0),
    /** By how much the shares exceed the memory, because that is too little. */
    lackingBytes: memoryBytes < Infinity ? Math.max(0, othersBytes + leastBytes - memoryBytes) : 0,
  };
}
