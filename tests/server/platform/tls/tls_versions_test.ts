/** Versions and ciphers of the client port. The client is Node, because its OpenSSL has old ones. */

import assert from "node:assert/strict";
import type { ConnectionOptions } from "node:tls";
import { type TlsListener, type TlsListenOptions, utf8 } from "../../../../src/base/mod.ts";
import { tlsNetwork } from "../../../../src/server/platform/mod.ts";
import { asVersion1, Authority, LOCAL_NAMES, type Pair } from "../../../support/certificates.ts";
import { until } from "../../../support/wait.ts";

const [ours, theirs] = [await Authority.make("CN=ours"), await Authority.make("CN=theirs")];
const server = await ours.issue({ subject: "CN=server", names: LOCAL_NAMES });
const credentials = { ...server, clientAuthorities: ours.certificate };

const CLIENT = `
  const options = JSON.parse(process.argv[1]);
  options.session &&= Buffer.from(options.session, "hex");
  const seen = {};
  const socket = require("node:tls").connect(options)
    .on("session", (session) => seen.session = session.toString("hex"))
    .on("data", (greeting) => {
      seen.greeting = socket.getProtocol() + " " + greeting;
      socket.destroy();
    })
    .on("error", ({ code }) => seen.error = code)
    .on("close", () => console.log(JSON.stringify(seen)));`;

type Offer = Omit<ConnectionOptions, "session"> & { session?: string | undefined };
type Seen = { greeting?: string; session?: string; error?: string };

/** Connects, by default with TLS 1.2 at most. */
async function visit({ address }: TlsListener, offer: Offer = {}): Promise<Seen> {
  const options = { ...address, ca: ours.certificate, maxVersion: "TLSv1.2", ...offer };
  const args = ["-e", CLIENT, JSON.stringify(options)];
  const env = { NODE_EXTRA_CA_CERTS: "" };
  const { stdout } = await new Deno.Command("node", { args, env, stderr: "inherit" }).output();
  return JSON.parse(new TextDecoder().decode(stdout));
}

function showing({ certificate, privateKey }: Pair): Offer {
  // In TLS 1.2, Deno 2.7 asks for SHA-384 first, but cannot verify that with a P-256 key.
  const hash = Deno.version.deno.startsWith("2.7.") && { sigalgs: "ECDSA+SHA256" };
  return { cert: certificate, key: privateKey, ...hash };
}

/** Greets each client with its name and its protocol. */
async function listen(options: Partial<TlsListenOptions> = {}): Promise<TlsListener & Disposable> {
  const listener = await tlsNetwork.listen(
    { host: "127.0.0.1", port: 0 },
    {
      credentials,
      clientsCertified: false,
      accept: async (client) => {
        const greeting = `${client.certified ?? "nobody"} ${client.alpn}`.trim();
        // The client hangs up once it has the greeting, which may be before the write has returned.
        await client.write(utf8(greeting)).catch(() => {});
        client.close();
      },
      refused: () => {},
      ...options,
    },
  );
  return { ...listener, [Symbol.dispose]: () => listener.close() };
}

Deno.test("the client port prefers TLS 1.3, and speaks 1.2 with AEAD ciphers and HTTP/2", async () => {
  using port = await listen();
  assert.equal((await visit(port, { maxVersion: "TLSv1.3" })).greeting, "TLSv1.3 nobody");
  for (const ciphers of ["AES128+AESGCM", "AES256+AESGCM", "CHACHA20"]) {
    const { greeting } = await visit(port, { ciphers, ALPNProtocols: ["h2"] });
    assert.equal(greeting, "TLSv1.2 nobody h2", ciphers);
    port.use(credentials);
  }
});

Deno.test("the client port refuses other ciphers and older versions with an alert", async () => {
  using port = await listen();
  const offers: Offer[] = [
    { ciphers: "ALL:eNULL:!AESGCM:!CHACHA20:@SECLEVEL=0" },
    { ciphers: "ALL:!ECDHE:@SECLEVEL=0" },
    { ciphers: "ALL:@SECLEVEL=0", minVersion: "TLSv1", maxVersion: "TLSv1.1" },
  ];
  for (const offer of offers) assert.match((await visit(port, offer)).error ?? "", /ALERT/);
});

Deno.test("the client port can forbid TLS 1.2, also after a change of its certificate", async () => {
  using port = await listen({ minVersion: "1.3" });
  assert.match((await visit(port)).error ?? "", /ALERT_PROTOCOL_VERSION/);
  port.use(credentials);
  assert.match((await visit(port)).error ?? "", /ALERT_PROTOCOL_VERSION/);
  assert.equal((await visit(port, { maxVersion: "TLSv1.3" })).greeting, "TLSv1.3 nobody");
});

for (const clientsCertified of [false, true]) {
  const kind = clientsCertified ? "required" : "optional";
  Deno.test(`TLS 1.2 checks ${kind} client certificates, also in resumed sessions`, async () => {
    using port = await listen({ clientsCertified });
    const branch = await ours.delegate("CN=branch");
    const pair = await branch.issue({ subject: "CN=web" });
    const web = showing({ ...pair, certificate: pair.certificate + branch.certificate });
    const cases: [Offer, string | undefined][] = [
      [web, "TLSv1.2 web"],
      [{}, clientsCertified ? undefined : "TLSv1.2 nobody"],
      [showing(await theirs.issue({ subject: "CN=web" })), undefined],
      [showing(await ours.issue({ subject: "CN=web", days: -1 })), undefined],
      [showing(asVersion1(await ours.issue({ subject: "CN=web" }), ours)), undefined],
    ];
    for (const [offer, expected] of cases) {
      const { greeting, session } = await visit(port, offer);
      assert.equal(greeting, expected);
      assert.equal((await visit(port, { ...offer, session })).greeting, expected);
    }
    const { session } = await visit(port, web);
    port.use({ ...server, clientAuthorities: theirs.certificate });
    assert.equal((await visit(port, { ...web, session })).greeting, undefined);
  });
}

Deno.test("a handshake goes on after the client port was freed", async () => {
  using port = await listen();
  const address = { hostname: "127.0.0.1", port: port.address.port };
  const plain = await Deno.connect(address);
  await until("the connection is accepted", () => port.handshakes?.used === 1);
  port.freePort?.();
  using client = await Deno.startTls(plain, { ...address, caCerts: [ours.certificate] });
  assert.equal(await client.read(new Uint8Array(64)), "nobody".length);
  await assert.rejects(Deno.connect(address), Deno.errors.ConnectionRefused);
});
