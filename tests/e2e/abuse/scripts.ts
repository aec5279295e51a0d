/** What well-behaved clients and nodes send to each kind of port, stage by stage. */

import {
  Code,
  Flag,
  FrameType,
  FrameWriter,
  PREFACE,
  Setting,
} from "../../../src/api/http2/frames.ts";
import { encodeMessage } from "../../../src/server/autopilot/messages.ts";
import { type Address, concat, limits, utf8 } from "../../../src/base/mod.ts";
import { encodeFrame } from "../../../src/consensus/peers/frame.ts";
import { encodeCallGreeting, encodeHello } from "../../../src/consensus/peers/handshake.ts";
import { signWith } from "../../../src/server/platform/ed25519.ts";
import { ed25519, nativeHash } from "../../../src/server/platform/mod.ts";
import { handshakeMessageToSign } from "../../../src/server/platform/tls/tls_endpoint.ts";
import { writeRequest } from "../../api/http2/client.ts";
import type { Pair } from "../../support/certificates.ts";
import type { RawSocket } from "../../support/raw_socket.ts";

/** A port for clients, or that of `keva ui`. */
export type HttpPort = Address & { readonly isTls: boolean; readonly token: string };

/** A port for nodes, or that of an autopilot. The keys are private ones, as PEM. */
export type KeyedPort = Address & {
  readonly key: string;
  readonly trustedKey: string;
  /** The id of its cluster, in hexadecimal. */
  readonly cluster: string;
};

export type Stage = {
  readonly name: string;
  /** How long the other side waits for these bytes. */
  readonly deadlineMs: number;
  /** The deadline counts from the start of the connection, not from the previous stage. */
  readonly isFromStart?: boolean;
  /** How much later the deadline may take effect. */
  readonly slackMs?: number;
  /** Waits for what the other side sends first, and returns what to send. */
  readonly bytes: (socket: RawSocket) => Promise<Uint8Array>;
};

export type Script = { readonly name: string; readonly to: Address; readonly stages: Stage[] };

/** It has a value that is larger than the buffers of a connection. */
export const LONG_PATH = "/v1/storage/key/long";
const WATCH_PATH = "/v1/storage/watch";
const SWEEP_MS = 250;
const NONCE_BYTES = 32;
const CALL_BODY = 9;
const BODY = "x".repeat(2_000);
const hash = nativeHash();

function tlsStages(deadlineMs: number, options: Parameters<RawSocket["hello"]>[0]): Stage[] {
  const timing = { deadlineMs, isFromStart: true };
  return [
    { name: "TLS hello", ...timing, bytes: (socket) => socket.hello(options) },
    { name: "TLS finish", ...timing, bytes: (socket) => socket.finish() },
  ];
}

export function keyedScripts(kind: string, to: KeyedPort): Script[] {
  const { handshakeTimeoutMs: deadlineMs, callTimeoutMs } = limits;
  const [own, theirs] = [ed25519.publicKey(to.trustedKey), ed25519.publicKey(to.key)];
  const cluster = Uint8Array.fromHex(to.cluster);
  const self = { id: "n4", cluster, directory: cluster, boot: 1, levels: { min: 1, max: 9 } };
  const proof = async (socket: RawSocket) => {
    const message = handshakeMessageToSign(await socket.received(NONCE_BYTES), theirs, own);
    return await socket.encode(concat([own, signWith(to.trustedKey, message)]));
  };
  const proven = [
    ...tlsStages(deadlineMs, {}),
    { name: "proof", deadlineMs, isFromStart: true, bytes: proof },
  ];
  const greeting = (bytes: Uint8Array): Stage => ({
    name: "greeting",
    deadlineMs,
    bytes: (socket) => socket.encode(bytes),
  });
  const request = async (socket: RawSocket) => {
    await socket.received(NONCE_BYTES + 1);
    return await socket.encode(encodeFrame(hash, CALL_BODY, encodeMessage({ kind: "look" })));
  };
  const call = [
    greeting(encodeCallGreeting(hash, self)),
    { name: "request", deadlineMs: callTimeoutMs, bytes: request },
  ];
  return [
    { name: `${kind}, call`, to, stages: [...proven, ...call] },
    { name: `${kind}, link`, to, stages: [...proven, greeting(encodeHello(hash, self, "n9"))] },
  ];
}

