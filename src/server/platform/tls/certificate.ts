/**
 * All uses of the X.509 library: making certificates for the keys of nodes, signing those of the
 * cluster's certificate authority, and parsing certificates.
 */

// reflect-metadata must be loaded before @peculiar/x509. The bundle keeps that order only if no
// other file imports them.
import "reflect-metadata";
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  Extension,
  KeyUsageFlags,
  KeyUsagesExtension,
  Name,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { createHash } from "node:crypto";
import { isIP } from "node:net";
import {
  bytesEqual,
  type CertificateRequest,
  latin1Text,
  type PublicKeyBytes,
} from "../../../base/mod.ts";

const ED25519 = { name: "Ed25519" };
/** Certificates of node keys never expire. To revoke a key, remove it from the trusted keys. */
const NOT_BEFORE = new Date("1970-01-01T00:00:00Z");
const NOT_AFTER = new Date("9999-12-31T23:59:59Z");

/**
 * Creates the PEM certificate for a node's Ed25519 `key`. TLS requires one, although nodes check
 * only the key. The key's owner signs with its own private key; a peer that needs the certificate
 * only as a trust anchor can pass any `signer`.
 */
export async function createNodeKeyCertificate(
  key: PublicKeyBytes,
  signer: CryptoKey,
): Promise<string> {
  const name = `CN=${key.toHex()}`;
  const certificate = await X509CertificateGenerator.create({
    serialNumber: "01",
    subject: name,
    issuer: name,
    notBefore: NOT_BEFORE,
    notAfter: NOT_AFTER,
    signingAlgorithm: ED25519,
    publicKey: await crypto.subtle.importKey("raw", key.slice(), ED25519, true, ["verify"]),
    signingKey: signer,
    // Without CA:FALSE, Deno would accept the certificate as that of an authority.
    extensions: [new BasicConstraintsExtension(false, undefined, true)],
  });
  return certificate.toString("pem");
}

/** Whether this certificate, as DER, is one for `key`. */
export function certifiesKey(der: Uint8Array, key: PublicKeyBytes): boolean {
  const { algorithm, rawData } = new X509Certificate(der.slice()).publicKey;
  return algorithm.name === ED25519.name &&
    bytesEqual(new Uint8Array(rawData).subarray(-key.length), key);
}

/** Makes a random key for signing trust anchors, whose signatures are never verified. */
export async function throwawaySigner(): Promise<CryptoKey> {
  const pair = await crypto.subtle.generateKey(ED25519, false, ["sign", "verify"]);
  return (pair as CryptoKeyPair).privateKey;
}

export async function importSigningKey(privateKeyPem: string): Promise<CryptoKey> {
  const der = Uint8Array.fromBase64(privateKeyPem.replace(/-----[^-]+-----|\s/g, ""));
  return await crypto.subtle.importKey("pkcs8", der, ED25519, false, ["sign"]);
}

/**
 * Signs a certificate and returns it as DER. It has the extensions that strict clients demand, such
 * as Python from 3.13 on.
 */
export async function signedCertificate(
  { serial, name, purpose, hosts, issuer, notBeforeMs, notAfterMs }: CertificateRequest,
  keys: { readonly subject: CryptoKey; readonly issuer: CryptoKeyPair },
): Promise<ArrayBuffer> {
  const isAuthority = purpose === "authority";
  const { keyCertSign, cRLSign, digitalSignature } = KeyUsageFlags;
  const usage = purpose === "server" ? ExtendedKeyUsage.serverAuth : ExtendedKeyUsage.clientAuth;
  const names = hosts?.map((value) => ({ type: isIP(value) ? "ip" : "dns", value } as const));
  // The name is structured, because in a string the library interprets quotes, `\` and a leading #.
  const nameOf = (utf8String: string) => new Name([{ CN: [{ utf8String }] }]);
  const certificate = await X509CertificateGenerator.create({
    serialNumber: serial,
    subject: nameOf(name),
    issuer: nameOf(issuer.name),
    notBefore: new Date(notBeforeMs),
    notAfter: new Date(notAfterMs),
    signingAlgorithm: { name: "ECDSA", hash: "SHA-256" },
    publicKey: keys.subject,
    signingKey: keys.issuer.privateKey,
    extensions: [
      new BasicConstraintsExtension(isAuthority, undefined, true),
      new KeyUsagesExtension(isAuthority ? keyCertSign | cRLSign : digitalSignature, true),
      await SubjectKeyIdentifierExtension.create(keys.subject),
      await AuthorityKeyIdentifierExtension.create(keys.issuer.publicKey),
      ...isAuthority ? [] : [new ExtendedKeyUsageExtension([usage])],
      ...names === undefined ? [] : [new SubjectAlternativeNameExtension(names)],
    ],
  });
  return certificate.rawData;
}

