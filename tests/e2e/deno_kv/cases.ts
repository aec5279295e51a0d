/**
 * Everything that a program can do with Deno KV over the network. The cases have no expectations:
 * their results are compared with those on Deno's local database.
 */

/// <reference lib="deno.unstable" />

/** `key` puts its parts under a prefix that only this case uses. */
type Case = (kv: Deno.Kv, key: (...parts: Deno.KvKeyPart[]) => Deno.KvKey) => Promise<unknown>;

const CASES = new Map<string, Case>();
const U64_MAX = 2n ** 64n - 1n;
const bytes = (length: number) => Uint8Array.from({ length }, (_, at) => at);
const upTo = (length: number) => Array.from({ length }, (_, at) => at);

const VALUES = [
  null,
  undefined,
  true,
  false,
  0,
  -0,
  1,
  -1.5,
  NaN,
  2 ** 53,
  0n,
  -(2n ** 99n),
  "",
  "text",
  "größer 🌍",
  "x".repeat(60_000),
  bytes(0),
  bytes(300),
  bytes(65_536),
  bytes(65_537),
  [1, [2]],
  { a: { b: null } },
  new Date(1e12),
  new Map([[1, "a"]]),
  new Set([1n]),
  /a+/g,
];
VALUES.forEach((value, at) =>
  CASES.set(`value ${at}`, async (kv, key) => [await kv.set(key(0), value), await kv.get(key(0))])
);

const PARTS = [
  bytes(0),
  bytes(2),
  Uint8Array.of(255),
  "",
  "a",
  "a\0",
  "a/b",
  "ä",
  -300n,
  -1n,
  0n,
  1n,
  2n ** 70n,
  -Infinity,
  -1.5,
  0,
  1,
  Infinity,
  false,
  true,
];
PARTS.forEach((part, at) =>
  CASES.set(`key ${at}`, async (kv, key) => [
    await kv.set(key(part, "below"), 0),
    await kv.get(key(part)),
    await kv.set(key(part), 1),
    await kv.get(key(part), { consistency: "eventual" }),
    await kv.delete(key(part)),
    await kv.getMany([key(part), key(part, "below")]),
  ])
);
// The prefix of a case takes 9 bytes, and a string 2 more than its length.
for (const length of [2_047, 2_048, 2_049]) {
  CASES.set(`key of ${length} bytes`, async (kv, key) => {
    const long = key("k".repeat(length - 11));
    return [await kv.set(long, 1), await kv.get(long)];
  });
}

for (const selector of ["prefix", "start", "end", "range", "empty"] as const) {
  for (const reverse of [false, true]) {
    for (const options of [{}, { limit: 1 }, { limit: 7, batchSize: 3 }, { batchSize: 1 }]) {
      CASES.set(`list ${selector} ${reverse} ${JSON.stringify(options)}`, async (kv, key) => {
        await PARTS.reduce((all, part, at) => all.set(key(part), at), kv.atomic()).commit();
        const [prefix, start, end] = [key(), key("a"), key(0)];
        const selectors = {
          prefix: { prefix },
          start: { prefix, start },
          end: { prefix, end },
          range: { start, end },
          empty: { prefix: key("none") },
        };
        return await all(kv.list(selectors[selector], { ...options, reverse }));
      });
    }
  }
}
CASES.set("list with a cursor", async (kv, key) => {
  await upTo(9).reduce((all, at) => all.set(key(at), at), kv.atomic()).commit();
  const first = kv.list({ prefix: key() }, { limit: 4 });
  return [await all(first), await all(kv.list({ prefix: key() }, { cursor: first.cursor }))];
});
CASES.set("list of 4 MiB", async (kv, key) => {
  for (const at of upTo(64)) await kv.set(key(at), bytes(65_536 - at));
  return await all(kv.list({ prefix: key() }));
});

for (const check of ["absent", "current", "old", "zero", "huge", "foreign"] as const) {
  for (const exists of [false, true]) {
    for (const then of ["set", "delete", "nothing"]) {
      CASES.set(`check ${check} ${exists} ${then}`, async (kv, key) => {
        const { versionstamp: old } = await kv.set(key(0), "old");
        const { versionstamp: current } = await kv.set(key(0), "current");
        if (!exists) await kv.delete(key(0));
        const stamps = {
          absent: null,
          current,
          old,
          zero: "0".repeat(20),
          huge: "f".repeat(20),
          foreign: current.replace(/.$/, "1"),
        };
        const write = kv.atomic().check(
          { key: key(1), versionstamp: null },
          { key: key(0), versionstamp: stamps[check] },
        );
        if (then === "set") write.set(key(0), "new").set(key(1), "other");
        if (then === "delete") write.delete(key(0));
        return [await write.commit(), await kv.getMany([key(0), key(1)])];
      });
    }
  }
}