export function httpScripts(kind: string, to: HttpPort, stranger: Pair): Script[] {
  const { clientHandshakeTimeoutMs: handshakeMs } = limits;
  const scripts = ([["http/1.1", http1(to)], ["h2", http2(to)]] as const).flatMap(([alpn, all]) => {
    const opening = to.isTls ? tlsStages(handshakeMs, { ALPNProtocols: [alpn] }) : [];
    return Object.entries(all).map(([name, stages]) => ({
      name: `${kind}, ${alpn} ${name}`,
      to,
      stages: [...opening, ...stages],
    }));
  });
  if (!to.isTls) return scripts;
  const stages = tlsStages(handshakeMs, { cert: stranger.certificate, key: stranger.privateKey });
  return [...scripts, { name: `${kind}, foreign certificate`, to, stages }];
}

type Manner = "after an answer" | "without reading";

function stage(name: string, deadlineMs: number, plain: Uint8Array, manner?: Manner): Stage {
  const bytes = async (socket: RawSocket) => {
    if (manner === "after an answer") await socket.received(1);
    if (manner === "without reading") socket.tcp.pause();
    return await socket.encode(plain);
  };
  return { name, deadlineMs, slackMs: SWEEP_MS, bytes };
}

function http1({ token }: HttpPort): Record<string, Stage[]> {
  const { headerTimeoutMs, bodyTimeoutMs, idleTimeoutMs, lingerTimeoutMs } = limits;
  const text = (line: string, more = "") =>
    `${line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${token}\r\n${more}\r\n`;
  const head = (plain: string, manner?: Manner) =>
    stage("head", headerTimeoutMs, utf8(plain), manner);
  const next = (deadlineMs: number, manner?: Manner) =>
    stage("next request", deadlineMs, utf8(text("GET /livez")), manner);
  const put = (more: string) => head(text("PUT /v1/storage/key/abused", more));
  return {
    "put": [
      put(`Content-Length: ${BODY.length}\r\n`),
      stage("body", bodyTimeoutMs, utf8(BODY)),
      next(idleTimeoutMs, "after an answer"),
    ],
    "chunks": [
      put("Transfer-Encoding: chunked\r\nExpect: 100-continue\r\nConnection: close\r\n"),
      stage("body", bodyTimeoutMs, utf8("3\r\nabc\r\n0\r\n\r\n"), "after an answer"),
      next(lingerTimeoutMs),
    ],
    "unread values": [
      head(text(`GET ${LONG_PATH}`).repeat(8), "without reading"),
      next(bodyTimeoutMs),
    ],
    "unread watch": [head(text(`GET ${WATCH_PATH}`), "without reading"), next(bodyTimeoutMs)],
  };
}

function http2({ token }: HttpPort): Record<string, Stage[]> {
  const { headerTimeoutMs, bodyTimeoutMs } = limits;
  const headers = { ":authority": "localhost", authorization: `Bearer ${token}` };
  const frames = (write: (frames: FrameWriter) => unknown): Uint8Array => {
    const writer = new FrameWriter();
    write(writer);
    return writer.take().slice();
  };
  const wide = frames((to) =>
    to.bytes(PREFACE).settings([[Setting.initialWindowSize, 2 ** 30]])
      .frame({ type: FrameType.windowUpdate }, Uint8Array.of(0x40, 0, 0, 0))
  );
  const preface = stage("preface", headerTimeoutMs, wide);
  const open = (line: string, more = {}) =>
    stage(
      "headers",
      headerTimeoutMs,
      frames((to) =>
        writeRequest(to, { stream: 1, line, headers: { ...headers, ...more }, isOpen: true })
      ),
      "after an answer",
    );
  const data = (body: string, flags: number) =>
    stage(
      "data",
      bodyTimeoutMs,
      frames((to) => to.frame({ type: FrameType.data, flags, stream: 1 }, utf8(body))),
    );
  const gets = frames((to) => {
    for (let stream = 1; stream < 16; stream += 2) {
      writeRequest(to, { stream, line: `GET ${stream === 1 ? WATCH_PATH : LONG_PATH}`, headers });
    }
  });
  const reset = stage("reset", bodyTimeoutMs, frames((to) => to.reset(1, Code.cancel)));
  return {
    "put": [preface, open("PUT /v1/storage/key/abused"), data(BODY, Flag.endStream), reset],
    "etcd watch": [
      preface,
      open("POST /etcdserverpb.Watch/Watch", { "content-type": "application/grpc" }),
      data("\0\0\0\0\x0a\n\x08\n\x06abused", 0),
      reset,
    ],
    "unread values": [preface, stage("headers", headerTimeoutMs, gets, "without reading"), reset],
  };
}
