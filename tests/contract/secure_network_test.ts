/** The contract tests of the network with keys, and the attacks that it must withstand. */

import "reflect-metadata"; // before @peculiar/x509
import assert from "node:assert/strict";
import * as nodeTls from "node:tls";
import { BasicConstraintsExtension, X509CertificateGenerator } from "@peculiar/x509";
import {
  type Address,
  bytesEqual,
  concat,
  type Connection,
  limits,
  NetworkError,
  type PublicKeyBytes,
  type SecureEndpoint,
  type SecureListener,
  utf8,
} from "../../src/base/mod.ts";
import { privateKeyPem } from "../../src/model/keys/mod.ts";
import { ed25519, network, secureNetwork } from "../../src/server/platform/mod.ts";
import {
  createNodeKeyCertificate,
  importSigningKey,
} from "../../src/server/platform/tls/certificate.ts";
import { signWith } from "../../src/server/platform/ed25519.ts";
import { handshakeMessageToSign } from "../../src/server/platform/tls/tls_endpoint.ts";
import { Authority } from "../support/certificates.ts";
import { Stopwatch } from "../support/processor.ts";
import { pause, until } from "../support/wait.ts";
import { networkSuite } from "./network_suite.ts";

type Holder = {
  readonly pem: string;
  readonly key: PublicKeyBytes;
  readonly endpoint: SecureEndpoint;
};

function holder(seed: number): Holder {
  const pem = privateKeyPem(new Uint8Array(32).fill(seed));
  return { pem, key: ed25519.publicKey(pem), endpoint: secureNetwork.as(pem) };
}

const LOCAL: Address = { host: "127.0.0.1", port: 0 };
const [a, b, c] = [holder(1), holder(2), holder(3)];

networkSuite("secureNetwork", () => ({
  network: {
    listen: (address, accept) =>
      a.endpoint.listen(address, { trusted: [b.key], accept, refused: () => {} }),
    dial: (address, timeoutMs) => b.endpoint.dial(address, timeoutMs, a.key),
  },
  local: LOCAL,
  pass: (promise) => promise,
  halfClose: false,
}));

Deno.test("an endpoint starts no work before it is used, so a failure reaches its caller", async () => {
  const broken = secureNetwork.as("no key");
  await pause(200); // Work in the background would fail meanwhile, without a handler.
  await assert.rejects(broken.dial(LOCAL, 1_000, a.key));
});

/** The connections that a listener with key a accepts and refuses. It trusts key b. */
class Door {
  readonly accepted: { connection: Connection; key: PublicKeyBytes }[] = [];
  readonly refused: string[] = [];
  #changed: (() => void) | undefined;
  listener!: SecureListener;

  static async open(trusted: readonly PublicKeyBytes[] = [b.key]): Promise<Door> {
    const door = new Door();
    door.listener = await a.endpoint.listen(LOCAL, {
      trusted,
      accept: (connection, key) => {
        door.accepted.push({ connection, key });
        door.#changed?.();
      },
      refused: (_, reason) => {
        door.refused.push(reason);
        door.#changed?.();
      },
    });
    return door;
  }

