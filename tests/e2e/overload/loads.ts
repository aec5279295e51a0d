/**
 * Everything by which clients can make a node hold memory, each at its documented limit. The loads
 * only overwrite keys, because the quota is full.
 */

import * as denoKv from "../../../src/api/deno_kv/messages.ts";
import * as etcd from "../../../src/api/etcd/messages.ts";
import { encodeMessage } from "../../../src/api/protobuf/codec.ts";
import type { Encodable, Schema } from "../../../src/api/protobuf/schema.ts";
import { concat, limits, prefixEnd, utf8 } from "../../../src/base/mod.ts";
import { pause } from "../../support/wait.ts";
import {
  type Caller,
  nextOf,
  Unavailable,
  unavailable,
  type Version,
} from "../endurance/caller.ts";

export type Round = {
  readonly caller: Caller;
  /** Counts the rounds of this load. */
  readonly number: number;
};

export type Load = {
  readonly name: string;
  /** So many rounds run at once on each node. */
  readonly count: number;
  readonly version: Version;
  /** The HTTP/2 connections to each node. One by default. */
  readonly connections?: number;
  /** It has another token than the flood, whose connections are cut before a long round ends. */
  readonly isOfOperator?: boolean;
  /** Resolves if the node has served it, and throws otherwise; see `isRefusal`. */
  readonly run: (round: Round) => Promise<unknown>;
};

const LARGE_KEYS = 8;
const LARGE = new Uint8Array(limits.valueBytesMax).map((_, at) => at * 31 % 251);
const STEPS = limits.transactionOperationsCeiling;
const DELETED = { count: 5_000, valueBytes: 4_000 };
const WATCHES_PER_STREAM = 10_000;
const CONNECTIONS_AT_ONCE = 32;
const GRPC = { "content-type": "application/grpc", te: "trailers" };
const TXN = "/v1/storage/txn";

function range(prefix: string): { key: Uint8Array; range_end: Uint8Array } {
  return { key: utf8(prefix), range_end: prefixEnd(utf8(prefix)) as Uint8Array };
}

function frame<S extends Schema>(schema: S, message: Encodable<S>): Uint8Array<ArrayBuffer> {
  const bytes = concat([new Uint8Array(5), ...encodeMessage(schema, message)]).slice();
  new DataView(bytes.buffer).setUint32(1, bytes.length - 5);
  return bytes;
}

function times<T>(length: number, make: (at: number) => T): T[] {
  return Array.from({ length }, (_, at) => make(at));
}

function puts(keys: readonly string[], value: string): string {
  return JSON.stringify({ then: keys.map((key) => ({ op: "put", key, value })) });
}

/** The bodies are made once, or the loads would be slower than the nodes. */
const BODIES = {
  grpc: times(
    LARGE_KEYS,
    (at) => frame(etcd.PUT_REQUEST, { key: utf8(`large/${at}`), value: LARGE }),
  ),
  json: times(
    LARGE_KEYS,
    (at) => utf8(JSON.stringify({ key: btoa(`large/${at}`), value: LARGE.toBase64() })).slice(),
  ),
  steps: utf8(puts(times(STEPS, (at) => `step/${at}`), "v".repeat(370))).slice(),
  deleted: times(
    10,
    (part) =>
      puts(
        times(DELETED.count / 10, (at) => `deleted/${part}/${at}`),
        "v".repeat(DELETED.valueBytes),
      ),
  ),
  denoKv: concat(encodeMessage(denoKv.WRITE_INPUT, {
    mutations: times(12, (at) => ({
      key: utf8(`entry${at}`),
      value: { data: LARGE.subarray(0, 65_000), encoding: denoKv.ValueEncoding.bytes },
      type: denoKv.MutationType.set,
    })),
  })).slice(),
  watches: concat(times(
    WATCHES_PER_STREAM,
    (at) => frame(etcd.WATCH_REQUEST, { create_request: { key: utf8(`quiet/${at}`) } }),
  )).slice(),
};

function largePath(number: number): string {
  return `/v1/storage/key/large/${number % LARGE_KEYS}`;
}

