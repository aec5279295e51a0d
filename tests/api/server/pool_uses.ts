/** The ways in which a caller takes a part of each pool, for `pools_test.ts`. */

import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import * as deno from "../../../src/api/deno_kv/messages.ts";
import * as etcd from "../../../src/api/etcd/messages.ts";
import { Flag, FrameType } from "../../../src/api/http2/frames.ts";
import { encodeMessage } from "../../../src/api/protobuf/codec.ts";
import type { Encodable, Schema } from "../../../src/api/protobuf/schema.ts";
import { concat, formatLeaseId, latin1Text, limits } from "../../../src/base/mod.ts";
import { UnfinishedHandshakes } from "../../../src/server/platform/tls/unfinished_handshakes.ts";
import { bytes, frameOf } from "../etcd/support.ts";
import { Http2Client } from "../http2/client.ts";
import { type Harness, request } from "../support.ts";

export type Who = { readonly host: string; readonly name?: string; readonly token?: string };

/** What a caller has asked for. */
export type Part = {
  /** Everything that the server has sent so far. */
  heard(): Promise<string>;
  /** Makes use of the part, and tells whether the caller was given it and still has it. */
  works(): Promise<boolean>;
  end(): void | Promise<void>;
};

export type Use = (harness: Harness, who: Who) => Promise<Part>;
export type Uses = Readonly<Record<string, Use>>;

type Ask = {
  readonly version: 1 | 2;
  readonly line: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** A duplex request does not end, and an unfinished one lacks the last byte of its body. */
  readonly mode?: "duplex" | "unfinished" | "unread";
  readonly pipelined?: number;
};

type Exchange = Omit<Part, "works"> & {
  /** Sends the rest of the request, reads on, and returns everything that the server has sent. */
  finish(): Promise<string>;
  again(): Promise<string>;
};

/** The database `db` of Deno KV has this prefix, so all protocols can reach the same items. */
const PREFIX = "deno/db/";
/** More than the simulated socket takes from a server whose client does not read. */
export const LARGE_BYTES = 300 * 1024;
export const BODY_BYTES = 4 * 1024;
const MEDIUM_BYTES = 24 * 1024;
const STEP_MS = 10;
/** Long enough for a read that waits because of its caller's unsent answers. */
const READ_MS = 120;
const HEALTH_WATCH = "/grpc.health.v1.Health/Watch";

let lastId = 0;

export function storeItems({ replica }: Harness): void {
  replica.store(`${PREFIX}large`, new Uint8Array(LARGE_BYTES).fill(0x61));
  replica.store(`${PREFIX}medium`, new Uint8Array(MEDIUM_BYTES).fill(0x61));
}

async function send(harness: Harness, who: Who, ask: Ask): Promise<Exchange> {
  const headers = { ...ask.headers, ...who.token && { authorization: `Bearer ${who.token}` } };
  const exchange = await (ask.version === 1 ? http1 : http2)(harness, who, { ...ask, headers });
  await harness.clock.advance(ask.mode === "unread" ? READ_MS : STEP_MS);
  return exchange;
}

async function http1(harness: Harness, { host }: Who, ask: Ask): Promise<Exchange> {
  const client = await harness.connect(host, ask.mode !== "unread");
  const headers = Object.entries(ask.headers ?? {}).map((field) => field.join(": "));
  const text = request(ask.line, headers, ask.body).repeat(ask.pipelined ?? 1);
  client.send(ask.mode === "unfinished" ? text.slice(0, -1) : text);
  let all = "";
  const heard = () => Promise.resolve(all += client.take());
  return {
    heard,
    async finish() {
      client.startReading();
      if (ask.mode === "unfinished") client.send(text.slice(-1));
      await harness.clock.advance(READ_MS);
      return heard();
    },
    again: () => heard().then(() => client.exchange(text)),
    // TCP resets a connection that is closed with unread bytes.
    end: () => ask.mode === "unread" ? harness.network.reset(host, "server") : client.close(),
  };
}

