/**
 * Checks TLS certificates and keys before use, because Deno 2.7 panics if a client's key does
 * not match, and fails every handshake if a server's does not. Deno then gets them as freshly
 * written PEM, because its parser silently stops at a byte order mark or a missing line break.
 */

import type { X509Certificate } from "node:crypto";
import {
  type CertificateExpiry,
  err,
  ok,
  parsePem,
  type PemBlock,
  pemText,
  printableText,
  type Result,
} from "../../../base/mod.ts";
import { nodeCrypto } from "../built_ins.ts";

/** Errors of the runtime, and what they mean. */
const REASONS: readonly [says: RegExp, means: string][] = [
  [/KeyMismatch/, "the private key does not match the certificate"],
  [/UnsupportedCertVersion/, "the certificate is of version 1; it must be of version 3"],
  [/parse private key/, "the private key must be RSA of at least 2048 bits, ECDSA or Ed25519"],
];

const PASSPHRASE = "the private key is protected by a passphrase, which a server cannot ask for; " +
  '"openssl pkey -in OLD -out NEW" removes it';

/** Validates a certificate with its private key. Returns the expiry, or why they are unusable. */
export function checkCertificateAndKey(
  certificate: string,
  privateKey: string,
): Result<CertificateExpiry, string> {
  const chain = certificatesIn(certificate);
  const keys = parsePem(privateKey);
  if (!keys.ok) return keys;
  if (!chain.ok) return isSwapped(certificate, keys.value) ? err(SWAPPED) : chain;
  const key = keys.value.find(isPrivateKey);
  if (key === undefined) return err(`it contains no private key${insteadOf(keys.value)}`);
  if (key.encrypted || key.label === "ENCRYPTED PRIVATE KEY") return err(PASSPHRASE);
  try {
    // Opening a listener makes Deno check the pair. A check of our own could disagree with Deno's.
    const pair = { cert: certificatesOnly(certificate), key: pemText(key) };
    Deno.listenTls({ hostname: "127.0.0.1", port: 0, ...pair }).close();
  } catch (error) {
    const { message } = error as Error;
    const reason = REASONS.find(([says]) => says.test(message))?.[1] ?? message;
    return err(misplaced(chain.value, pemText(key)) ?? reason);
  }
  const expiry = new Date((chain.value[0] as X509Certificate).validTo);
  return ok({ atMs: expiry.getTime(), text: expiry.toISOString() });
}

const SWAPPED = "the certificate and the private key are swapped";

function isSwapped(certificate: string, keys: readonly PemBlock[]): boolean {
  const blocks = parsePem(certificate);
  return blocks.ok && blocks.value.some(isPrivateKey) && keys.some(isCertificate);
}

/** Returns advice if the private key matches a certificate other than the first, or else null. */
function misplaced([first, ...others]: X509Certificate[], privateKey: string): string | null {
  try {
    const key = nodeCrypto().createPrivateKey(privateKey);
    const own = others.find((one) => one.checkPrivateKey(key));
    if (own === undefined) return null;
    return `the certificate of ${oneLine(own.subject)}, which matches the private key, must come ` +
      `first, before that of ${oneLine(first?.subject)}`;
  } catch {
    return null; // a kind of key that this runtime does not know
  }
}

/** Why these certificates cannot be used as authorities, or null. */
export function checkAuthorities(pem: string): string | null {
  const found = certificatesIn(pem);
  if (!found.ok) return found.error;
  const other = found.value.find(({ ca }) => !ca);
  return other === undefined
    ? null
    : `the certificate of ${oneLine(other.subject)} does not belong to a CA`;
}

/** Each certificate in `pem` as its own PEM block. Empty if `pem` is malformed. */
export function certificateBlocks(pem: string): string[] {
  const blocks = parsePem(pem);
  return blocks.ok ? blocks.value.filter(isCertificate).map(pemText) : [];
}

/** The certificates in `pem` as strict PEM, without keys or other text. */
export function certificatesOnly(pem: string): string {
  return certificateBlocks(pem).join("");
}

/** The private key in `pem` as strict PEM, without certificates or other text. */
export function privateKeyOnly(pem: string): string {
  const blocks = parsePem(pem);
  const key = blocks.ok ? blocks.value.find(isPrivateKey) : undefined;
  return key === undefined ? "" : pemText(key);
}

export function certificatesIn(pem: string): Result<X509Certificate[], string> {
  const blocks = parsePem(pem);
  if (!blocks.ok) return blocks;
  const certificates = blocks.value.filter(isCertificate);
  if (certificates.length === 0) {
    return err(`it contains no certificate in PEM format${insteadOf(blocks.value)}`);
  }
  try {
    return ok(certificates.map((block) => new (nodeCrypto().X509Certificate)(pemText(block))));
  } catch {
    return err("it contains a damaged certificate");
  }
}

/** Names what a file holds instead, for an error message: `, but a CERTIFICATE REQUEST`. */
function insteadOf([block]: readonly PemBlock[]): string {
  return block === undefined ? "" : `, but a ${block.label}`;
}

function isCertificate({ label }: PemBlock): boolean {
  return label === "CERTIFICATE";
}

function isPrivateKey({ label }: PemBlock): boolean {
  return label.endsWith("PRIVATE KEY");
}

function oneLine(subject: string | undefined): string {
  return printableText((subject ?? "nobody").replaceAll("\n", ", "));
}
