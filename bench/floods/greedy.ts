/**
 * The ways in which one caller takes all that it can of a pool. As a program, it runs one of them
 * until its standard input ends: `greedy.ts NAME PORT SCALE`, with `TOKEN` and `CA` in its environment.
 */

import { READ_INPUT } from "../../src/api/deno_kv/messages.ts";
import { RANGE_REQUEST, WATCH_REQUEST } from "../../src/api/etcd/messages.ts";
import { FrameWriter, PREFACE } from "../../src/api/http2/frames.ts";
import { encodeMessage } from "../../src/api/protobuf/codec.ts";
import { concat, latin1Bytes, latin1Text, utf8 } from "../../src/base/mod.ts";
import type { PoolName } from "../../src/base/pool.ts";
import { writeRequest } from "../../tests/api/http2/client.ts";
import { pause } from "../../tests/support/wait.ts";
import { opening } from "../etcd/frames.ts";
import { connectFrom, type Socket } from "../load/socket.ts";

/** All keys of greedy callers are in a database of Deno KV, so that every protocol can read them. */
export const PREFIX = "deno/flood/";
/** `ITEMS` is a prefix, and `LONG` a key with `LONG_VALUE`. */
export const [ITEMS, LONG] = [`${PREFIX}items/`, `${PREFIX}long`];
export const LONG_VALUE = "x".repeat(1_000_000);

/** Connections that do the same. Requests are text with one character for each byte. */
type Group = {
  readonly connections: number;
  /** What each sends once. */
  readonly sends?: () => string;
  /** What each sends as often as the node takes it. */
  readonly repeats?: () => string;
  /** Otherwise they read nothing. */
  readonly reads?: true;
  /** The number of loopback addresses, if they are not all from 127.0.0.1. */
  readonly addresses?: number;
};

const RANGE = { key: utf8(ITEMS), range_end: utf8(`${ITEMS}~`), limit: 400 };
const JSON_RANGE = JSON.stringify({ key: btoa(ITEMS), range_end: btoa(`${ITEMS}~`), limit: 400 });
const JSON_WATCH = JSON.stringify({ create_request: { key: btoa(LONG) } });
const DENO_RANGE = { ranges: [{ start: utf8("items/"), end: utf8("items0"), limit: 400 }] };
const WATCH = message(encodeMessage(WATCH_REQUEST, {
  create_request: { key: utf8(`${PREFIX}w`), range_end: utf8(`${PREFIX}x`) },
}));
const PUT_AND_GET = JSON.stringify({
  then: [{ op: "put", key: `${PREFIX}once`, value: "x" }, { op: "get", key: LONG }],
});
const KEYS = "/v1/storage/key/";

/** The pool that each is after, and its connections. */
export const GREEDY: Readonly<Record<string, readonly [PoolName, ...Group[]]>> = {
  "4,096 connections": ["connections", {
    connections: 4_096,
    addresses: 8,
    sends: () => http1(`GET ${KEYS}${PREFIX}none`),
    reads: true,
  }],
  "unfinished bodies": ["bodies", {
    connections: 500,
    sends: () => http1(`PUT ${KEYS}${LONG}`, LONG_VALUE).slice(0, -1),
    reads: true,
  }],
  "unfinished public bodies": ["public_bodies", {
    connections: 2_000,
    sends: () => http1("POST /v1/login", "x".repeat(64 * 1024), {}).slice(0, -1),
    reads: true,
  }],
  "unread JSON ranges": unread(() => http1("POST /v3/kv/range", JSON_RANGE)),
  "unread gRPC ranges": unread(() =>
    grpc("KV/Range", message(encodeMessage(RANGE_REQUEST, RANGE)), { streams: 4 })
  ),
  "unread lists": unread(() => http1(`GET /v1/storage/keys?prefix=${ITEMS}&values=true`).repeat(8)),
  "unread Deno KV ranges": unread(() =>
    http1(`POST /${PREFIX}snapshot_read`, latin1Text(concat(encodeMessage(READ_INPUT, DENO_RANGE))))
  ),
  "unread pipelined values": unread(() => http1(`GET ${KEYS}${LONG}`).repeat(64)),
  "100,000 watches": ["watches", {
    connections: 100,
    sends: () => grpc("Watch/Watch", WATCH.repeat(1_300), { reads: true }),
    reads: true,
  }],
  "unread events": [
    "answers",
    { connections: 1_000, sends: () => grpc("Watch/Watch", WATCH.repeat(10)) },
    { connections: 500, sends: () => http1(`GET /v1/storage/watch?prefix=${PREFIX}w`) },
    writers(16, () => http1(`PUT ${KEYS}${PREFIX}w`, LONG_VALUE.slice(0, 100_000))),
  ],
  "long events": [
    "answers",
    { connections: 1_000, sends: () => http1(`GET /v1/storage/watch?prefix=${LONG}`), reads: true },
    { connections: 1_000, sends: () => http1("POST /v3/watch", JSON_WATCH), reads: true },
    writers(1, () => http1(`PUT ${KEYS}${LONG}`, LONG_VALUE)),
  ],
  "HTTP/2 streams": ["streams", {
    connections: 1_000,
    sends: () => grpc("Watch/Watch", WATCH, { streams: 100, reads: true }),
    reads: true,
  }],
  "all leases": ["leases", writers(512, () => http1("POST /v1/leases?ttl=3600").repeat(64))],
  "remembered requests": [
    "idempotency_bytes",
    writers(64, () =>
      http1("POST /v1/storage/txn", PUT_AND_GET, {
        ...bearer(),
        "idempotency-key": crypto.randomUUID(),
      })),
  ],
  "refused bodies": [
    "connections",
    writers(256, () => http1(`PUT ${KEYS}${LONG}`, LONG_VALUE, {})),
  ],
  "pipelined writes": ["requests", {
    connections: 4_000,
    addresses: 2,
    sends: () => http1(`PUT ${KEYS}${PREFIX}w`, LONG_VALUE.slice(0, 20_000)).repeat(8),
    reads: true,
  }],
  "large writes": ["writes", writers(256, () => http1(`PUT ${KEYS}${LONG}`, LONG_VALUE))],
};

