/** Closed connections leave nothing in memory, however they were closed. */

import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import * as nodeTls from "node:tls";
import type { Address, Connection, Listener } from "../../src/base/mod.ts";
import { privateKeyPem } from "../../src/model/keys/mod.ts";
import { ed25519, network, secureNetwork, tlsNetwork } from "../../src/server/platform/mod.ts";
import { Authority, LOCAL_NAMES } from "../support/certificates.ts";

const LOCAL: Address = { host: "127.0.0.1", port: 0 };
const ROUNDS = 10;
/** The limit of all listeners on unfinished handshakes from one address. */
const AT_ONCE = 8;
/** A connection that stays in memory takes at least 5 KB. */
const KEPT_BYTES_MAX = 2_500;
/** A few more than cause a collection. */
const HANDSHAKES = 600;

/** Set in the process that this test starts from the same file. */
const collect = (globalThis as { gc?: () => void }).gc;

const authority = await Authority.make("CN=authority");
const credentials = await authority.issue({ subject: "CN=server", names: LOCAL_NAMES });
const [own, other] = [holder(1), holder(2)];

function holder(seed: number) {
  const pem = privateKeyPem(new Uint8Array(32).fill(seed));
  return { key: ed25519.publicKey(pem), endpoint: secureNetwork.as(pem) };
}

type Accept = (connection: Connection) => void;
type Kind = {
  readonly listen: (accept: Accept) => Promise<Listener>;
  /** As it takes part in the connection until it is gone. */
  readonly visit: (address: Address) => Promise<void>;
};

const plain = (accept: Accept) => network.listen(LOCAL, accept);
const encrypted = (accept: Accept) =>
  tlsNetwork.listen(LOCAL, { credentials, clientsCertified: false, accept, refused: () => {} });
const link = (accept: Accept) =>
  own.endpoint.listen(LOCAL, { trusted: [other.key], accept, refused: () => {} });

const KINDS: Readonly<Record<string, Kind>> = {
  "plain, closed after an answer": { listen: plain, visit: (at) => ask(dialed(at)) },
  "plain, reset by the client": { listen: plain, visit: (at) => reset(dialed(at)) },
  "by TLS, closed after an answer": { listen: encrypted, visit: (at) => ask(dialedByTls(at)) },
  "by TLS, reset by the client": { listen: encrypted, visit: (at) => reset(dialedByTls(at)) },
  "by TLS, ended before a handshake": { listen: encrypted, visit: (at) => reset(dialed(at)) },
  "by TLS, not TLS at all": { listen: encrypted, visit: (at) => ask(dialed(at)) },
  "a link between nodes": {
    listen: link,
    visit: async (at) => {
      const connection = await other.endpoint.dial(at, 10_000, own.key);
      await connection.write(new Uint8Array(10));
      while (await connection.read(new Uint8Array(100)) !== null) { /* until it ends */ }
      connection.close();
    },
  },
  "a link of a stranger": {
    listen: link,
    visit: (at) => own.endpoint.dial(at, 10_000, own.key).then((one) => one.close(), () => {}),
  },
};

if (collect === undefined) {
  Deno.test("closed connections take no memory", async () => {
    const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["test", "-A", "--no-check", "--v8-flags=--expose-gc", import.meta.filename as string],
    }).output();
    const text = new TextDecoder();
    assert.equal(code, 0, `${text.decode(stdout)}${text.decode(stderr)}`);
  });
} else {
  for (const [name, kind] of Object.entries(KINDS)) {
    Deno.test(name, async () => {
      const kept = await keptOfEach(kind, collect);
      assert.ok(kept < KEPT_BYTES_MAX, `${Math.round(kept)} bytes for each`);
    });
  }
  Deno.test("failed handshakes lead to a full collection, which frees their native part", async () => {
    const listener = await encrypted(() => {});
    try {
      const garbage = await oldGarbage(collect);
      for (let count = 0; count < HANDSHAKES; count += AT_ONCE) {
        await Promise.all(Array.from({ length: AT_ONCE }, () => reset(dialed(listener.address))));
      }
      // An idle process collects by itself after 8 s.
      for (let turns = 0; turns < 300 && !garbage.isCollected; turns++) await turn();
      assert.ok(garbage.isCollected);
    } finally {
      listener.close();
    }
  });
}

/** An object that only a full collection frees. */
async function oldGarbage(collect: () => void): Promise<{ readonly isCollected: boolean }> {
  const registry = new FinalizationRegistry(() => watched.isCollected = true);
  const watched = { isCollected: false, registry };
  const held = [{}];
  registry.register(held[0] as object, null);
  for (let i = 0; i < 3; i++) {
    await turn();
    collect();
  }
  held.pop();
  return watched;
}

async function keptOfEach({ listen, visit }: Kind, collect: () => void): Promise<number> {
  let open = 0;
  const listener = await listen((connection) => {
    open++;
    void serve(connection).finally(() => open--);
  });
  const used = async (): Promise<number> => {
    for (let i = 0; i < ROUNDS; i++) {
      await Promise.all(Array.from({ length: AT_ONCE }, () => visit(listener.address)));
    }
    while (open > 0) await turn();
    for (let i = 0; i < 3; i++) {
      await turn();
      collect();
    }
    return Deno.memoryUsage().heapUsed;
  };
  try {
    await used(); // what the first ones load and compile stays
    const before = await used();
    return (await used() - before) / (ROUNDS * AT_ONCE);
  } finally {
    listener.close();
  }
}

/** Answers the first bytes, then waits until the other side closes the connection. */
async function serve(connection: Connection): Promise<void> {
  const buffer = new Uint8Array(1_000);
  try {
    await connection.read(buffer);
    await connection.write(buffer);
    await connection.closeWrite();
    while (await connection.read(buffer) !== null) { /* dropped */ }
  } catch {
    // Some of these connections are meant to be reset.
  } finally {
    connection.close();
  }
}

function turn(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 10));
}

function dialed({ host, port }: Address): Socket {
  return connect({ host, port });
}

function dialedByTls({ host, port }: Address): Socket {
  return nodeTls.connect({ host, port, servername: "localhost", ca: authority.certificate });
}

function ask(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    socket.on("error", () => {});
    socket.on("close", () => resolve());
    socket.on("end", () => closed(socket));
    socket.on("data", () => {});
    socket.write("hello");
  });
}

function reset(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    socket.on("error", () => {});
    socket.on("close", () => resolve());
    const ready = socket instanceof nodeTls.TLSSocket ? "secureConnect" : "connect";
    socket.on(ready, () =>
      socket.write("hello", () => {
        socket.pause();
        socket.resetAndDestroy();
      }));
  });
}

/** The runtime itself keeps sockets in memory that are destroyed while they read. */
function closed(socket: Socket): void {
  socket.pause();
  socket.destroy();
}