/** Reads an answer to its end, and keeps nothing of it. */
async function read(caller: Caller, path: string, init?: RequestInit): Promise<void> {
  for await (const _ of await caller.send(path, init));
}

function grpc(caller: Caller, method: string, body: Uint8Array<ArrayBuffer>): Promise<void> {
  return read(caller, `/etcdserverpb.${method}`, { body, headers: GRPC });
}

function untilEnd({ signal }: Caller): Promise<unknown> {
  return new Promise((resolve) =>
    signal.aborted ? resolve(0) : signal.addEventListener("abort", resolve)
  );
}

/** Asks for an answer, and takes only what the buffers of the network hold. */
async function stall(caller: Caller, path: string, init?: RequestInit): Promise<void> {
  await nextOf(await caller.send(path, init));
  await untilEnd(caller);
}

function watchOf(prefix: string): RequestInit {
  const create_request = { ...range(prefix), prev_kv: true };
  return { body: frame(etcd.WATCH_REQUEST, { create_request }), headers: GRPC };
}

function upload({ caller, number }: Round): Promise<void> {
  return read(caller, largePath(number), { method: "PUT", body: LARGE });
}

function writeEntries({ caller }: Round): Promise<void> {
  return read(caller, "/deno/overload/atomic_write", { body: BODIES.denoKv });
}

async function fillDeleted(caller: Caller): Promise<void> {
  for (const body of BODIES.deleted) await read(caller, TXN, { body });
}

/** Beside the other uploads, the keys are seldom stored again. So a refusal must not stop the delete. */
async function deleteMany({ caller }: Round): Promise<void> {
  await fillDeleted(caller).catch((error) => {
    if (!isRefusal(error)) throw error;
  });
  const { results } = await caller.json(TXN, {
    then: [{ op: "delete-range", prefix: "deleted/" }],
  });
  if (results[0].deleted === 0) throw new Unavailable("the keys were not stored again");
}

/** Whether a node under load may answer so. */
export function isRefusal(error: unknown): boolean {
  return error instanceof Unavailable || /: (408|429|503|507) |code 8,/.test(String(error));
}

/** Makes the keys that the loads use. */
export async function prepare(caller: Caller): Promise<void> {
  for (let number = 0; number < LARGE_KEYS; number++) await upload({ caller, number });
  await read(caller, TXN, { body: BODIES.steps });
  await writeEntries({ caller, number: 0 });
  await fillDeleted(caller);
}

/** Each connection sends a long request, so that its buffers grow, and then half of another. */
async function holdConnections({ caller }: Round): Promise<void> {
  const { node: { address: hostname, userPort: port }, access: { authority, token } } = caller;
  const head = `HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${token}\r\n`;
  const bytes = utf8(
    `POST ${TXN} ${head}Content-Length: 100000\r\n\r\n${"{}".padEnd(100_000)}` +
      `GET /livez ${head}X-Long: ${"x".repeat(15_000)}`,
  );
  using open = new DisposableStack();
  for (let left = limits.connectionsMax / CONNECTIONS_AT_ONCE; left > 0; left--) {
    if (caller.signal.aborted) return;
    try {
      const connection = open.use(
        await (authority === undefined
          ? Deno.connect({ hostname, port })
          : Deno.connectTls({ hostname, port, caCerts: [authority] })),
      );
      // Deno's TLS panics if it has to buffer more than 64 KiB of one write.
      for (let at = 0; at < bytes.length;) {
        at += await connection.write(bytes.subarray(at, at + 16_000));
      }
    } catch {
      await pause(200); // The node has no room for another one.
    }
  }
  await untilEnd(caller);
}

