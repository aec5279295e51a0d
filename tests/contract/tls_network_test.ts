/** The contract tests of TLS for clients, and the attacks that the listener must withstand. */

import "reflect-metadata"; // before @peculiar/x509
import assert from "node:assert/strict";
import { createHash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import * as nodeTls from "node:tls";
import { Extension } from "@peculiar/x509";
import {
  type Address,
  addressAccount,
  type Connection,
  limits,
  NetworkError,
  type TlsCredentials,
  type TlsListener,
  utf8,
} from "../../src/base/mod.ts";
import { tlsNetwork } from "../../src/server/platform/mod.ts";
import { SocketConnection } from "../../src/server/platform/net/socket_connection.ts";
import { makeSocketSafeToDestroy } from "../../src/server/platform/workarounds/sockets.ts";
import { TcpConnection, withNetworkErrors } from "../../src/server/platform/net/network.ts";
import {
  asVersion1,
  Authority,
  issuedBy,
  LOCAL_NAMES,
  type Pair,
} from "../support/certificates.ts";
import { Stopwatch } from "../support/processor.ts";
import { pause, until } from "../support/wait.ts";
import { withLimits } from "../support/with_limits.ts";
import { networkSuite } from "./network_suite.ts";

const LOCAL: Address = { host: "127.0.0.1", port: 0 };
const [ours, theirs] = [await Authority.make("CN=ours"), await Authority.make("CN=theirs")];
const server = await ours.issue({ subject: "CN=server", names: LOCAL_NAMES });
const web = await ours.issue({ subject: "CN=web" });
const anonymous: TlsCredentials = server;
const certified: TlsCredentials = { ...server, clientAuthorities: ours.certificate };

/** Connects as a client that trusts `authority` and has the certificate `pair`. */
async function dial(address: Address, pair?: Pair, authority = ours): Promise<Connection> {
  return await withNetworkErrors(address, async () => {
    const tls = await Deno.connectTls({
      hostname: address.host,
      port: address.port,
      caCerts: [authority.certificate],
      ...pair && { cert: pair.certificate, key: pair.privateKey },
    });
    try {
      await tls.handshake();
      return new TcpConnection(tls);
    } catch (error) {
      tls.close();
      throw error;
    }
  });
}

/** Connects with Node's TLS, which sends any certificate that it is given. */
function dialByNode(
  { host, port }: Address,
  more: { readonly pair?: Pair; readonly localAddress?: string; readonly over?: Socket },
): Promise<Connection> {
  const { pair, localAddress } = more;
  const socket = nodeTls.connect({
    socket: more.over ?? connect({ host, port, localAddress }),
    servername: "localhost",
    ca: ours.certificate,
    cert: pair?.certificate,
    key: pair?.privateKey,
  });
  return new Promise((resolve, reject) => {
    makeSocketSafeToDestroy(socket);
    socket.on("error", reject);
    socket.on("secureConnect", () => resolve(new SocketConnection(socket, { host, port })));
  });
}

networkSuite("tlsNetwork", () => ({
  network: {
    listen: (address, accept) =>
      tlsNetwork.listen(address, {
        credentials: anonymous,
        clientsCertified: false,
        accept,
        refused: () => {},
      }),
    dial: async (address, timeoutMs) => {
      const late = Promise.withResolvers<never>();
      const timer = setTimeout(() => late.reject(new NetworkError("timeout", "late")), timeoutMs);
      try {
        return await Promise.race([dial(address), late.promise]);
      } finally {
        clearTimeout(timer);
      }
    },
  },
  local: LOCAL,
  pass: (promise) => promise,
  halfClose: false,
}));

/** The connections that a listener accepts and refuses. */
class Door {
  readonly accepted: Connection[] = [];
  readonly refused: string[] = [];
  #changed: (() => void) | undefined;
  listener!: TlsListener;
  freeConnections = 0;

  static async open(credentials: TlsCredentials, clientsCertified: boolean): Promise<Door> {
    const door = new Door();
    door.listener = await tlsNetwork.listen(LOCAL, {
      credentials,
      clientsCertified,
      freeConnections: () => door.freeConnections,
      accept: (connection) => {
        door.accepted.push(connection);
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

  /** The certified name of the next accepted connection. */
  async name(): Promise<string | undefined> {
    const seen = this.accepted.length;
    await this.until(() => this.accepted.length > seen);
    return this.accepted.at(-1)?.certified;
  }

  async turnsAway(dialing: Promise<Connection>): Promise<void> {
    const [accepted, refused] = [this.accepted.length, this.refused.length];
    const connection = await dialing.catch(() => undefined);
    await this.until(() => this.refused.length > refused || this.accepted.length > accepted);
    assert.equal(this.accepted.length, accepted);
    connection?.close();
  }

  async letsIn(dialing: Promise<Connection>): Promise<string | undefined> {
    const name = this.name();
    const connection = await dialing;
    const found = await name;
    connection.close();
    return found;
  }

  /** Whether a request is let in. Unlike `dial`, `client` resumes its sessions if the server can. */
  async serves(client: Deno.HttpClient): Promise<boolean> {
    const [accepted, refused] = [this.accepted.length, this.refused.length];
    const url = `https://127.0.0.1:${this.address.port}/`;
    const asking = fetch(url, { client }).catch(() => {});
    await this.until(() => this.refused.length > refused || this.accepted.length > accepted);
    const far = this.accepted[accepted];
    await far?.read(new Uint8Array(1_000));
    await far?.write(utf8("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n"));
    await asking;
    return far !== undefined;
  }

  close(): void {
    this.listener.close();
    for (const connection of this.accepted) connection.close();
  }

  get address(): Address {
    return this.listener.address;
  }
}

function resumingClient(pair?: Pair): Deno.HttpClient {
  const own = pair && { cert: pair.certificate, key: pair.privateKey };
  return Deno.createHttpClient({ caCerts: [ours.certificate], ...own });
}

type Kind = "anonymous" | "optional" | "required";

function doorTest(kind: Kind, says: string, run: (door: Door) => Promise<void>): void {
  Deno.test(`tlsNetwork with client certificates ${kind} ${says}`, async () => {
    const door = await Door.open(kind === "anonymous" ? anonymous : certified, kind === "required");
    try {
      await run(door);
    } finally {
      door.close();
    }
  });
}

for (const kind of ["optional", "required"] as const) {
  doorTest(kind, "tells by what name the other side is certified", async (door) => {
    assert.equal(await door.letsIn(dial(door.address, web)), "web");
    const delegate = await ours.delegate("CN=branch");
    const { certificate, privateKey } = await delegate.issue({ subject: "CN=there" });
    const pair = { certificate: certificate + delegate.certificate, privateKey };
    assert.equal(await door.letsIn(dial(door.address, pair)), "there");
  });

  doorTest(kind, "knows nobody by a certificate without one clear name", async (door) => {
    for (const subject of ["O=web", "CN=web, CN=admin", "CN=web+CN=admin", "O=a\\nCN=admin"]) {
      const pair = await ours.issue({ subject });
      assert.equal(await door.letsIn(dial(door.address, pair)), "", subject);
    }
  });

  const BAD: readonly [says: string, make: () => Promise<Pair>][] = [
    ["of another authority", () => theirs.issue({ subject: "CN=web" })],
    [
      "of another authority with the name of ours",
      async () => await (await Authority.make("CN=ours")).issue({ subject: "CN=web" }),
    ],
    ["that has expired", () => ours.issue({ subject: "CN=web", days: -1 })],
    ["that one without authority signed", async () => {
      const forged = await issuedBy(web, "CN=web", { subject: "CN=admin" });
      return { ...forged, certificate: forged.certificate + web.certificate };
    }],
    ["that signed itself", () => Authority.make("CN=web")],
  ];
  for (const [says, make] of BAD) {
    doorTest(kind, `turns away a certificate ${says}`, async (door) => {
      const pair = await make();
      await door.turnsAway(dial(door.address, pair));
      using client = resumingClient(pair);
      for (const attempt of [1, 2, 3]) assert.ok(!await door.serves(client), `try ${attempt}`);
    });
  }

  doorTest(kind, "resumes a session only while its authority is trusted", async (door) => {
    using client = resumingClient(web);
    assert.ok(await door.serves(client) && await door.serves(client));
    assert.deepEqual(door.accepted.map(({ certified }) => certified), ["web", "web"]);
    door.listener.use({ ...server, clientAuthorities: theirs.certificate });
    assert.ok(!await door.serves(client));
  });

  doorTest(
    kind,
    "takes no session of another listener of the process for its own",
    async (door) => {
      const other = await Door.open({ ...server, clientAuthorities: theirs.certificate }, false);
      using stranger = resumingClient(await theirs.issue({ subject: "CN=admin" }));
      using nobody = resumingClient();
      assert.ok(await other.serves(stranger) && await other.serves(nobody));
      other.close();
      assert.ok(!await door.serves(stranger));
      assert.equal(await door.serves(nobody), kind === "optional");
    },
  );

  doorTest(kind, "keeps to name constraints, also in resumed sessions", async (door) => {
    // Permits the DNS name "a".
    const only = new Extension("2.5.29.30", true, Uint8Array.fromHex("3007a0053003820161"));
    const delegate = await ours.delegate("CN=branch", { extensions: [only] });
    for (const value of ["a", "b"]) {
      const pair = await delegate.issue({ subject: "CN=web", names: [{ type: "dns", value }] });
      const certificate = pair.certificate + delegate.certificate;
      using client = resumingClient({ ...pair, certificate });
      for (const _ of [1, 2, 3]) assert.equal(await door.serves(client), value === "a");
    }
  });

  doorTest(kind, "turns away a certificate of version 1", async (door) => {
    const pair = await ours.issue({ subject: "CN=admin" });
    await door.turnsAway(dialByNode(door.address, { pair: asVersion1(pair, ours) }));
  });

  doorTest(kind, "asks for a certificate of the authority that it was given last", async (door) => {
    const other = await theirs.issue({ subject: "CN=server", names: LOCAL_NAMES });
    door.listener.use({ ...other, clientAuthorities: theirs.certificate });
    await door.turnsAway(dial(door.address, web, theirs));
    const pair = await theirs.issue({ subject: "CN=web2" });
    assert.equal(await door.letsIn(dial(door.address, pair, theirs)), "web2");
    const without = dial(door.address, undefined, theirs);
    if (kind === "required") await door.turnsAway(without);
    else assert.equal(await door.letsIn(without), undefined);
  });
}

doorTest(
  "optional",
  "ends what rests on certificates when an authority is withdrawn",
  async (door) => {
    const open = [await dial(door.address, web), await dial(door.address)] as const;
    await door.until(() => door.accepted.length === 2);
    const both = ours.certificate + theirs.certificate;
    door.listener.use({ ...server, clientAuthorities: both });
    door.listener.use({
      ...server,
      clientAuthorities: `\n${ours.certificate}${theirs.certificate}`,
    });
    await Promise.all(open.map((near) => near.write(utf8("x"))));
    for (const far of door.accepted) assert.equal(await far.read(new Uint8Array(8)), 1);
    door.listener.use({ ...server, clientAuthorities: theirs.certificate });
    assert.equal(await open[0].read(new Uint8Array(8)).catch(() => null), null);
    await open[1].write(utf8("still here"));
    const left = door.accepted.find(({ certified }) => certified === undefined);
    assert.equal(await left?.read(new Uint8Array(20)), 10);
    open.forEach((near) => near.close());
  },
);

doorTest("optional", "lets in who shows none, and knows nobody by it", async (door) => {
  assert.equal(await door.letsIn(dial(door.address)), undefined);
});

doorTest("required", "turns away who shows none", async (door) => {
  await door.turnsAway(dial(door.address));
});

doorTest("anonymous", "asks for none, and knows nobody by one", async (door) => {
  assert.equal(await door.letsIn(dial(door.address, web)), undefined);
});

doorTest(
  "anonymous",
  "shows another certificate from then on, and leaves open what is",
  async (door) => {
    const before = await dial(door.address);
    await door.until(() => door.accepted.length === 1);
    door.listener.use(await theirs.issue({ subject: "CN=server", names: LOCAL_NAMES }));
    await assert.rejects(dial(door.address));
    await door.letsIn(dial(door.address, undefined, theirs));
    await before.write(utf8("still here"));
    assert.equal(await door.accepted[0]?.read(new Uint8Array(20)), 10);
    before.close();
  },
);

doorTest("anonymous", "closes at once when it is spoken to without TLS", async (door) => {
  const plain = await Deno.connect({ hostname: door.address.host, port: door.address.port });
  await plain.write(utf8("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"));
  const sinceSent = new Stopwatch();
  await door.until(() => door.refused.length > 0);
  assert.ok(sinceSent.stop() < limits.clientHandshakeTimeoutMs / 2);
  plain.close();
});

doorTest(
  "anonymous",
  "lets in as many at once as one address may have handshakes",
  async (door) => {
    const count = limits.halfOpenClientsPerAddressMax;
    const all = await Promise.all(Array.from({ length: count }, () => dial(door.address)));
    await door.until(() => door.accepted.length === count);
    assert.deepEqual(door.refused, []);
    for (const near of all) near.close();
  },
);

doorTest("anonymous", "waits for a client that is as slow as Python's gRPC", async (door) => {
  const socket = connect(door.address).on("error", () => {});
  await pause(6_000);
  assert.deepEqual(door.refused, []);
  await door.letsIn(dialByNode(door.address, { over: socket }));
});

/** The beginning of a handshake message that is never completed. */
const BEGUN = Uint8Array.of(0x16, 3, 1, 0x40, 0, 1, 0, 0x3f, 0xfc, 3, 3);

doorTest(
  "anonymous",
  "keeps few unfinished handshakes of one address, and none for long",
  async (door) => {
    const silent: Deno.TcpConn[] = [];
    const { host: hostname, port } = door.address;
    // Opens connections up to the limit. On a busy machine, the first may end before the last
    // begin.
    while (!door.refused.includes("too many unfinished handshakes from one address")) {
      const tcp = await Deno.connect({ hostname, port });
      silent.push(tcp);
      if (silent.length % 2 === 0) await tcp.write(BEGUN).catch(() => {});
    }
    assert.ok(silent.length > limits.halfOpenClientsPerAddressMax);
    // Other addresses are still served.
    await door.letsIn(dialByNode(door.address, { localAddress: "127.0.0.2" }));
    const sinceFull = new Stopwatch();
    await door.until(() => door.refused.length === silent.length);
    assert.ok(sinceFull.stop() < 2 * limits.clientHandshakeTimeoutMs);
    for (const one of silent) one.close();
    await door.letsIn(dial(door.address));
  },
);

Deno.test("tlsNetwork closes a handshake of the largest address to make room for another", () =>
  withLimits({ halfOpenClientsMax: 4, clientHandshakeTimeoutMs: 600_000 }, async () => {
    const door = await Door.open(anonymous, false);
    const silent: Socket[] = [];
    try {
      for (const localAddress of ["127.0.0.2", "127.0.0.1", "127.0.0.1", "127.0.0.1"]) {
        silent.push(connect({ ...door.address, localAddress }).on("error", () => {}));
        await until("it is counted", () => door.listener.handshakes?.used === silent.length);
      }
      const [modest, oldest] = silent as [Socket, Socket];
      const closed = once(oldest.resume(), "close").catch(() => {});
      const newcomer = await dialByNode(door.address, { localAddress: "127.0.0.3" });
      newcomer.close();
      await closed;
      assert.equal(door.refused[0], "too many unfinished handshakes");
      assert.equal(door.listener.handshakes?.heldBy(addressAccount("127.0.0.1")), 2);
      // The modest address has waited longest, and can still finish.
      (await dialByNode(door.address, { over: modest })).close();
    } finally {
      for (const socket of silent) socket.destroy();
      door.close();
    }
  }));

Deno.test("tlsNetwork closes a client that sends a long hello in many records", () =>
  withLimits({ clientHandshakeTimeoutMs: 600_000 }, async () => {
    const door = await Door.open(anonymous, false);
    const socket = connect(door.address).on("error", () => {});
    try {
      for (const byte of [1, 0, 0xf0, 0]) socket.write(Uint8Array.of(0x16, 3, 1, 0, 1, byte));
      const record = Uint8Array.of(0x16, 3, 1, 4, 0, ...new Uint8Array(1_024));
      for (let count = 0; count < 30; count++) socket.write(record);
      await until("it is refused", () => door.refused.length === 1);
    } finally {
      socket.destroy();
      door.close();
    }
  }));

Deno.test("tlsNetwork lets a rush of handshakes use the places of free connections", () =>
  withLimits({ halfOpenClientsPerAddressMax: 2, clientHandshakeTimeoutMs: 600_000 }, async () => {
    const door = await Door.open(anonymous, false);
    door.freeConnections = 8;
    const begin = () => connect(door.address).on("error", () => {});
    const silent = Array.from({ length: 7 }, begin);
    try {
      await until("they are counted", () => door.listener.handshakes?.used === 7);
      await door.letsIn(dial(door.address));
      assert.deepEqual(door.refused, []);
      silent.push(begin(), begin());
      await door.until(() => door.refused.length > 0);
      assert.equal(door.listener.handshakes?.used, 8);
    } finally {
      for (const socket of silent) socket.destroy();
      door.close();
    }
  }));

Deno.test("tlsNetwork refuses a listed certificate whose authority ends during the handshake", async () => {
  const fingerprint = createHash("sha256").update(new X509Certificate(web.certificate).raw);
  const issued = { authorities: ours.certificate, fingerprints: [fingerprint.digest("hex")] };
  const before = { ...server, clientAuthorities: theirs.certificate, issued };
  const door = await Door.open(before, false);
  const { address } = door.listener;
  const over = connect(address);
  await once(over, "connect");
  // Connections are accepted in order, so the first has its credentials after this one.
  const [name, later] = await Promise.all([door.name(), dial(address, web)]);
  assert.equal(name, "web");
  const next = await Authority.make("CN=next");
  door.listener.use({ ...before, issued: { authorities: next.certificate, fingerprints: [] } });
  await door.turnsAway(dialByNode(address, { pair: web, over }));
  later.close();
  door.close();
});

Deno.test("tlsNetwork takes many writes, and empty ones", async () => {
  const door = await Door.open(anonymous, false);
  const near = await dial(door.address);
  await door.until(() => door.accepted.length === 1);
  const far = door.accepted[0] as Connection;
  await far.write(new Uint8Array(0));
  await far.write(utf8("x"));
  assert.equal(await near.read(new Uint8Array(8)), 1);
  near.close();
  door.close();
});

Deno.test("tlsNetwork.check() tells until when, or what is wrong", () => {
  const check = (change: Partial<TlsCredentials>) => {
    const checked = tlsNetwork.check({ ...server, ...change });
    return checked.ok ? checked.value.text : checked.error;
  };
  assert.match(check({}), /^\d{4}-\d\d-\d\dT.*Z$/);
  assert.equal(
    check({ privateKey: web.privateKey }),
    "the private key does not match the certificate",
  );
  const none = "it contains no certificate in PEM format";
  assert.equal(check({ certificate: "junk" }), none);
  assert.equal(check({ privateKey: "junk" }), "it contains no private key");
  assert.equal(check({ clientAuthorities: "" }), `the CA of clients: ${none}`);
  assert.equal(
    check({ clientAuthorities: ours.certificate + web.certificate }),
    "the CA of clients: the certificate of CN=web does not belong to a CA",
  );
  assert.equal(
    check({ certificate: "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n" }),
    "it contains a damaged certificate",
  );
  assert.equal(
    check(asVersion1(server, ours)),
    "the certificate is of version 1; it must be of version 3",
  );
});

doorTest("optional", "works with as many authorities as a system's bundle has", async (door) => {
  const extensions = [new Extension("1.2.3.4", false, new Uint8Array(4_000))];
  let clientAuthorities = ours.certificate;
  for (let count = 0; count < 40; count++) {
    clientAuthorities += (await theirs.delegate(`CN=ca${count}`, { extensions })).certificate;
  }
  door.listener.use({ ...server, clientAuthorities });
  assert.equal(await door.letsIn(dial(door.address, web)), "web");
});