for (const how of ["sum", "min", "max"] as const) {
  for (const stored of [null, 0n, 5n, U64_MAX, "text"]) {
    for (const operand of [0n, 7n, 2n ** 63n, U64_MAX]) {
      CASES.set(`${how} of ${stored} and ${operand}`, async (kv, key) => {
        if (typeof stored === "bigint") await kv.atomic().sum(key(0), stored).commit();
        if (typeof stored === "string") await kv.set(key(0), stored);
        // In this order, because the local database keeps mutations before one that fails.
        const write = kv.atomic()[how](key(0), operand).set(key(1), "with it");
        return [await attempt(() => write.commit()), await kv.getMany([key(0), key(1)])];
      });
    }
  }
}
for (const stored of [null, "u64", 5n, -(2n ** 64n), -3, 2 ** 31, Infinity, "text"]) {
  for (const value of [-5n, 2n, 2n ** 600n, 0.25, -Infinity, "text"]) {
    CASES.set(`Deno only: sum of ${stored} and ${value}`, async (kv, key) => {
      if (stored !== null) {
        await kv.set(key(0), stored === "u64" ? new Deno.KvU64(U64_MAX) : stored);
      }
      const write = kv.atomic().mutate({ type: "sum", key: key(0), value: value as never });
      return [await attempt(() => write.commit()), await kv.get(key(0))];
    });
  }
}
CASES.set("Deno only: versionstamp in a key", async (kv, key) => [
  await kv.set(key(kv.commitVersionstamp()), 1),
  await kv.set(key(kv.commitVersionstamp()), 2, { expireIn: 1e7 }),
  await all(kv.list({ prefix: key() })),
]);
CASES.set("mutations see earlier ones", async (kv, key) => [
  await kv.atomic().set(key(0), "a").delete(key(0)).sum(key(0), 4n).sum(key(0), 5n).min(key(0), 8n)
    .commit(),
  await kv.get(key(0)),
]);

for (
  const [checks, sets, length] of [
    [0, 0, 0],
    [0, 128, 1],
    [0, 129, 1],
    [100, 1_000, 1],
    [101, 1, 1],
    [0, 1_001, 1],
    [0, 12, 65_536],
    [0, 13, 65_536],
  ] as const
) {
  CASES.set(`${checks} checks and ${sets} values of ${length} bytes`, async (kv, key) => {
    const write = kv.atomic();
    for (const at of upTo(checks)) write.check({ key: key(at), versionstamp: null });
    for (const at of upTo(sets)) write.set(key(at), bytes(length));
    return [await attempt(() => write.commit()), await all(kv.list({ prefix: key() }))];
  });
}
for (const count of [1, 10, 11]) {
  CASES.set(`getMany of ${count}`, async (kv, key) => [
    await kv.set(key(0), 0),
    await kv.getMany(upTo(count).map((at) => key(at))),
  ]);
}
CASES.set(
  "a long lifetime",
  async (kv, key) => [await kv.set(key(0), 1, { expireIn: 1e7 }), await kv.get(key(0))],
);

for (const count of [1, 2, 10]) {
  CASES.set(`watch of ${count}`, async (kv, key) => {
    await kv.set(key(0), "first");
    const watch = kv.watch(upTo(count).map((at) => key(at))).getReader();
    const next = async () => [...(await watch.read()).value ?? []];
    const seen = [await next()];
    await kv.set(key(0, "not watched"), 1);
    await kv.atomic().set(key(0), "a").set(key(count - 1), "b").commit();
    seen.push(await next());
    await kv.delete(key(0));
    seen.push(await next());
    watch.cancel().catch(() => {});
    return seen;
  });
}

/** The result of each case as text. */
export async function runCases(kv: Deno.Kv, isDeno: boolean): Promise<Record<string, string>> {
  const results: Record<string, string> = {};
  for (const [at, [name, run]] of [...CASES].entries()) {
    if (!isDeno && name.startsWith("Deno only")) continue;
    const result = await attempt(() => run(kv, (...parts) => [at, ...parts]));
    // Databases agree only on the order of versionstamps.
    const text = JSON.stringify(plain(result));
    const stamps = [...new Set(text.match(/"[0-9a-f]{20}"/g))].sort();
    results[name] = text.replace(/"[0-9a-f]{20}"/g, (stamp) => `#${stamps.indexOf(stamp)}`);
  }
  return results;
}

async function attempt(run: () => Promise<unknown>): Promise<unknown> {
  try {
    return await run();
  } catch {
    return "refused";
  }
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

function plain(value: unknown): unknown {
  if (typeof value === "string") return value;
  if (typeof value !== "object" || value === null) {
    return `${typeof value} ${Object.is(value, -0) ? "-0" : value}`;
  }
  if (value instanceof Uint8Array) {
    return `${value.length} bytes ${value.reduce((sum, byte) => sum * 31 + byte | 0, 0)}`;
  }
  if (value instanceof Date || value instanceof RegExp) return `object ${value.valueOf()}`;
  if (Symbol.iterator in value) return [...value as Iterable<unknown>].map(plain);
  if (value.constructor.name.endsWith("KvU64")) return `u64 ${(value as Deno.KvU64).value}`;
  return Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1).map(plain);
}