async function http2(harness: Harness, { host }: Who, ask: Ask): Promise<Exchange> {
  const client = await Http2Client.of(harness, host);
  const { line, headers = {}, body = "", mode } = ask;
  const isUnfinished = mode === "unfinished";
  const isOpen = isUnfinished || mode === "duplex" || line.endsWith("Watch/Watch");
  let answer = client.begin(line, {
    headers,
    body: isUnfinished ? body.slice(0, -1) : body,
    isOpen,
  });
  const heard = async (ms = 0) => {
    await client.wait(ms);
    const { fields, reset } = answer;
    const head = Object.entries(fields).map((field) => field.join(": ")).join("\n");
    return `${head}\n\n${answer.body}${reset === undefined ? "" : `\nreset ${reset}`}`;
  };
  await heard();
  return {
    heard,
    finish() {
      const { stream } = answer;
      const last = { type: FrameType.data, flags: Flag.endStream, stream };
      if (isUnfinished) client.frames.frame(last, bytes(body.slice(-1)));
      client.frames.windowUpdate(0, 4 * LARGE_BYTES).windowUpdate(stream, 4 * LARGE_BYTES);
      return heard(READ_MS);
    },
    again() {
      answer = client.begin(line, { headers, body });
      return heard(STEP_MS);
    },
    end: () => client.socket.close(),
  };
}

function isSuccess(heard: string): boolean {
  return /^(HTTP\/1\.1|:status:) 20/.test(heard) && !/grpc-status: [^0]|\nreset/.test(heard);
}

function rest(version: 1 | 2, line: string, body?: string): Ask {
  return { version, line, ...body !== undefined && { body } };
}

function grpc<S extends Schema>(method: string, schema: S, message: Encodable<S>): Ask {
  return {
    version: 2,
    line: `POST ${method.startsWith("/") ? "" : "/etcdserverpb."}${method}`,
    headers: { "content-type": "application/grpc" },
    body: latin1Text(frameOf(schema, message)),
  };
}

function gateway(version: 1 | 2, path: string, message: object): Ask {
  return rest(version, `POST /v3/${path}`, JSON.stringify(message));
}

function denoKv<S extends Schema>(operation: string, schema: S, message: Encodable<S>): Ask {
  const body = latin1Text(concat(encodeMessage(schema, message)));
  return { ...rest(2, `POST /deno/db/${operation}`, body), headers: { "x-denokv-version": "3" } };
}

function puts(length: number): Record<string, Ask> {
  const [key, value] = [`${PREFIX}put`, "v".repeat(length)];
  const set = {
    key: bytes("put"),
    type: deno.MutationType.set,
    value: { data: bytes(value), encoding: deno.ValueEncoding.bytes },
  };
  return {
    "HTTP/1.1": rest(1, `PUT /v1/storage/key/${key}`, value),
    "HTTP/2": rest(2, `PUT /v1/storage/key/${key}`, value),
    "gRPC": grpc("KV/Put", etcd.PUT_REQUEST, { key: bytes(key), value: bytes(value) }),
    "the gateway": gateway(1, "kv/put", { key: btoa(key), value: btoa(value) }),
    "Deno KV": denoKv("atomic_write", deno.WRITE_INPUT, { mutations: [set] }),
  };
}

/** With `from`, the watches begin with what is stored under `name`. */
function watchesOf(name: string, from?: number): Record<string, Ask> {
  const key = PREFIX + name;
  const line = `GET /v1/storage/watch?prefix=${key}${from ? `&from=${from}` : ""}`;
  const start = { start_revision: from ?? 0 };
  const ofDeno = denoKv("watch", deno.WATCH_INPUT, { keys: [{ key: bytes(name) }] });
  return {
    "a watch on HTTP/1.1": rest(1, line),
    "a watch on HTTP/2": rest(2, line),
    "a watch on gRPC": grpc("Watch/Watch", etcd.WATCH_REQUEST, {
      create_request: { key: bytes(key), ...start },
    }),
    "a watch on the gateway": gateway(1, "watch", { create_request: { key: btoa(key), ...start } }),
    "a watch of Deno KV": ofDeno,
    "a watch of Deno KV on HTTP/1.1": { ...ofDeno, version: 1 },
  };
}

