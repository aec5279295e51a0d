/** Parallel gRPC calls on a connection to a server whose bytes the test decides. */

import assert from "node:assert/strict";
import { CallFrames, frame } from "../../bench/etcd/frames.ts";
import { type Check, Http2Connection } from "../../bench/etcd/http2.ts";
import { FrameType } from "../../src/api/http2/frames.ts";
import { concat } from "../../src/base/mod.ts";

const STATUS_0 = Uint8Array.of(0, 0x88, 0x9a, 0xca, 0xc8, 0xb2, 0x12, 0x34, 0xda, 0x8f, 1, 0x30);
const STATUS_9 = Uint8Array.of(...STATUS_0.subarray(0, -1), 0x39);
const OPENING_BYTES = 24 + 9 + 18 + 13;

type Peer = {
  readonly connection: Http2Connection;
  /** The next `count` bytes from the client. */
  received(count: number): Promise<Uint8Array>;
  send(...frames: Uint8Array[]): Promise<void>;
  end(): void;
};

async function withPeer(run: (peer: Peer) => Promise<void>): Promise<void> {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const [tcp, connection] = await Promise.all([
    listener.accept(),
    Http2Connection.connect(listener.addr.port),
  ]);
  const received = async (count: number): Promise<Uint8Array> => {
    const bytes = new Uint8Array(count);
    for (let at = 0; at < count;) at += await tcp.read(bytes.subarray(at)) ?? count;
    return bytes;
  };
  const send = async (...frames: Uint8Array[]): Promise<void> => {
    const bytes = concat(frames);
    for (let at = 0; at < bytes.length;) at += await tcp.write(bytes.subarray(at));
  };
  try {
    await received(OPENING_BYTES);
    await run({ connection, received, send, end: () => tcp.close() });
  } finally {
    connection.close();
    try {
      tcp.close();
    } catch {
      // The test has closed the connection.
    }
    listener.close();
  }
}

function callOf(bytes: number): CallFrames {
  return new CallFrames(Uint8Array.of(0x83), new Uint8Array(bytes));
}

/** The frames of a message of up to 32 KiB. */
function answer(stream: number, message: Uint8Array): Uint8Array {
  const data = concat([new Uint8Array(5), message]);
  new DataView(data.buffer).setUint32(1, message.length);
  const parts = [data.subarray(0, 16_384), data.subarray(16_384)];
  return concat(
    parts.filter(({ length }) => length > 0)
      .map((part) => frame({ type: FrameType.data, stream }, part)),
  );
}

function trailers(stream: number, block = STATUS_0): Uint8Array {
  return frame({ type: FrameType.headers, flags: 5, stream }, block);
}

/** A check that records the messages. */
function seeing(seen: string[]): Check {
  return (bytes, start, end) => {
    seen.push(bytes.subarray(start, end).toHex());
    return null;
  };
}

Deno.test("calls of one turn are sent in one write, and may be answered in any order", () =>
  withPeer(async ({ connection, received, send }) => {
    const seen: string[] = [];
    const call = callOf(1);
    const answers = [1, 2].map(() => connection.call(call, seeing(seen)));
    const bytes = await received(2 * call.bytes.length);
    assert.equal(bytes[8], 1);
    assert.equal(bytes[call.bytes.length + 8], 3);
    await send(answer(3, Uint8Array.of(3)), trailers(3), answer(1, Uint8Array.of(1)), trailers(1));
    assert.deepEqual(await Promise.all(answers), [null, null]);
    assert.deepEqual(seen, ["03", "01"]);
  }));

Deno.test("an answer may come byte by byte, or in several frames", () =>
  withPeer(async ({ connection, received, send }) => {
    const seen: string[] = [];
    const small = connection.call(callOf(1), seeing(seen));
    await received(callOf(1).bytes.length);
    for (const byte of concat([answer(1, Uint8Array.of(7)), trailers(1)])) {
      await send(Uint8Array.of(byte));
    }
    assert.equal(await small, null);
    const large = connection.call(callOf(1), seeing(seen));
    await received(callOf(1).bytes.length);
    await send(answer(3, new Uint8Array(20_000).fill(1)), trailers(3));
    assert.equal(await large, null);
    assert.deepEqual(seen, ["07", "01".repeat(20_000)]);
  }));

Deno.test("a stream's messages are checked one by one, wherever its frames end", () =>
  withPeer(async ({ connection, send }) => {
    const data = Uint8Array.of(0, 0, 0, 0, 2, 7, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 9);
    for (let size = 1; size <= data.length; size++) {
      const seen: string[] = [];
      const call = connection.call(callOf(1), seeing(seen));
      const stream = 2 * size - 1;
      for (let at = 0; at < data.length; at += size) {
        await send(frame({ type: FrameType.data, stream }, data.subarray(at, at + size)));
      }
      await send(trailers(stream));
      assert.equal(await call, null);
      assert.deepEqual(seen, ["0708", "", "09"], `frames of ${size} bytes`);
    }
  }));

const FAULTS: [what: string, fault: string, sent: Uint8Array][] = [
  ["a status of failure", "grpc-status 9", trailers(1, STATUS_9)],
  ["no message", "no message", trailers(1)],
  [
    "a reset",
    "stream reset with code 8",
    frame({ type: FrameType.resetStream, stream: 1 }, Uint8Array.of(0, 0, 0, 8)),
  ],
  [
    "a GOAWAY",
    "the node closes the connection",
    frame({ type: FrameType.goAway }, new Uint8Array(8)),
  ],
];

for (const [what, fault, sent] of FAULTS) {
  Deno.test(`a call reports a wrong answer: ${what}`, () =>
    withPeer(async ({ connection, send }) => {
      const call = connection.call(callOf(1), () => null);
      await send(sent);
      assert.equal(await call, fault);
    }));
}

Deno.test("on a closed connection, pending and later calls fail", () =>
  withPeer(async ({ connection, end }) => {
    const call = connection.call(callOf(1), () => null);
    end();
    assert.match(await call as string, /closed by the node|reset/);
    assert.equal(await connection.call(callOf(1), () => null), await call);
    assert.notEqual(connection.ended, null);
  }));

Deno.test("pings and settings are acknowledged", () =>
  withPeer(async ({ received, send }) => {
    const data = Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8);
    await send(frame({ type: FrameType.settings }, new Uint8Array()));
    assert.equal((await received(9)).toHex(), "000000" + "04" + "01" + "00000000");
    await send(frame({ type: FrameType.ping }, data));
    assert.equal((await received(17)).toHex(), "000008" + "06" + "01" + "00000000" + data.toHex());
  }));

Deno.test("a call waits while the window of the peer is too small", () =>
  withPeer(async ({ connection, received, send }) => {
    const call = callOf(16_000);
    const answers = Array.from({ length: 5 }, () => connection.call(call, () => null));
    await received(4 * call.bytes.length);
    await send(answer(1, Uint8Array.of(1)), trailers(1));
    assert.equal(await answers[0], null);
    await send(frame({ type: FrameType.windowUpdate }, Uint8Array.of(0, 0, 0x3e, 0x85)));
    const fifth = await received(call.bytes.length);
    assert.equal(fifth[8], 9);
  }));
