/** Which chains of client certificates are valid, whatever the runtime says. */

import "reflect-metadata"; // before @peculiar/x509
import assert from "node:assert/strict";
import { ExtendedKeyUsage, ExtendedKeyUsageExtension, Extension } from "@peculiar/x509";
import {
  type ChainCertificate,
  parseChainCertificate,
} from "../../../../src/server/platform/tls/certificate.ts";
import {
  TrustedClientCas,
  type VerifiedChain,
} from "../../../../src/server/platform/tls/client_chain.ts";
import { asVersion1, Authority, issuedBy, type Pair } from "../../../support/certificates.ts";
import { program, testWith } from "../../../support/needs.ts";

type Shown = Pick<Pair, "certificate">;

const [ours, theirs] = [await Authority.make("CN=ours"), await Authority.make("CN=theirs")];
const WEB = { subject: "CN=web" };
const web = await ours.issue(WEB);
const FOR_SERVERS = [new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth])];

function verify(chain: readonly Shown[], trusted: Shown = ours): Promise<VerifiedChain | null> {
  const [own, ...others] = chain.map(({ certificate }) =>
    parseChainCertificate(certificate) as ChainCertificate
  );
  const authorities = new TrustedClientCas(theirs.certificate + trusted.certificate);
  return authorities.verify(own as ChainCertificate, others);
}

async function through(delegating: Promise<Authority>): Promise<Pair[]> {
  const delegate = await delegating;
  return [await delegate.issue(WEB), delegate];
}

Deno.test("a valid chain names its authority, in any order and among other certificates", async () => {
  const first = await ours.delegate("CN=first", { pathLength: 1 });
  const second = await first.delegate("CN=second");
  const namesake = await Authority.make("CN=second");
  for (const chain of [[web], [ours], [await second.issue(WEB), first, namesake, ours, second]]) {
    const verified = await verify(chain);
    assert.ok(verified?.isComplete);
    assert.equal(parseChainCertificate(verified.authority)?.subject, "CN=ours");
  }
});

Deno.test("an authority of version 1 signs for clients, but is no client itself", async () => {
  const old = asVersion1(ours, ours);
  assert.ok(await verify([web], old));
  assert.equal(await verify([old], old), null);
});

Deno.test("a malformed extension matters only if it is needed", async () => {
  const issue = (id: string) =>
    ours.issue({ ...WEB, extensions: [new Extension(id, false, Uint8Array.of(5, 0))] });
  const [policies, purposes] = ["2.5.29.32", "2.5.29.37"];
  assert.ok((await verify([await issue(policies)]))?.isComplete);
  assert.equal(parseChainCertificate((await issue(purposes)).certificate), undefined);
});

const INVALID: Readonly<Record<string, () => Promise<Shown[]>>> = {
  "signed by itself": async () => [await Authority.make("CN=web")],
  "of a namesake of the authority": () => through(Authority.make("CN=ours")),
  "expired": async () => [await ours.issue({ ...WEB, days: -1 })],
  "not valid yet": async () => [await ours.issue({ ...WEB, fromDays: 1 })],
  "for servers": async () => [await ours.issue({ ...WEB, extensions: FOR_SERVERS })],
  "signed with SHA-1": async () => [await ours.issue({ ...WEB, hash: "SHA-1" })],
  "of version 1": () => Promise.resolve([asVersion1(web, ours)]),
  "of an authority": async () => [await ours.delegate("CN=branch")],
  "with an unknown critical extension": async () => [
    await ours.issue({ ...WEB, extensions: [new Extension("1.2.3", true, Uint8Array.of(5, 0))] }),
  ],
  "signed by a client": async () => [await issuedBy(web, "CN=web", { subject: "CN=admin" }), web],
  "without its intermediate": async () => (await through(ours.delegate("CN=b"))).slice(0, 1),
  "of an expired intermediate": () => through(ours.delegate("CN=b", { days: -1 })),
  "of an intermediate for servers": () =>
    through(ours.delegate("CN=b", { extensions: FOR_SERVERS })),
  "longer than an intermediate allows": async () => {
    const first = await ours.delegate("CN=first", { pathLength: 0 });
    return [...await through(first.delegate("CN=second")), first];
  },
  "among many namesakes that sign each other": async () => {
    const root = await Authority.make("CN=loop");
    const copies = Array.from({ length: 30 }, () => ({ certificate: root.certificate }));
    return [await root.issue(WEB), ...copies];
  },
};

for (const [says, make] of Object.entries(INVALID)) {
  Deno.test(`a client certificate is not valid: ${says}`, async () => {
    assert.equal(await verify(await make()), null);
  });
}

Deno.test("name constraints are left to the runtime", async () => {
  // Permits the DNS name "a".
  const constraints = new Extension("2.5.29.30", true, Uint8Array.fromHex("3007a0053003820161"));
  const chain = await through(ours.delegate("CN=b", { extensions: [constraints] }));
  assert.equal((await verify(chain))?.isComplete, false);
});

const OPENSSL = program("openssl", "openssl", "version");
const PSS = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";
/** The key of an authority, how it signs, and whether the check is complete. Undefined: not valid. */
const SIGNERS: readonly [key: string, signing: string, isComplete: boolean | undefined][] = [
  ["ec -pkeyopt ec_paramgen_curve:P-256", "-sha384", true],
  ["ec -pkeyopt ec_paramgen_curve:P-384", "-sha256", true],
  ["ec -pkeyopt ec_paramgen_curve:P-521", "-sha256", true],
  ["ed25519", "", true],
  ["rsa:2048", "-sha512", true],
  ["rsa:2048", `-sha256 ${PSS}`, true],
  ["rsa:1024", "-sha256", undefined],
  ["rsa:4160 -pkeyopt rsa_keygen_primes:4", "-sha256", false],
];

testWith("authorities may have every kind of key that the runtime accepts", [OPENSSL], async () => {
  const cwd = await Deno.makeTempDir();
  const openssl = (line: string): Shown => {
    const args = line.split(" ").filter((word) => word !== "");
    const { success, stdout } = new Deno.Command("openssl", { args, cwd }).outputSync();
    assert.ok(success, line);
    return { certificate: new TextDecoder().decode(stdout) };
  };
  try {
    openssl("req -new -newkey ed25519 -nodes -keyout web.key -subj /CN=web -out web.csr");
    Deno.writeTextFileSync(`${cwd}/v3`, "basicConstraints=CA:FALSE\n");
    for (const [key, signing, isComplete] of SIGNERS) {
      openssl(`req -x509 -newkey ${key} -nodes -keyout ca.key -subj /CN=ca -out ca.pem`);
      const own = openssl(`x509 -req -in web.csr -CA ca.pem -CAkey ca.key -extfile v3 ${signing}`);
      const verified = await verify([own], openssl("x509 -in ca.pem"));
      assert.equal(verified?.isComplete, isComplete, `${key} ${signing}`);
    }
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
});
