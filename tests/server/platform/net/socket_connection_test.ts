/** What a connection does with the buffers that its socket reads into. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { Socket } from "node:net";
import { SocketConnection } from "../../../../src/server/platform/net/socket_connection.ts";

const REMOTE = { host: "127.0.0.1", port: 1 };

function connected(): { socket: Socket; connection: SocketConnection } {
  const socket = new Socket();
  return { socket, connection: new SocketConnection(socket, REMOTE) };
}

async function close(socket: Socket): Promise<void> {
  const closed = once(socket, "close");
  socket.destroy();
  await closed;
}

/** As the runtime delivers what it has read: in a buffer of its own. */
function bytesRead(length: number): Uint8Array {
  return new Uint8Array(length).map((_, at) => at);
}

function isFreed({ buffer }: Uint8Array): boolean {
  return (buffer as ArrayBuffer).detached;
}

Deno.test("a read that waits gets the bytes, and their buffer is freed at once", async () => {
  const { socket, connection } = connected();
  const buffer = new Uint8Array(8);
  const count = connection.read(buffer);
  const bytes = bytesRead(3);
  socket.emit("data", bytes);
  assert.ok(isFreed(bytes));
  assert.equal(await count, 3);
  assert.deepEqual(buffer, new Uint8Array([0, 1, 2, 0, 0, 0, 0, 0]));
  await close(socket);
});

Deno.test("small pieces that nobody reads yet do not keep the buffers they came in", async () => {
  const { socket, connection } = connected();
  const pieces = Array.from({ length: 100 }, () => bytesRead(2));
  for (const piece of pieces) socket.emit("data", piece);
  assert.ok(pieces.every(isFreed));
  const buffer = new Uint8Array(300);
  assert.equal(await connection.read(buffer), 200);
  assert.deepEqual(buffer.subarray(0, 4), new Uint8Array([0, 1, 0, 1]));
  await close(socket);
});

Deno.test("a read takes a part of what came, the next ones the rest", async () => {
  const { socket, connection } = connected();
  const buffer = new Uint8Array(40_000);
  const first = connection.read(buffer);
  socket.emit("data", bytesRead(60_000));
  assert.equal(await first, 40_000);
  assert.deepEqual(buffer, bytesRead(40_000));
  assert.equal(await connection.read(buffer), 20_000);
  assert.deepEqual(buffer.subarray(0, 20_000), bytesRead(60_000).subarray(40_000));
  await close(socket);
});

Deno.test("a buffer that holds other bytes too is left alone", async () => {
  const { socket, connection } = connected();
  const shared = bytesRead(10);
  const buffer = new Uint8Array(8);
  const count = connection.read(buffer);
  socket.emit("data", shared.subarray(2, 5));
  assert.equal(await count, 3);
  assert.ok(!isFreed(shared));
  await close(socket);
});

Deno.test("what came before the end or a failure is read first", async () => {
  const buffer = new Uint8Array(8);
  const ended = connected();
  ended.socket.emit("data", bytesRead(1));
  ended.socket.emit("end");
  assert.equal(await ended.connection.read(buffer), 1);
  assert.equal(await ended.connection.read(buffer), null);
  await close(ended.socket);
  const broken = connected();
  broken.socket.emit("data", bytesRead(1));
  await close(broken.socket);
  assert.equal(await broken.connection.read(buffer), 1);
  await assert.rejects(broken.connection.read(buffer), /closed on this side/);
});

Deno.test("a long write leaves in pieces, in order", async () => {
  const { socket, connection } = connected();
  const written: Uint8Array[] = [];
  socket.write = (bytes: unknown, then: unknown): boolean => {
    written.push(bytes as Uint8Array);
    queueMicrotask(then as () => void);
    return true;
  };
  const bytes = bytesRead(1_000_000);
  await connection.write(bytes);
  assert.ok(written.every(({ length }) => length <= 256 * 1024));
  assert.deepEqual(Buffer.concat(written), Buffer.from(bytes));
  await close(socket);
});