function usesOf(asks: Record<string, Ask>, use: (ask: Ask) => Use): Uses {
  return Object.fromEntries(Object.entries(asks).map(([name, ask]) => [name, use(ask)]));
}

export const connections = usesOf({
  "HTTP/1.1": rest(1, `GET /v1/storage/key/${PREFIX}medium`),
  "HTTP/2": rest(2, `GET /v1/storage/key/${PREFIX}medium`),
}, (ask) => async (harness, who) => {
  const exchange = await send(harness, who, ask);
  return { ...exchange, works: async () => isSuccess(await exchange.again()) };
});

/** The simulated network has no TLS, so these sockets go straight to the listener's bookkeeping. */
const listeners = new WeakMap<Harness, UnfinishedHandshakes>();

export const handshakes: Uses = {
  TLS(harness, { host }) {
    const listener = listeners.get(harness) ?? new UnfinishedHandshakes({
      max: limits.halfOpenClientsMax,
      perAddressMax: limits.halfOpenClientsPerAddressMax,
      timeoutMs: 3_600_000,
      unproven: "",
      refused() {},
    });
    listeners.set(harness, listener);
    harness.server.counters.handshakes = listener.pool;
    const destroy = () => void socket.emit("close");
    const events: EventEmitter = Object.assign(new EventEmitter(), {
      remoteAddress: host,
      destroy,
    });
    const socket = events as Socket;
    listener.add(socket);
    const works = () => Promise.resolve(listener.remove(socket));
    return Promise.resolve({ heard: () => Promise.resolve(""), works, end: destroy });
  },
};

function watching(ask: Ask): Use {
  return async (harness, who) => {
    const exchange = await send(harness, who, ask);
    const works = async () => {
      const value = `change ${++lastId}`;
      harness.replica.store(`${PREFIX}watched`, bytes(value));
      const heard = await exchange.finish();
      return heard.includes(value) || heard.includes(btoa(value));
    };
    return { ...exchange, works };
  };
}

export const watches = usesOf(watchesOf("watched"), watching);

const healthWatch: Use = async (harness, who) => {
  const exchange = await send(harness, who, grpc(HEALTH_WATCH, {}, {}));
  return { ...exchange, works: async () => (await exchange.heard()).endsWith("\x08\x01") };
};

export const healthWatches: Uses = { gRPC: healthWatch };

/** A stranger may not watch keys, but it can keep a stream open with a watch of the node's health. */
export const streams = usesOf({
  "HTTP/2": watchesOf("watched")["a watch on HTTP/2"] as Ask,
  "gRPC": watchesOf("watched")["a watch on gRPC"] as Ask,
}, (ask) => (harness, who) => (who.token ? watching(ask) : healthWatch)(harness, who));

function uploading(ask: Ask): Use {
  return async (harness, who) => {
    const exchange = await send(harness, who, { ...ask, mode: "unfinished" });
    return { ...exchange, works: async () => isSuccess(await exchange.finish()) };
  };
}

export const bodies = usesOf(puts(BODY_BYTES), uploading);

/** Logins of etcd's API, whose name is ignored and has `length` bytes. */
export function logins(length: number): Uses {
  const login = ({ operatorToken }: Harness) => ({
    name: "n".repeat(length),
    password: operatorToken,
  });
  const use = (ask: (message: ReturnType<typeof login>) => Ask): Use => (harness, who) =>
    uploading(ask(login(harness)))(harness, who);
  return {
    "HTTP/1.1": use((message) => gateway(1, "auth/authenticate", message)),
    "HTTP/2": use((message) => gateway(2, "auth/authenticate", message)),
    "gRPC": use((message) => grpc("Auth/Authenticate", etcd.AUTHENTICATE_REQUEST, message)),
  };
}

