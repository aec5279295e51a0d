/** Whenever a socket is closed, and whatever arrives on it, the process goes on and stays small. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { Socket } from "node:net";
import { setImmediate } from "node:timers";
import type { TLSSocket } from "node:tls";
import { type Address, NetworkError } from "../../../../src/base/mod.ts";
import { countOpenConnection } from "../../../../src/server/platform/workarounds/event_loop.ts";
import { SocketConnection } from "../../../../src/server/platform/net/socket_connection.ts";
import { listenTls } from "../../../../src/server/platform/tls/tls_server.ts";
import { UnfinishedHandshakes } from "../../../../src/server/platform/tls/unfinished_handshakes.ts";
import { Authority, LOCAL_NAMES } from "../../../support/certificates.ts";
import { RawSocket } from "../../../support/raw_socket.ts";
import { pause } from "../../../support/wait.ts";

const LOCAL: Address = { host: "127.0.0.1", port: 0 };
const MIB = 2 ** 20;
/** Far more than the buffers of the system take. */
const FLOOD_BYTES = 128 * MIB;
const pair = await (await Authority.make("CN=ca")).issue({ subject: "CN=a", names: LOCAL_NAMES });

/** A panic of the runtime cannot be caught, so the tests with sockets run in another process. */
const IS_CHILD = Deno.args.includes("child");

if (!IS_CHILD) {
  Deno.test("closing or flooding a socket neither ends the process nor fills it", async () => {
    const args = ["test", "-A", "--no-check", import.meta.filename as string, "--", "child"];
    const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
    const [printed, errors] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
    const panic = /panicked at .*\n(.*)/.exec(errors as string)?.[1];
    assert.ok(success, `${panic ? `the runtime panics: ${panic}` : "a test fails"}\n${printed}`);
  });
}

type Accepted = {
  readonly near: RawSocket;
  readonly far: SocketConnection;
  /** Closes the TCP socket, as the deadline of the handshake does. */
  readonly expire: () => void;
};

function handshakesOf(max: number): UnfinishedHandshakes {
  const refused = () => {};
  return new UnfinishedHandshakes({
    max,
    perAddressMax: max,
    timeoutMs: 1e6,
    unproven: "",
    refused,
  });
}

function socketTest(says: string, run: (accepted: Accepted) => Promise<void>): void {
  for (const port of IS_CHILD ? ["nodes", "clients"] : []) {
    Deno.test(`on the port for ${port}, ${says}`, async () => {
      const handshakes = handshakesOf(1);
      const encrypted = Promise.withResolvers<[TLSSocket, SocketConnection]>();
      const server = await listenTls(LOCAL, {
        minVersion: "1.3",
        context: { cert: pair.certificate, key: pair.privateKey },
        ...port === "clients" && { browserProtocols: ["h2"] },
        handshakes,
        encrypted: (socket, from) =>
          encrypted.resolve([socket, new SocketConnection(socket, from)]),
      });
      const near = await RawSocket.dial(server.address);
      await near.send(await near.hello());
      await near.send(await near.finish());
      const [socket, far] = await encrypted.promise;
      const closed = [socket, near.tcp].map((one) => new Promise((done) => one.on("close", done)));
      try {
        await run({ near, far, expire: () => handshakes.close() });
      } finally {
        near.tcp.destroy();
        server.close();
        await Promise.all(closed);
        await pause(0); // for the sockets that are destroyed a turn later
      }
    });
  }
}

/** As on a node with many connections, where writes leave a turn later. */
async function withManyOpen(run: () => Promise<void>): Promise<void> {
  const others = Array.from({ length: 100 }, countOpenConnection);
  await run().finally(() => others.forEach((close) => close()));
}

async function writeUntilBroken(far: SocketConnection): Promise<void> {
  await assert.rejects(async () => {
    while (true) await far.write(new Uint8Array(32));
  }, NetworkError);
}

socketTest("writes right after the deadline fail", async ({ far, expire }) => {
  expire();
  await writeUntilBroken(far);
});

// A deferred write leaves in the second turn. The port for clients closes its sockets a turn late.
for (const turns of [1, 2]) {
  socketTest(
    `a deferred write fails if the deadline comes in turn ${turns}`,
    ({ far, expire }) =>
      withManyOpen(async () => {
        setImmediate(turns === 1 ? expire : () => setImmediate(expire));
        await writeUntilBroken(far);
      }),
  );
}

socketTest("a deferred write whose buffer is freed fails", ({ far }) =>
  withManyOpen(async () => {
    const bytes = new Uint8Array(1_000);
    const writing = far.write(bytes);
    bytes.buffer.transfer(0);
    await assert.rejects(writing, NetworkError);
  }));

/** Sends until the other side has taken nothing for a while. Returns how much it has taken. */
async function flood(near: RawSocket, next: () => Promise<Uint8Array>): Promise<number> {
  let sent = 0;
  while (sent < FLOOD_BYTES && !near.tcp.destroyed) {
    const bytes = await next();
    const stuck = Promise.withResolvers<boolean>();
    const timer = setTimeout(() => stuck.resolve(true), 500);
    const isStuck = await Promise.race([stuck.promise, near.send(bytes)]);
    clearTimeout(timer);
    sent += bytes.length;
    if (isStuck) break;
  }
  return sent;
}

const PIECE = new Uint8Array(32 * 1024).fill(7);

socketTest("what nobody reads stops the sender, until it is read", async ({ near, far }) => {
  let pieces = 0;
  const sent = await flood(near, () => (pieces++, near.encode(PIECE)));
  assert.ok(sent < FLOOD_BYTES, "the node has taken everything");
  const buffer = new Uint8Array(MIB);
  for (let left = pieces * PIECE.length; left > 0;) left -= await far.read(buffer) ?? assert.fail();
});

for (const after of ["the end of TLS", "a damaged record"]) {
  socketTest(`nothing is kept of what follows ${after}`, async ({ near, far }) => {
    // An unread answer keeps the connection from ending by itself.
    near.tcp.pause();
    const writing = far.write(new Uint8Array(32 * MIB)).catch(() => {});
    await pause(300);
    await near.send(after === "the end of TLS" ? await near.closeNotify() : PIECE);
    const sent = await flood(near, () => Promise.resolve(PIECE));
    assert.ok(sent < FLOOD_BYTES, "the node has taken everything");
    far.close();
    await writing;
  });
}

Deno.test("connections that were reset before they had an address all give their place back", async () => {
  const handshakes = handshakesOf(2);
  for (let round = 0; round < 3; round++) {
    const sockets = [new Socket(), new Socket()];
    assert.deepEqual(sockets.map((socket) => handshakes.add(socket)), [true, true]);
    await Promise.all(sockets.map((socket) => once(socket.destroy(), "close")));
  }
});
