/** Certificates that clients refuse. The client of the command line has to agree. */

import assert from "node:assert/strict";
import { tlsFetch, tlsNetwork } from "../../../../src/server/platform/mod.ts";
import {
  Authority,
  issuedBy,
  LOCAL_NAMES,
  type Pair,
  type Wish,
} from "../../../support/certificates.ts";
import {
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
} from "@peculiar/x509";

const HOST = "127.0.0.1";
const ca = await Authority.make("CN=ca");
const WISH = { subject: `CN=${HOST}`, names: LOCAL_NAMES };
const { serverAuth, clientAuth } = ExtendedKeyUsage;

function issue(wish: Partial<Wish>): Promise<Pair> {
  return ca.issue({ ...WISH, ...wish });
}

function chain(own: Pair, ...others: Pair[]): Pair {
  return { ...own, certificate: [own, ...others].map((one) => one.certificate).join("") };
}

async function below(wish: Partial<Wish>): Promise<Pair> {
  const middle = await ca.issue({ subject: "CN=middle", isAuthority: true, ...wish });
  return chain(await issuedBy(middle, "CN=middle", WISH), middle, ca);
}

async function faultsOf({ certificate }: Pair, host = HOST, ...more: string[]): Promise<string> {
  const use = { hosts: [host, ...more] as const, nowMs: Date.now() };
  return (await tlsNetwork.faults!(certificate, use)).join("\n");
}

async function isAccepted({ certificate: cert, privateKey: key }: Pair): Promise<boolean> {
  const server = Deno.serve(
    { hostname: HOST, port: 0, cert, key, onListen() {} },
    () => new Response(),
  );
  const fetch = tlsFetch({ authorities: ca.certificate });
  assert.ok(fetch.ok);
  const url = `https://${HOST}:${server.addr.port}`;
  const isAccepted = await fetch.value(url).then(
    async (one) => await one.text() === "",
    () => false,
  );
  await server.shutdown();
  return isAccepted;
}

const REFUSED: Record<string, [Pair, RegExp]> = {
  "another name": [
    await issue({ names: [{ type: "dns", value: "other.example" }] }),
    /^the certificate is for DNS:other\.example, not for this node; make one with IP:127\.0\.0\.1 /,
  ],
  "an address as a name": [
    await issue({ names: [{ type: "dns", value: HOST }] }),
    /is for DNS:127/,
  ],
  "only a common name": [await ca.issue({ subject: WISH.subject }), /no host in subjectAltName/],
  "an authority": [await issue({ isAuthority: true }), /that of a certificate authority/],
  "a later start": [await issue({ fromDays: 1 }), /not valid before \d{4}-/],
  "a client's certificate": [
    await issue({ extensions: [new ExtendedKeyUsageExtension([clientAuth])] }),
    /not for servers/,
  ],
  "SHA-1": [await issue({ hash: "SHA-1" }), /signed with SHA-1/],
  "an expired intermediate": [await below({ days: -1 }), /of CN=middle expired on/],
  "an intermediate that may not sign": [await below({ isAuthority: false }), /lacks CA:TRUE/],
  "an intermediate for clients": [
    await below({ extensions: [new ExtendedKeyUsageExtension([clientAuth])] }),
    /of CN=middle is not for servers/,
  ],
};

const ACCEPTED: Record<string, Pair> = {
  "the usual extensions": await issue({
    extensions: [
      new ExtendedKeyUsageExtension([clientAuth, serverAuth], true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
    ],
  }),
  "a chain with its root": await below({}),
  "an expired stranger in the file": chain(await issue({}), await issue({ days: -1 })),
};

// `tlsFetch` keeps its connections for the life of a command.
const test = (name: string, fn: () => Promise<void>) =>
  Deno.test({ name: `tlsNetwork.faults() ${name}`, sanitizeResources: false, fn });

for (const [name, [pair, fault]] of Object.entries(REFUSED)) {
  test(`reports ${name}`, async () => {
    assert.ok(tlsNetwork.check(pair).ok);
    assert.equal(await isAccepted(pair), false);
    const faults = await faultsOf(pair);
    assert.match(faults, fault);
    assert.doesNotMatch(faults, /\n/);
  });
}

for (const [name, pair] of Object.entries(ACCEPTED)) {
  test(`accepts ${name}`, async () => {
    assert.deepEqual([await isAccepted(pair), await faultsOf(pair)], [true, ""]);
  });
}

test("reports a key that may not sign, and each further fault", async () => {
  const extensions = [new KeyUsagesExtension(KeyUsageFlags.keyCertSign)];
  assert.match(
    await faultsOf(await issue({ extensions, isAuthority: true })),
    /CA:TRUE.*\n.*digitalSignature/,
  );
});

test("compares names as clients do", async () => {
  const pair = await issue({
    names: [
      { type: "dns", value: "*.KV.example" },
      { type: "dns", value: "*.test" },
      { type: "dns", value: "host1" },
      { type: "ip", value: "2001:db8::7" },
    ],
  });
  for (const host of ["a.kv.example", "A.kv.Example.", "HOST1", "2001:DB8:0:0:0:0:0:7"]) {
    assert.equal(await faultsOf(pair, host), "", host);
  }
  for (const host of ["kv.example", "a.b.kv.example", "a.test", "host10", "2001:db8::8", "::1"]) {
    assert.match(await faultsOf(pair, host), /not for this node/, host);
  }
  assert.equal(await faultsOf(pair, HOST, "balancer.kv.example"), "");
});
