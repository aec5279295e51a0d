/**
 * Certificates and keys in the forms that other programs write. Either clients can connect with
 * them, or the check reports what is wrong.
 */

import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import type { TlsClientSettings, TlsCredentials } from "../../../../src/base/mod.ts";
import { tlsFetch, tlsNetwork } from "../../../../src/server/platform/mod.ts";
import { Authority, LOCAL_NAMES } from "../../../support/certificates.ts";

const root = await Authority.make("CN=root");
const middle = await root.delegate("CN=middle");
const server = await middle.issue({ subject: "CN=server", names: LOCAL_NAMES });
const web = await root.issue({ subject: "CN=web" });
const chain = server.certificate + middle.certificate;

/** Common variations of PEM files. */
const SHAPES: Record<string, (pem: string) => string> = {
  "as it was made": (pem) => pem,
  "with a byte-order mark": (pem) => `\ufeff${pem}`,
  "without line breaks between its blocks": (pem) =>
    pem.replaceAll(/(-----END [A-Z ]+-----)\n/g, "$1"),
  "with the line breaks of Windows": (pem) => pem.replaceAll("\n", "\r\n"),
  "with text around its blocks": (pem) =>
    pem.replaceAll("-----BEGIN", "subject=CN = a\n\n-----BEGIN") + "bye\n",
  "indented": (pem) => pem.replaceAll(/^/gm, "\t"),
};

/**
 * The certified name of a client with `trust` at a listener with `credentials`. The listener starts
 * with the credentials `before`, if there are any.
 */
async function meet(
  credentials: TlsCredentials,
  trust: TlsClientSettings,
  before = credentials,
): Promise<string | undefined> {
  assert.ok(tlsNetwork.check(credentials).ok);
  const accepted = Promise.withResolvers<string | undefined>();
  const listener = await tlsNetwork.listen(
    { host: "127.0.0.1", port: 0 },
    {
      credentials: before,
      clientsCertified: true,
      accept: (connection) => {
        accepted.resolve(connection.certified);
        connection.close();
      },
      refused: (_, reason) => accepted.reject(new Error(reason)),
    },
  );
  if (before !== credentials) listener.use(credentials);
  try {
    const asked = tlsFetch(trust);
    assert.ok(asked.ok, JSON.stringify(asked));
    const request = asked.value(`https://127.0.0.1:${listener.address.port}/`);
    const ended = request.catch(() => {}); // the connection is closed without an answer
    const certified = await accepted.promise;
    await ended;
    return certified;
  } finally {
    listener.close();
  }
}

/** The HTTP client of `fetch` stays open, because a program uses it until it ends. */
function test(name: string, fn: () => Promise<void>): void {
  Deno.test({ name, fn, sanitizeResources: false });
}

for (const [name, shape] of Object.entries(SHAPES)) {
  test(`files of PEM ${name} serve nodes and clients alike`, async () => {
    const credentials = {
      certificate: shape(chain),
      privateKey: shape(server.privateKey),
      clientAuthorities: shape(middle.certificate + root.certificate),
    };
    const trust = {
      authorities: shape(root.certificate),
      own: { certificate: shape(web.certificate), privateKey: shape(web.privateKey) },
    };
    assert.equal(await meet(credentials, trust), "web");
    const before = { ...web, clientAuthorities: web.certificate };
    assert.equal(await meet(credentials, trust, before), "web");
  });
}

test("one file may hold certificate and private key", async () => {
  const all = server.privateKey + chain;
  const own = { certificate: web.certificate + web.privateKey, privateKey: web.privateKey };
  const credentials = {
    certificate: all,
    privateKey: all,
    clientAuthorities: root.certificate + root.privateKey,
  };
  assert.equal(await meet(credentials, { authorities: root.certificate, own }), "web");
});

function complaint(change: Partial<TlsCredentials>): string {
  const checked = tlsNetwork.check({ ...server, certificate: chain, ...change });
  return checked.ok ? "" : checked.error;
}

Deno.test("a chain in the wrong order is refused with a reason", () => {
  const expected = "the certificate of CN=server, which matches the private key, must come " +
    "first, before that of CN=";
  assert.equal(
    complaint({ certificate: middle.certificate + server.certificate }),
    `${expected}middle`,
  );
  assert.equal(
    complaint({ certificate: root.certificate + middle.certificate + server.certificate }),
    `${expected}root`,
  );
});

Deno.test("incomplete certificates are refused", () => {
  assert.equal(
    complaint({ certificate: chain.slice(0, -80) }),
    `the CERTIFICATE that begins on line ${
      server.certificate.split("\n").length
    } has no END line: the file is cut short`,
  );
  assert.match(
    complaint({ clientAuthorities: root.certificate.slice(0, 200) }),
    /^the CA of clients: the CERTIFICATE that begins on line 1 has no END line/,
  );
});

Deno.test("files with other content are refused, with its kind", () => {
  assert.equal(
    complaint({ certificate: server.privateKey, privateKey: chain }),
    "the certificate and the private key are swapped",
  );
  assert.equal(
    complaint({ certificate: chain.replaceAll("CERTIFICATE", "CERTIFICATE REQUEST") }),
    "it contains no certificate in PEM format, but a CERTIFICATE REQUEST",
  );
  assert.equal(
    complaint({ privateKey: chain }),
    "it contains no private key, but a CERTIFICATE",
  );
});

Deno.test("a private key with a passphrase is refused, in both file formats", () => {
  const protect = (type: "pkcs1" | "pkcs8") =>
    generateKeyPairSync("rsa", {
      modulusLength: 2048,
      publicKeyEncoding: { type: "spki", format: "pem" },
      privateKeyEncoding: { type, format: "pem", cipher: "aes-256-cbc", passphrase: "secret" },
    }).privateKey;
  for (const privateKey of [protect("pkcs8"), PROTECTED]) {
    assert.match(complaint({ privateKey }), /^the private key is protected by a passphrase/);
  }
});

/** The older file format. */
const PROTECTED = `-----BEGIN EC PRIVATE KEY-----
Proc-Type: 4,ENCRYPTED
DEK-Info: AES-128-CBC,00112233445566778899AABBCCDDEEFF

AAAAAAAAAAAAAAAAAAAAAA==
-----END EC PRIVATE KEY-----
`;
