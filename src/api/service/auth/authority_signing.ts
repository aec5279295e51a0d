/** The content of the certificates that a cluster makes: their names, numbers and dates. */

import {
  assert,
  type CertificateRequest,
  type CertificateSigner,
  type Clock,
  ok,
  type Random,
  type Result,
  Secret,
} from "../../../base/mod.ts";
import { CA_COMMON_NAME_PREFIX } from "../../../model/mod.ts";
import type { Authority } from "./authority_records.ts";

export type SigningPorts = {
  readonly certificateSigner: CertificateSigner;
  readonly clock: Clock;
  /** The source of serial numbers. It must be unpredictable in production. */
  readonly random: Random;
};

/** An authority is valid from 2000 to 9999, so that a wrong clock at its creation does no harm. */
const ALWAYS = { notBeforeMs: 946_684_800_000, notAfterMs: 253_402_300_799_000 };
/** Certificates are backdated, because the clocks of node and client may each be wrong by a day. */
const BACKDATED_MS = 2 * 86_400_000;
const SERIAL_BYTES = 8;

/** Creates a self-signed authority. In a rotation, the `former` authority cross-signs it. */
export async function newAuthority(ports: SigningPorts, former?: Authority): Promise<Authority> {
  const { publicKey, privateKey } = await ports.certificateSigner.newKey();
  const id = newSerial(ports);
  const own = { id, publicKey, privateKey: new Secret(privateKey) };
  const signedBy = async (by: typeof own, serial: string) => {
    const signed = await ports.certificateSigner.sign({
      ...ALWAYS,
      serial,
      name: nameOf(id),
      publicKey,
      purpose: "authority",
      issuer: issuerOf(by),
    });
    assert(signed.ok, "the signer takes the keys that it has made");
    return signed.value;
  };
  return {
    ...own,
    certificate: await signedBy(own, id),
    former: former && {
      id: former.id,
      certificate: former.certificate,
      crossCertificate: await signedBy(former, newSerial(ports)),
    },
  };
}

export type SigningRequest =
  & Pick<CertificateRequest, "name" | "publicKey" | "purpose" | "hosts">
  & { readonly ttlMs: number };

export type SignedCertificate = {
  readonly id: string;
  readonly certificate: string;
  readonly expiresMs: number;
};

/** A certificate for a server or a client, or why its public key cannot be used. */
export async function signCertificate(
  ports: SigningPorts,
  authority: Authority,
  { ttlMs, ...request }: SigningRequest,
): Promise<Result<SignedCertificate, string>> {
  const nowMs = ports.clock.wallTime();
  const [id, expiresMs] = [newSerial(ports), wholeSeconds(nowMs + ttlMs)];
  const signed = await ports.certificateSigner.sign({
    ...request,
    serial: id,
    notBeforeMs: wholeSeconds(Math.max(0, nowMs - BACKDATED_MS)),
    notAfterMs: expiresMs,
    issuer: issuerOf(authority),
  });
  return signed.ok ? ok({ id, certificate: signed.value, expiresMs }) : signed;
}

function issuerOf(
  { id, publicKey, privateKey }: Omit<Authority, "certificate">,
): CertificateRequest["issuer"] {
  return { name: nameOf(id), publicKey, privateKey: privateKey.reveal() };
}

function nameOf(id: string): string {
  return `${CA_COMMON_NAME_PREFIX} ${id}`;
}

/** A random serial number. Its first bits are 01, so it is positive and has no leading zero. */
function newSerial({ random }: SigningPorts): string {
  return random.bytes(SERIAL_BYTES).map((byte, at) => at === 0 ? 0x40 | byte >> 2 : byte).toHex();
}

function wholeSeconds(ms: number): number {
  return Math.ceil(ms / 1000) * 1000;
}