function unread(sends: () => string): readonly [PoolName, Group] {
  return ["answers", { connections: 2_000, sends }];
}

function writers(connections: number, repeats: () => string): Group {
  return { connections, repeats, reads: true };
}

function bearer(): Record<string, string> {
  return { authorization: `Bearer ${Deno.env.get("TOKEN")}` };
}

function http1(line: string, body = "", headers = bearer()): string {
  const fields = Object.entries({ host: "localhost", "content-length": body.length, ...headers });
  return `${line} HTTP/1.1\r\n${
    fields.map((field) => `${field.join(": ")}\r\n`).join("")
  }\r\n${body}`;
}

/** A client that does not read keeps the small default windows. */
function grpc(method: string, body: string, { streams = 1, reads = false } = {}): string {
  const frames = new FrameWriter();
  if (reads) frames.bytes(opening());
  else frames.bytes(PREFACE).settings([]);
  const headers = { "content-type": "application/grpc", ...bearer() };
  for (let stream = 1; stream < 2 * streams; stream += 2) {
    writeRequest(frames, { stream, line: `POST /etcdserverpb.${method}`, headers, body });
  }
  return latin1Text(frames.take());
}

function message(parts: Uint8Array[]): string {
  const bytes = concat(parts);
  return latin1Text(new FrameWriter().u8(0).u32(bytes.length).bytes(bytes).take());
}

const OPENED_AT_ONCE = 100;
const RECONNECT_MS = 1_000;
const DISCARDED = new Uint8Array(64 * 1024);

/** Resolves when each connection has been tried. They go on, and come back if they are closed. */
async function open(group: Group, port: number, scale: number): Promise<void> {
  const ca = Deno.env.get("CA")!;
  const first = latin1Bytes(group.sends?.() ?? "");
  const alpnProtocols = [first[0] === PREFACE[0] && first[1] === PREFACE[1] ? "h2" : "http/1.1"];
  const connect = (at: number): Promise<Socket | null> =>
    (group.addresses
      ? connectFrom(`127.0.0.${2 + at % group.addresses}`, port, ca)
      : Deno.connectTls({ hostname: "127.0.0.1", port, caCerts: [ca], alpnProtocols }).then((tls) =>
        tls.handshake().then(() => tls)
      )).catch(() => null);
  const keep = async (at: number, socket: Socket | null): Promise<never> => {
    for (;; socket = await connect(at)) {
      if (socket !== null) await use(socket, first, group).catch(() => socket?.close());
      // Otherwise those that come back would keep the rest from ever being opened.
      await Promise.all([allTried, pause(RECONNECT_MS)]);
    }
  };
  let opened = 0;
  const allTried: Promise<unknown> = Promise.all(
    Array.from({ length: OPENED_AT_ONCE }, async () => {
      while (opened < group.connections * scale) void keep(opened, await connect(opened++));
    }),
  );
  await allTried;
}

/** Rejects when it notices that the connection has ended, and never ends otherwise. */
async function use(socket: Socket, first: Uint8Array, { repeats, reads }: Group): Promise<void> {
  const send = async (bytes: Uint8Array): Promise<void> => {
    while (bytes.length > 0) bytes = bytes.subarray(await socket.write(bytes));
  };
  const write = async (): Promise<void> => {
    await send(first);
    while (repeats) await send(utf8(repeats()));
  };
  const read = async (): Promise<void> => {
    if (!reads) await new Promise(() => {});
    while (await socket.read(DISCARDED) !== null);
    throw new Error("closed by the node");
  };
  await Promise.all([write(), read()]);
}

if (import.meta.main) {
  const [name, port, scale] = Deno.args;
  void Deno.stdin.readable.pipeTo(new WritableStream()).then(() => Deno.exit());
  const [, ...groups] = GREEDY[name!]!;
  for (const group of groups) await open(group, Number(port), Number(scale));
  console.log("open");
}