  async until(holds: () => boolean): Promise<void> {
    while (!holds()) await new Promise<void>((resolve) => this.#changed = resolve);
  }

  close(): void {
    this.listener.close();
    for (const { connection } of this.accepted) connection.close();
  }

  get address(): Address {
    return this.listener.address;
  }
}

function doorTest(says: string, run: (door: Door) => Promise<void>): void {
  Deno.test(`secureNetwork ${says}`, async () => {
    const door = await Door.open();
    try {
      await run(door);
    } finally {
      door.close();
    }
  });
}

/** Expects that dialing or the first read fails. */
async function getsNothing(dialing: Promise<Connection>): Promise<void> {
  let connection: Connection | undefined;
  try {
    connection = await dialing;
    assert.equal(await connection.read(new Uint8Array(1)), null);
  } catch (error) {
    assert.ok(error instanceof NetworkError, String(error));
  } finally {
    connection?.close();
  }
}

doorTest("tells which key the other side holds", async (door) => {
  door.listener.trust([b.key, c.key]);
  for (const { endpoint, key } of [b, c]) {
    const near = await endpoint.dial(door.address, 5_000, a.key);
    await near.write(utf8("x"));
    await door.until(() => door.accepted.length > 0);
    const { connection, key: proven } = door.accepted.pop() as (typeof door.accepted)[number];
    assert.ok(bytesEqual(proven, key));
    connection.close();
    near.close();
  }
});

doorTest("turns away who holds no trusted key", async (door) => {
  await getsNothing(c.endpoint.dial(door.address, 5_000, a.key));
  await door.until(() => door.refused.length > 0);
  assert.deepEqual(door.refused, [
    "the handshake ended without proof of an authorised key",
  ]);
  assert.equal(door.accepted.length, 0);
});

doorTest("does not talk to a listener with another key than the one wanted", async (door) => {
  await assert.rejects(b.endpoint.dial(door.address, 5_000, c.key), { code: "denied" });
  await door.until(() => door.refused.length === 1);
  assert.equal(door.accepted.length, 0);
});

Deno.test("secureNetwork does not blame the key of a listener without TLS", async () => {
  const open: Connection[] = [];
  const listener = await network.listen(LOCAL, (connection) => {
    open.push(connection);
    void connection.write(utf8("the id of a data directory"));
  });
  await assert.rejects(b.endpoint.dial(listener.address, 5_000, a.key), {
    code: "denied",
    reason: /^127.0.0.1:\d+: it does not speak TLS/,
  });
  for (const one of [...open, listener]) one.close();
});

doorTest("trusts from then on, and only then, whom trust() names", async (door) => {
  door.listener.trust([c.key]);
  await getsNothing(b.endpoint.dial(door.address, 5_000, a.key));
  const near = await c.endpoint.dial(door.address, 5_000, a.key);
  await door.until(() => door.accepted.length === 1);
  door.listener.trust([]);
  await getsNothing(c.endpoint.dial(door.address, 5_000, a.key));
  await near.write(utf8("still here"));
  const buffer = new Uint8Array(10);
  await door.accepted[0]?.connection.read(buffer);
  assert.deepEqual(buffer, utf8("still here"));
  near.close();
});

/** Dials `door` with plain TLS, and answers its challenge with `prove`. */
async function answer(door: Door, prove: (nonce: Uint8Array) => Uint8Array): Promise<void> {
  const tcp = await Deno.connect({ hostname: door.address.host, port: door.address.port });
  const tls = await Deno.startTls(tcp, {
    hostname: door.address.host,
    caCerts: [await createNodeKeyCertificate(a.key, await importSigningKey(c.pem))],
    unsafelyDisableHostnameVerification: true,
  });
  const nonce = new Uint8Array(32);
  for (let at = 0; at < nonce.length;) at += await tls.read(nonce.subarray(at)) ?? assert.fail();
  await tls.write(prove(nonce));
  await door.until(() => door.accepted.length + door.refused.length > 0);
  tls.close();
}

/** The proof for `key` on a connection to `to`, signed with the private key `signer`. */
function proof(nonce: Uint8Array, key: Holder["key"], signer: Holder, to = a.key): Uint8Array {
  return concat([key, signWith(signer.pem, handshakeMessageToSign(nonce, to, key))]);
}

doorTest("lets in who signs its number", async (door) => {
  await answer(door, (nonce) => proof(nonce, b.key, b));
  assert.deepEqual([door.accepted.length, door.refused.length], [1, 0]);
});

const LIES: readonly [says: string, prove: (nonce: Uint8Array) => Uint8Array][] = [
  ["a trusted key that the signer does not hold", (nonce) => proof(nonce, b.key, c)],
  ["a key that is not trusted", (nonce) => proof(nonce, c.key, c)],
  ["a proof for another number", () => proof(new Uint8Array(32), b.key, b)],
  ["a proof for another node, which passes it on", (nonce) => proof(nonce, b.key, b, c.key)],
  ["the number, signed without its purpose", (nonce) => concat([b.key, signWith(b.pem, nonce)])],
  ["its own key", (nonce) => proof(nonce, a.key, a)],
  ["no key at all", () => new Uint8Array(96)],
];

for (const [says, prove] of LIES) {
  doorTest(`turns away ${says}`, async (door) => {
    await answer(door, prove);
    assert.deepEqual([door.accepted.length, door.refused.length], [0, 1]);
  });
}

Deno.test("secureNetwork does not take a certificate of another signer for that of the key", async () => {
  // The certificate names the expected key as subject and issuer, but is signed with another key.
  const forged = await X509CertificateGenerator.create({
    serialNumber: "01",
    subject: `CN=${a.key.toHex()}`,
    issuer: `CN=${a.key.toHex()}`,
    notBefore: new Date("1970-01-01T00:00:00Z"),
    notAfter: new Date("9999-12-31T23:59:59Z"),
    signingAlgorithm: { name: "Ed25519" },
    publicKey: await crypto.subtle.importKey("raw", c.key.slice(), "Ed25519", true, ["verify"]),
    signingKey: await importSigningKey(c.pem),
    extensions: [new BasicConstraintsExtension(false, undefined, true)],
  });
  const { hostname, port } = { hostname: LOCAL.host, port: 0 };
  const impostor = Deno.listenTls({ hostname, port, cert: forged.toString("pem"), key: c.pem });
  const served = impostor.accept().then(async (tls) => {
    await assert.rejects(tls.handshake());
    tls.close();
  });
  const address = { host: hostname, port: impostor.addr.port };
  await assert.rejects(b.endpoint.dial(address, 5_000, a.key), { code: "denied" });
  await served;
  impostor.close();
});

Deno.test("secureNetwork takes no certificate of a public authority for that of the key", async () => {
  const authority = await Authority.make("CN=public");
  const { certificate: cert, privateKey: key } = await authority.issue({ subject: "CN=anybody" });
  const impostor = Deno.listenTls({ hostname: LOCAL.host, port: 0, cert, key });
  const served = impostor.accept().then(async (tls) => {
    await tls.write(new Uint8Array(32)).catch(() => {});
    return await tls.read(new Uint8Array(96)).catch(() => null).finally(() => tls.close());
  });
  const trusted = await Deno.makeTempFile();
  await Deno.writeTextFile(trusted, authority.certificate);
  const address = JSON.stringify({ ...LOCAL, port: impostor.addr.port });
  const program = `import { secureNetwork } from "${
    import.meta.resolve("../../src/server/platform/mod.ts")
  }";
    await secureNetwork.as(${
      JSON.stringify(b.pem)
    }).dial(${address}, 60_000, Uint8Array.of(${a.key}))
      .then(() => console.log("connected"), ({ code }) => console.log(code));`;
  const args = ["eval", "--no-check", "--cert", trusted, program];
  const { stdout } = await new Deno.Command(Deno.execPath(), { args }).output();
  await Deno.remove(trusted);
  impostor.close();
  assert.equal(new TextDecoder().decode(stdout).trim(), "denied");
  assert.equal(await served, null);
});

Deno.test("secureNetwork leaves few connections at a frozen node, and finds it when it is back", async () => {
  const frozen = Deno.listen({ hostname: LOCAL.host, port: 0 });
  const address = { ...LOCAL, port: frozen.addr.port };
  const accepted: Deno.Conn[] = [];
  let closed = 0;
  const accepting = (async () => {
    for await (const one of frozen) {
      accepted.push(one);
      one.readable.pipeTo(new WritableStream()).then(() => closed++, () => closed++);
    }
  })();
  while (accepted.length < 6) {
    await assert.rejects(b.endpoint.dial(address, 100, a.key), { code: "timeout" });
  }
  await until("all connections but one to be closed", () => closed >= accepted.length - 1, 20_000);
  frozen.close();
  await accepting;
  try {
    accepted[0]?.close();
  } catch {
    // This runtime has closed it.
  }
  const greeted = Promise.withResolvers<Connection>();
  const options = { trusted: [b.key], accept: greeted.resolve, refused: () => {} };
  const listener = await a.endpoint.listen(address, options);
  (await b.endpoint.dial(address, 60_000, a.key)).close();
  (await greeted.promise).close();
  listener.close();
});

doorTest("speaks nothing older than TLS 1.3", async (door) => {
  const socket = nodeTls.connect({
    ...door.address,
    maxVersion: "TLSv1.2",
    rejectUnauthorized: false,
  });
  await new Promise<void>((resolve) => {
    socket.on("secureConnect", () => assert.fail("it does"));
    socket.on("error", () => resolve());
    socket.on("close", () => resolve());
  });
  socket.destroy();
  await door.until(() => door.refused.length > 0);
});

doorTest("turns away what is no TLS", async (door) => {
  const plain = await Deno.connect({ hostname: door.address.host, port: door.address.port });
  await plain.write(utf8("GET / HTTP/1.1\r\n\r\n"));
  await door.until(() => door.refused.length > 0);
  plain.close();
  assert.equal(door.accepted.length, 0);
});

doorTest("keeps few silent strangers of one address, and none of them for long", async (door) => {
  const silent: Deno.TcpConn[] = [];
  const { host: hostname, port } = door.address;
  // Opens connections up to the limit. On a busy machine, the first may end before the last begin.
  while (!door.refused.includes("too many unfinished handshakes from one address")) {
    silent.push(await Deno.connect({ hostname, port }));
  }
  assert.ok(silent.length > limits.halfOpenLinksPerAddressMax);
  const sinceFull = new Stopwatch();
  await door.until(() => door.refused.length === silent.length);
  assert.ok(sinceFull.stop() < 3 * limits.handshakeTimeoutMs);
  for (const one of silent) one.close();
  const near = await b.endpoint.dial(door.address, 5_000, a.key);
  await door.until(() => door.accepted.length === 1);
  near.close();
});

Deno.test("secureNetwork shows nobody in between what is sent", async () => {
  const door = await Door.open();
  const seen: Uint8Array[] = [];
  const wire = Deno.listen({ hostname: LOCAL.host, port: 0 });
  const tapped = (async () => {
    const near = await wire.accept();
    const far = await Deno.connect({ hostname: door.address.host, port: door.address.port });
    const tap = new TransformStream<Uint8Array<ArrayBuffer>, Uint8Array<ArrayBuffer>>({
      transform: (bytes, out) => (seen.push(bytes), out.enqueue(bytes)),
    });
    const ignore = () => {};
    await Promise.all([
      near.readable.pipeThrough(tap).pipeTo(far.writable).catch(ignore),
      far.readable.pipeTo(near.writable).catch(ignore),
    ]);
  })();
  const { port } = wire.addr as Deno.NetAddr;
  const near = await b.endpoint.dial({ host: LOCAL.host, port }, 5_000, a.key);
  const secret = "a value that only the two of them know";
  await near.write(utf8(secret));
  await door.until(() => door.accepted.length === 1);
  const buffer = new Uint8Array(100);
  const count = await door.accepted[0]?.connection.read(buffer) as number;
  assert.equal(new TextDecoder().decode(buffer.subarray(0, count)), secret);
  near.close();
  door.close();
  wire.close();
  await tapped;
  const wireText = seen.map((bytes) => new TextDecoder("latin1").decode(bytes)).join("");
  assert.ok(wireText.length > secret.length);
  assert.ok(!wireText.includes("a value") && !wireText.includes("only the two"));
});

Deno.test("secureNetwork proves another key on new connections, and leaves the open ones", async () => {
  const [old, next] = [holder(41), holder(42)];
  const { endpoint } = holder(41);
  const accepted: PublicKeyBytes[] = [];
  const open: Connection[] = [];
  const listener = await endpoint.listen(LOCAL, {
    trusted: [b.key],
    accept: (connection, key) => {
      accepted.push(key);
      open.push(connection);
      void connection.write(utf8("hello"));
    },
    refused: () => {},
  });
  const greeted = async (connection: Connection): Promise<Connection> => {
    open.push(connection);
    assert.equal(await connection.read(new Uint8Array(5)), 5);
    return connection;
  };
  const before = await greeted(await b.endpoint.dial(listener.address, 5_000, old.key));
  await endpoint.use(next.pem);
  await greeted(await b.endpoint.dial(listener.address, 5_000, next.key));
  await assert.rejects(b.endpoint.dial(listener.address, 5_000, old.key), { code: "denied" });
  await before.write(utf8("still here"));
  assert.equal(await open[1]?.read(new Uint8Array(10)), 10);
  assert.equal(accepted.length, 2);
  // The node also dials with the new key.
  const door = await Door.open([next.key]);
  open.push(await endpoint.dial(door.address, 5_000, a.key));
  await door.until(() => door.accepted.length === 1);
  assert.ok(bytesEqual(door.accepted[0]?.key as PublicKeyBytes, next.key));
  open.forEach((connection) => connection.close());
  listener.close();
  door.close();
});