const LARGE = `${PREFIX}large`;
const DENO_READ = denoKv("snapshot_read", deno.READ_INPUT, {
  ranges: [{ start: bytes("large"), end: bytes("largf"), limit: 1 }],
});

export const answers = usesOf({
  "a value on HTTP/1.1": rest(1, `GET /v1/storage/key/${LARGE}`),
  "a value on HTTP/2": rest(2, `GET /v1/storage/key/${LARGE}`),
  "pipelined requests": { ...rest(1, `GET /v1/storage/key/${PREFIX}medium`), pipelined: 30 },
  "a list on HTTP/1.1": rest(1, `GET /v1/storage/keys?prefix=${LARGE}&values=true`),
  "a list on HTTP/2": rest(2, `GET /v1/storage/keys?prefix=${LARGE}&values=true`),
  "gRPC": grpc("KV/Range", etcd.RANGE_REQUEST, { key: bytes(LARGE) }),
  "the gateway on HTTP/1.1": gateway(1, "kv/range", { key: btoa(LARGE) }),
  "the gateway on HTTP/2": gateway(2, "kv/range", { key: btoa(LARGE) }),
  "Deno KV": DENO_READ,
  "Deno KV on HTTP/1.1": { ...DENO_READ, version: 1 },
  ...watchesOf("large", 1),
}, (ask) => async (harness, who) => {
  const exchange = await send(harness, who, { ...ask, mode: "unread" });
  const length = ask.pipelined ? ask.pipelined * MEDIUM_BYTES : LARGE_BYTES;
  const works = async () => {
    const heard = await exchange.finish();
    return isSuccess(heard) && heard.length > length;
  };
  return { ...exchange, works };
});

/** A request whose command the replica takes, and answers only when the part ends. */
function running(ask: Ask): Use {
  return async (harness, who) => {
    const { replica } = harness;
    const { promise, resolve } = Promise.withResolvers<void>();
    replica.gate = promise;
    const before = replica.commands.length;
    const exchange = await send(harness, who, ask);
    const hasStarted = replica.commands.length > before;
    const end = () => {
      resolve();
      return exchange.end();
    };
    return { ...exchange, works: () => Promise.resolve(hasStarted), end };
  };
}

export const requests = usesOf({
  ...puts(1),
  "streams of renewals": {
    ...grpc("Lease/LeaseKeepAlive", etcd.LEASE_ID, { ID: 1n }),
    mode: "duplex",
  },
}, running);

export const writes = usesOf(puts(BODY_BYTES), running);

function leasing(ask: (id: bigint) => Ask): Use {
  return async (harness, who) => {
    const [{ replica }, id] = [harness, BigInt(++lastId)];
    const exchange = await send(harness, who, ask(id));
    const end = async () => {
      await replica.execute({ action: { kind: "revoke", id, asOf: replica.state.applied } }, 0);
      await exchange.end();
    };
    return { ...exchange, works: () => Promise.resolve(!!replica.state.leases.get(id)), end };
  };
}

export const leases: Uses = {
  "HTTP/1.1": leasing((id) => rest(1, `POST /v1/leases?ttl=600&id=${formatLeaseId(id)}`, "")),
  "gRPC": leasing((ID) => grpc("Lease/LeaseGrant", etcd.GRANT_REQUEST, { ID, TTL: 600 })),
  "the gateway": leasing((id) => gateway(1, "lease/grant", { ID: String(id), TTL: 600 })),
};

export const rememberedRequests = usesOf({
  "HTTP/1.1": puts(1)["HTTP/1.1"] as Ask,
  "HTTP/2": puts(1)["HTTP/2"] as Ask,
}, (ask) => async (harness, who) => {
  const headers = { "idempotency-key": String(++lastId).padStart(100, "0") };
  const exchange = await send(harness, who, { ...ask, headers });
  return { ...exchange, works: async () => /replayed: true/i.test(await exchange.again()) };
});