export const LOADS: readonly Load[] = [
  { name: "uploads by HTTP/1.1", count: 37, version: "1.1", run: upload },
  {
    name: "uploads by gRPC",
    count: 37,
    version: "2",
    connections: 37,
    run: ({ caller, number }) => grpc(caller, "KV/Put", BODIES.grpc[number % LARGE_KEYS]!),
  },
  {
    name: "uploads by etcd's JSON",
    count: 37,
    version: "1.1",
    run: ({ caller, number }) =>
      read(caller, "/v3/kv/put", { body: BODIES.json[number % LARGE_KEYS]! }),
  },
  { name: "uploads by Deno KV", count: 10, version: "2", run: writeEntries },
  {
    name: "transactions of the most steps",
    count: 10,
    version: "1.1",
    run: ({ caller }) => read(caller, TXN, { body: BODIES.steps }),
  },
  {
    name: "remembered long results",
    count: 4,
    version: "1.1",
    run: ({ caller, number }) =>
      read(caller, TXN, {
        body: JSON.stringify({
          then: [
            { op: "put", key: "step/0", value: "" },
            { op: "get", key: `large/${number % LARGE_KEYS}` },
          ],
        }),
        headers: { "idempotency-key": crypto.randomUUID() },
      }),
  },
  {
    name: "small writes",
    count: 200,
    version: "2",
    connections: 4,
    run: ({ caller, number }) =>
      read(caller, `/v1/storage/key/step/${number % STEPS}`, {
        method: "PUT",
        body: "v".repeat(370),
        headers: { "idempotency-key": crypto.randomUUID() },
      }),
  },
  {
    name: "leases",
    count: 100,
    version: "2",
    run: ({ caller }) =>
      grpc(caller, "Lease/LeaseGrant", frame(etcd.GRANT_REQUEST, { TTL: 3_600 })),
  },
  {
    name: "downloads",
    count: 37,
    version: "1.1",
    run: ({ caller, number }) => read(caller, largePath(number)),
  },
  {
    name: "ranges by gRPC",
    count: 8,
    version: "2",
    connections: 8,
    run: ({ caller, number }) =>
      grpc(caller, "KV/Range", frame(etcd.RANGE_REQUEST, range(number % 2 ? "large/" : "fill/"))),
  },
  {
    name: "sorted ranges by etcd's JSON",
    count: 8,
    version: "1.1",
    run: ({ caller }) =>
      read(caller, "/v3/kv/range", {
        body: JSON.stringify({
          key: btoa("step/"),
          range_end: btoa("step0"),
          sort_target: "MOD",
          sort_order: "DESCEND",
        }),
      }),
  },
  {
    name: "lists and histories",
    count: 8,
    version: "1.1",
    run: ({ caller, number }) =>
      read(caller, `/v1/${number % 2 ? "storage/keys" : "history"}?prefix=deleted/&values=true`),
  },
  {
    name: "unread ranges",
    count: 50,
    version: "2",
    connections: 5,
    run: ({ caller }) =>
      stall(caller, "/etcdserverpb.KV/Range", {
        body: frame(etcd.RANGE_REQUEST, range("large/")),
        headers: GRPC,
      }),
  },
  {
    name: "unread watches",
    count: 30,
    version: "1.1",
    run: ({ caller }) => stall(caller, "/v1/storage/watch?prefix=large/&initial=true"),
  },
  {
    name: "watches of large revisions",
    count: 6,
    version: "2",
    connections: 6,
    run: ({ caller, number }) =>
      read(caller, "/etcdserverpb.Watch/Watch", watchOf(number % 3 ? "deleted/" : "large/")),
  },
  {
    name: "large deletes",
    count: 1,
    version: "1.1",
    isOfOperator: true,
    run: deleteMany,
  },
  {
    name: "quiet watches",
    count: limits.watchesMax / WATCHES_PER_STREAM + 1,
    version: "2",
    run: ({ caller }) => grpc(caller, "Watch/Watch", BODIES.watches),
  },
  {
    name: "streams",
    count: 1,
    version: "2",
    run: async ({ caller }) => {
      for (let left = limits.streamsMax; left > 0 && !caller.signal.aborted; left--) {
        await caller.send("/v1/storage/watch?prefix=quiet/").catch(() => pause(200));
      }
      await untilEnd(caller);
    },
  },
  { name: "connections", count: CONNECTIONS_AT_ONCE, version: "1.1", run: holdConnections },
  {
    name: "backups",
    count: 1,
    version: "1.1",
    isOfOperator: true,
    run: ({ caller }) => read(caller, "/v1/backup").catch(unavailable),
  },
];
