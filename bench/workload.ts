/** Describes the requests of clients and their data. */

export type Operation = "write" | "read";

/** A set of keys whose values have the same length. */
export type Data = {
  readonly keys: number;
  /** Two sets with different lengths have no common keys. */
  readonly valueBytes: number;
  /** Whether each `GROUP_KEYS` keys have a prefix of `PREFIX_BYTES` in common. */
  readonly grouped?: true;
  /** Whether each request is a transaction that writes `BATCH_KEYS` keys. For etcd's API only. */
  readonly batched?: true;
};

export type Setup = "secure" | "2 ms apart" | "30 ms apart" | "one node";

export const RUNTIMES = ["Node", "Deno", "Bun"] as const;
export type Runtime = typeof RUNTIMES[number];

export type Workload = {
  readonly data: Data;
  /** The share of reads: 0 for writes only, 1 for reads only. */
  readonly readShare: number;
  /** The number of clients. Each sends one request at a time. They are distributed over all nodes. */
  readonly clients: number;
  /** Whether all clients use the same key, instead of random ones. */
  readonly hot: boolean;
  /** The fixed rate of requests. Null if each client sends the next one after its answer. */
  readonly perSecond: number | null;
  /** How the cluster differs from three nodes with default settings. */
  readonly setup?: Setup;
  /**
   * What a request through etcd's API does. `key`: it reads or writes one key. `prefix`: it reads the
   * key's group. `compare`: it writes if the key has the revision of its last write. `watch`: it
   * writes, and ends when `WATCHES` watches have received the event.
   */
  readonly grpc?: "key" | "prefix" | "compare" | "watch";
  /** The runtime on which all clients share one instance of the system's library for JavaScript. */
  readonly library?: Runtime;
  /** Whether a write of the library reads a number, and stores the next one unless it has changed. */
  readonly updates?: true;
};

export const VALUE_BYTES = 256;
export const GROUP_KEYS = 100;
/** With values of 4 KiB, a transaction fits into the default window of an HTTP/2 stream. */
export const BATCH_KEYS = 8;
export const WATCHES = 1_000;

const KIB = 1024;

/** A unique name with all properties of the workload. */
export function workloadName(workload: Workload): string {
  const { data, clients, hot, perSecond, setup, library } = workload;
  const size = data.valueBytes === VALUE_BYTES ? "" : ` of ${data.valueBytes / KIB} KiB`;
  const kind = workload.grpc === undefined ? kindOf(workload) : `gRPC ${callOf(workload)}`;
  const what = `${setup ? `${setup}, ` : ""}${kind}${size}${hot ? " of one key" : ""}` +
    (library ? ` on ${library}` : "");
  if (perSecond !== null) return `${what} at ${perSecond.toLocaleString("en")}/s`;
  return `${what}, ${clients} client${clients === 1 ? "" : "s"}`;
}

function kindOf({ readShare, updates }: Workload): string {
  if (updates) return "updates";
  if (readShare === 0) return "writes";
  if (readShare === 1) return "reads";
  const reads = Math.round(readShare * 100);
  return `reads and writes ${reads}/${100 - reads}`;
}

function callOf({ grpc, readShare }: Workload): string {
  if (grpc === "prefix") return `ranges of ${GROUP_KEYS} items`;
  if (grpc === "compare") return "compare-and-puts";
  if (grpc === "watch") return `${WATCHES.toLocaleString("en")} watches`;
  return readShare === 0 ? "puts" : "ranges";
}

/** The length of keys, which are visible ASCII. */
export const KEY_BYTES = 16;
/** It is followed by the key's number in its group, in two decimal digits. */
export const PREFIX_BYTES = KEY_BYTES - 2;

/** All keys, one after another. Like hashes, they are distributed evenly. */
export function keysOf({ keys, valueBytes, grouped }: Data): Uint8Array {
  const first = BigInt(valueBytes) << 32n;
  const hash = (i: number) => scattered(first + BigInt(i)).toString(16).padStart(KEY_BYTES, "0");
  const inGroup = (i: number) =>
    hash(Math.floor(i / GROUP_KEYS)).slice(0, PREFIX_BYTES) +
    String(i % GROUP_KEYS).padStart(2, "0");
  const [bytes, encoder] = [new Uint8Array(keys * KEY_BYTES), new TextEncoder()];
  for (let i = 0; i < keys; i++) {
    encoder.encodeInto(grouped ? inGroup(i) : hash(i), bytes.subarray(i * KEY_BYTES));
  }
  return bytes;
}

/** The finaliser of SplitMix64, a bijection, so that different numbers give different keys. */
function scattered(number: bigint): bigint {
  let x = number + 0x9e3779b97f4a7c15n;
  x = BigInt.asUintN(64, (x ^ (x >> 30n)) * 0xbf58476d1ce4e5b9n);
  x = BigInt.asUintN(64, (x ^ (x >> 27n)) * 0x94d049bb133111ebn);
  return x ^ (x >> 31n);
}
