/** Why clients would refuse the certificate of a server, although the server can use it. */

import { type CertificateCheckContext, normalizeHost, printableText } from "../../../base/mod.ts";
import {
  parseServerCertificateInfo,
  type ServerCertificateInfo,
  type SubjectAltName,
} from "./certificate.ts";
import { certificateBlocks } from "./tls_credentials.ts";
import { nodeNet } from "../built_ins.ts";

/** A check returns null, or a problem as text that follows the words "the certificate". */
type Check = (certificate: ServerCertificateInfo, use: CertificateCheckContext) => string | null;

const OF_SERVER: readonly Check[] = [wrongName, asAuthority, wrongKeyUsage];
const OF_INTERMEDIATE: readonly Check[] = [expired, noAuthority];
const OF_BOTH: readonly Check[] = [notYetValid, wrongPurpose, weakSignature];

const NAMES_SHOWN_MAX = 5;

/** Lists why clients would refuse the server certificate in `pem`, each reason with its remedy. */
export function certificateFaults(pem: string, use: CertificateCheckContext): string[] {
  try {
    const [own, ...others] = certificateBlocks(pem).map(parseServerCertificateInfo);
    if (own === undefined) return [];
    const faults = (one: ServerCertificateInfo, checks: readonly Check[], subject: string) =>
      [...checks, ...OF_BOTH].flatMap((check) => check(one, use) ?? [])
        .map((fault) => printableText(`${subject} ${fault}`));
    return faults(own, OF_SERVER, "the certificate").concat(
      intermediatesOf(own, others).flatMap((one) =>
        faults(one, OF_INTERMEDIATE, `the intermediate certificate of ${one.subject}`)
      ),
    );
  } catch (error) {
    return [`the certificate cannot be examined: ${printableText(String(error))}`];
  }
}

/** The intermediates that clients would use for `own`. They ignore unrelated ones and roots. */
function intermediatesOf(
  own: ServerCertificateInfo,
  others: ServerCertificateInfo[],
): ServerCertificateInfo[] {
  const issuers = others.filter(({ subject }) => subject === own.issuer);
  if (issuers.length === 0 || issuers.some(isRoot)) return [];
  const latest = issuers.reduce((a, b) => a.notAfter >= b.notAfter ? a : b);
  return [latest, ...intermediatesOf(latest, others.filter((one) => !issuers.includes(one)))];
}

function isRoot({ subject, issuer }: ServerCertificateInfo): boolean {
  return subject === issuer;
}

function wrongName(
  { names }: ServerCertificateInfo,
  { hosts }: CertificateCheckContext,
): string | null {
  if (hosts.some((host) => names.some((name) => covers(name, host)))) return null;
  const needed = shown({ type: nodeNet().isIP(hosts[0]) ? "ip" : "dns", value: hosts[0] });
  if (names.length === 0) {
    return "has no host in subjectAltName, and clients ignore its common name; " +
      `make one with ${needed}`;
  }
  const more = names.length > NAMES_SHOWN_MAX ? " and more" : "";
  return `is for ${names.slice(0, NAMES_SHOWN_MAX).map(shown).join(", ")}${more}, not for this ` +
    `node; make one with ${needed} in subjectAltName, or add the name that clients use to http.hosts`;
}

/** Whether a name in a certificate matches `host` (RFC 9525, sections 6.3 and 6.4). */
function covers({ type, value }: SubjectAltName, host: string): boolean {
  if (nodeNet().isIP(host)) {
    return type === "ip" && nodeNet().isIP(value) !== 0 &&
      normalizeHost(value) === normalizeHost(host);
  }
  const [name, wanted] = [value.toLowerCase(), normalizeHost(host)];
  return type === "dns" && (name === wanted || name === wanted.replace(/^[^.]+(?=\..+\.)/, "*"));
}

/** Formats a name as openssl takes it, for example `DNS:example.com`. */
function shown({ type, value }: SubjectAltName): string {
  return `${type.toUpperCase()}:${value}`;
}

function asAuthority({ isAuthority }: ServerCertificateInfo): string | null {
  if (!isAuthority) return null;
  return "is that of a certificate authority (CA:TRUE), which keva's commands do not accept from a server; " +
    "make one with basicConstraints=CA:FALSE";
}

function noAuthority({ isAuthority }: ServerCertificateInfo): string | null {
  return isAuthority ? null : "may not sign others, because it lacks CA:TRUE";
}

function expired(
  { notAfter }: ServerCertificateInfo,
  { nowMs }: CertificateCheckContext,
): string | null {
  return notAfter.getTime() < nowMs ? `expired on ${notAfter.toISOString()}; replace it` : null;
}

function notYetValid(
  { notBefore }: ServerCertificateInfo,
  { nowMs }: CertificateCheckContext,
): string | null {
  if (notBefore.getTime() <= nowMs) return null;
  return `is not valid before ${notBefore.toISOString()}; wait, or check the clock`;
}

function wrongPurpose({ isForServers }: ServerCertificateInfo): string | null {
  return isForServers ? null : "is not for servers; make one with serverAuth in extendedKeyUsage";
}

function wrongKeyUsage({ maySign }: ServerCertificateInfo): string | null {
  if (maySign) return null;
  return "does not allow the signatures of TLS 1.3; make one with digitalSignature in keyUsage";
}

function weakSignature({ hasWeakSignature }: ServerCertificateInfo): string | null {
  return hasWeakSignature ? "is signed with SHA-1 or MD5; have it signed with SHA-256" : null;
}