/**
 * All common names of the subject. Read from the parsed structure, because in the text form an
 * attribute's value could look like another attribute, and `node:tls` reports only the last name.
 */
export function commonNames(der: Uint8Array): string[] {
  return hasWideName(der) ? [] : new X509Certificate(der.slice()).subjectName.getField("CN");
}

/** DER for the OID of a common name, then the tag of a UniversalString (4 bytes per character). */
const UNIVERSAL_NAME = "\x06\x03\x55\x04\x03\x1c";

/**
 * Whether a common name has characters beyond 16 bits. The parser truncates these, so U+10061 would
 * become the letter a.
 */
function hasWideName(der: Uint8Array): boolean {
  return latin1Text(der).split(UNIVERSAL_NAME).slice(1).some((rest) => {
    const first = rest.charCodeAt(0);
    const start = first < 0x80 ? 1 : 1 + first - 0x80;
    let length = first < 0x80 ? first : 0;
    for (let at = 1; at < start; at++) length = length * 256 + rest.charCodeAt(at);
    return !/^(\0\0..)*$/s.test(rest.slice(start, start + length));
  });
}

/** A parsed certificate, with what is needed to verify a client's certificate chain. */
export type ChainCertificate = {
  readonly parsed: X509Certificate;
  readonly commonNames: readonly string[];
  /** The SHA-256 of the certificate, in hexadecimal. */
  readonly fingerprint: string;
  readonly subject: string;
  readonly issuer: string;
  readonly notBefore: Date;
  readonly notAfter: Date;
  readonly isAuthority: boolean;
  /** How many intermediate authorities may follow this certificate in a chain. */
  readonly pathLengthMax: number;
  readonly constrainsNames: boolean;
  readonly isVersion3: boolean;
  /** True for X.509 v3 with client authentication allowed and no unknown critical extension. */
  readonly isForClients: boolean;
  /** Verifies the signature. Returns "unknown" if the issuer's key is too long for Web Crypto. */
  isSignedBy(issuer: ChainCertificate): Promise<boolean | "unknown">;
};

const BASIC_CONSTRAINTS = "2.5.29.19";
const NAME_CONSTRAINTS = "2.5.29.30";
const PURPOSES = "2.5.29.37";
/** The OIDs of key usage, alternative names, both constraints, CRLs and extended key usage. */
const KNOWN_EXTENSION = /^2\.5\.29\.(15|17|19|30|31|37)$/;
const RSA_BITS = { min: 2_048, max: 4_096 };

/** Caches parsed certificates, because parsing and verifying take longer than a handshake. */
const recentLinks = new Map<string, ChainCertificate>();
const RECENT_LINKS_MAX = 64;

/** Parses a certificate in PEM or DER, with a cache. Returns undefined if it is damaged. */
export function parseChainCertificate(
  certificate: string | Uint8Array,
): ChainCertificate | undefined {
  const digest = createHash("sha256").update(certificate).digest("hex");
  const link = recentLinks.get(digest) ?? parseLink(certificate);
  if (link === undefined) return undefined;
  recentLinks.delete(digest);
  recentLinks.set(digest, link);
  if (recentLinks.size > RECENT_LINKS_MAX) {
    recentLinks.delete(recentLinks.keys().next().value as string);
  }
  return link;
}

/** Parses extensions on demand. The base class parses all, and throws if any is malformed. */
class LazyCertificate extends X509Certificate {
  readonly rawExtensions: readonly Extension[] = Array.from(
    this.asn.tbsCertificate.extensions ?? [],
    ({ extnID, critical, extnValue }) => new Extension(extnID, critical, extnValue.buffer),
  );

  parseExtension<T>(id: string, Type: new (der: ArrayBuffer) => T): T | undefined {
    const raw = this.rawExtensions.find(({ type }) => type === id);
    return raw && new Type(raw.rawData);
  }
}

