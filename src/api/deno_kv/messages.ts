/** The messages of KV Connect, and its limits, which match those of Deno's local database. */

export const LIMITS = {
  keyBytes: 2_048,
  valueBytes: 65_536,
  ranges: 10,
  /** The most entries that one read may ask for, over all of its ranges. */
  entries: 1_000,
  checks: 100,
  mutations: 1_000,
  /** The most bytes that the keys and values of one write may have together. */
  writeBytes: 819_200,
  watchedKeys: 10,
} as const;

export const ValueEncoding = { v8: 1, u64: 2, bytes: 3 } as const;
export const MutationType = { set: 1, delete: 2, sum: 3, max: 4, min: 5, setStamped: 9 } as const;
export const Status = { success: 1, checkFailed: 2 } as const;

export const ENTRY = {
  key: [1, "bytes"],
  value: [2, "bytes"],
  encoding: [3, "int"],
  versionstamp: [4, "bytes"],
} as const;

const RANGE = {
  start: [1, "bytes"],
  end: [2, "bytes"],
  limit: [3, "int"],
  reverse: [4, "bool"],
} as const;
export const READ_INPUT = { ranges: [1, RANGE, LIMITS.ranges] } as const;
export const READ_OUTPUT = {
  ranges: [1, { entries: [1, ENTRY, LIMITS.entries] }, LIMITS.ranges],
  isStronglyConsistent: [4, "bool"],
  status: [8, "int"],
} as const;

export const MUTATION = {
  key: [1, "bytes"],
  value: [2, { data: [1, "bytes"], encoding: [2, "int"] }],
  type: [3, "int"],
  expireAtMs: [4, "int"],
  sumMin: [5, "bytes"],
  sumMax: [6, "bytes"],
  sumClamp: [7, "bool"],
} as const;
export const WRITE_INPUT = {
  checks: [1, { key: [1, "bytes"], versionstamp: [2, "bytes"] }, LIMITS.checks],
  mutations: [2, MUTATION, LIMITS.mutations],
  enqueues: [3, {}, LIMITS.mutations],
} as const;
export const WRITE_OUTPUT = {
  status: [1, "int"],
  versionstamp: [2, "bytes"],
  failedChecks: [4, "int", LIMITS.checks],
} as const;

export const WATCH_INPUT = { keys: [1, { key: [1, "bytes"] }, LIMITS.watchedKeys] } as const;
export const WATCH_OUTPUT = {
  status: [1, "int"],
  keys: [2, { changed: [1, "bool"], entry: [2, ENTRY] }, LIMITS.watchedKeys],
} as const;