function parseLink(certificate: string | Uint8Array): ChainCertificate | undefined {
  try {
    const parsed = new LazyCertificate(certificate.slice());
    const { subject, issuer, notBefore, notAfter, rawExtensions: extensions } = parsed;
    const der = new Uint8Array(parsed.rawData);
    const constraints = parsed.parseExtension(BASIC_CONSTRAINTS, BasicConstraintsExtension);
    const purposes = parsed.parseExtension(PURPOSES, ExtendedKeyUsageExtension)?.usages;
    const verdicts = new WeakMap<ChainCertificate, boolean | "unknown">();
    return {
      parsed,
      commonNames: commonNames(der),
      fingerprint: createHash("sha256").update(der).digest("hex"),
      subject,
      issuer,
      notBefore,
      notAfter,
      isAuthority: constraints?.ca ?? false,
      pathLengthMax: constraints?.pathLength ?? Infinity,
      constrainsNames: extensions.some(({ type }) => type === NAME_CONSTRAINTS),
      isVersion3: isVersion3(der),
      isForClients: isVersion3(der) && (purposes?.includes(ExtendedKeyUsage.clientAuth) ?? true) &&
        extensions.every(({ critical, type }) => !critical || KNOWN_EXTENSION.test(type)),
      isSignedBy: async (signer) => {
        const verdict = verdicts.get(signer) ??
          await isSignedBy(parsed, signer.parsed).catch(() => false);
        verdicts.set(signer, verdict);
        return verdict;
      },
    };
  } catch {
    return undefined;
  }
}

/** Whether a certificate is X.509 v3. The version is the first field in two nested sequences. */
function isVersion3(der: Uint8Array): boolean {
  const content = (element: Uint8Array): Uint8Array =>
    element.subarray(2 + Math.max(0, (element[1] ?? 0) - 0x80));
  return content(content(der)).subarray(0, 5).toHex() === "a003020102";
}

async function isSignedBy(
  signed: X509Certificate,
  { publicKey }: X509Certificate,
): Promise<boolean | "unknown"> {
  const { modulusLength: bits = RSA_BITS.min } = publicKey.algorithm as { modulusLength?: number };
  if (bits < RSA_BITS.min || hasWeakSignature(signed)) return false;
  return bits > RSA_BITS.max ? "unknown" : await signed.verify({ publicKey, signatureOnly: true });
}

/** An entry of subjectAltName. `type` is "dns" or "ip". */
export type SubjectAltName = { readonly type: string; readonly value: string };

export type ServerCertificateInfo = {
  readonly subject: string;
  readonly issuer: string;
  readonly notBefore: Date;
  readonly notAfter: Date;
  /** The host names and IP addresses in subjectAltName. */
  readonly names: readonly SubjectAltName[];
  readonly isAuthority: boolean;
  readonly isForServers: boolean;
  readonly maySign: boolean;
  readonly hasWeakSignature: boolean;
};

/** Matches SHA-1 by name, and MD5 with RSA by its OID, because the library has no name for it. */
const WEAK_SIGNATURE = /"SHA-1"|"1\.2\.840\.113549\.1\.1\.4"/;

/** Parses what the checks of a server certificate need. Throws if the certificate is damaged. */
export function parseServerCertificateInfo(pem: string): ServerCertificateInfo {
  const certificate = new X509Certificate(pem);
  const { subject, issuer, notBefore, notAfter } = certificate;
  const names = certificate.getExtension(SubjectAlternativeNameExtension)?.names.items ?? [];
  // A certificate without the two key usage extensions allows every use.
  const purposes = certificate.getExtension(ExtendedKeyUsageExtension)?.usages;
  const usages = certificate.getExtension(KeyUsagesExtension)?.usages;
  return {
    subject,
    issuer,
    notBefore,
    notAfter,
    names: names.filter(({ type }) => type === "dns" || type === "ip"),
    isAuthority: certificate.getExtension(BasicConstraintsExtension)?.ca ?? false,
    isForServers: purposes?.includes(ExtendedKeyUsage.serverAuth) ?? true,
    maySign: usages === undefined || (usages & KeyUsageFlags.digitalSignature) !== 0,
    hasWeakSignature: hasWeakSignature(certificate),
  };
}

function hasWeakSignature({ signatureAlgorithm }: X509Certificate): boolean {
  return WEAK_SIGNATURE.test(JSON.stringify(signatureAlgorithm));
}
