/**
 * The certificate authority and its client certificates as records of the cluster.
 *
 * Invariant: a client certificate counts only while it has a record. So whoever has the authority's
 * key, from a backup or as a former node, cannot make one that the nodes accept.
 */

import { type ByteReader, ByteWriter, decode, type Result, Secret } from "../../../base/mod.ts";
import { RecordTable, SettingRecord, type WithRevision } from "../../../state/kv/mod.ts";
import { CERTIFICATE_RECORD_PREFIX } from "../../../consensus/members/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { CertificateView } from "../../../model/wire/mod.ts";

/** The certificate authority of the cluster. Its certificates and keys are in PEM format. */
export type Authority = {
  readonly id: string;
  readonly certificate: string;
  readonly publicKey: string;
  readonly privateKey: Secret;
  /** The former authority, during a rotation. Its key is not kept. */
  readonly former?: {
    readonly id: string;
    readonly certificate: string;
    /** The new authority, signed by the former one, for clients that trust only that. */
    readonly crossCertificate: string;
  } | undefined;
};

export type ClientCertificate = CertificateView & {
  readonly certificate: string;
  /** The SHA-256 of the public key, and that of the whole certificate, in hexadecimal. */
  readonly keyHash: string;
  readonly fingerprint: string;
};

/** What a node needs for TLS: the authority, and the valid client certificates' fingerprints. */
export type ClusterTrustStore = {
  readonly authority: Authority;
  readonly fingerprints: readonly string[];
};

export const AUTHORITY = new SettingRecord<Authority>({
  name: "authority",
  read: readAuthority,
  write: writeAuthority,
});

export const CERTIFICATES = new RecordTable<ClientCertificate>({
  kind: "setting",
  prefix: CERTIFICATE_RECORD_PREFIX,
  nameOf: ({ id }) => id,
  read: readCertificate,
  write: (writer, one) =>
    writer.text(one.id).text(one.name).text(one.authority).u64(one.expiresMs)
      .text(one.certificate).text(one.keyHash).text(one.fingerprint),
});

export function storedAuthority({ state }: Replica): WithRevision<Authority> | undefined {
  const authority = AUTHORITY.get(state);
  return authority && { ...authority, revision: AUTHORITY.revision(state) };
}

/** All client certificates, oldest first. */
export function storedCertificates({ state }: Replica): WithRevision<ClientCertificate>[] {
  return CERTIFICATES.all(state).sort((a, b) => a.revision - b.revision);
}

export function certificateView(
  { id, name, authority, expiresMs }: CertificateView,
): CertificateView {
  return { id, name, authority, expiresMs };
}

export function readTrustStore(replica: Replica): ClusterTrustStore | undefined {
  const authority = storedAuthority(replica);
  const fingerprints = storedCertificates(replica).map(({ fingerprint }) => fingerprint);
  return authority && { authority, fingerprints };
}

/** The authorities that clients should trust, as PEM. */
export function trustedCertificates({ certificate, former }: Authority): string {
  return certificate + (former?.certificate ?? "");
}

export function encodeTrustStore(
  { revision, authority, fingerprints }: WithRevision<ClusterTrustStore>,
): Uint8Array {
  const writer = writeAuthority(new ByteWriter().u64(revision), authority).u16(fingerprints.length);
  for (const fingerprint of fingerprints) writer.text(fingerprint);
  return writer.finish();
}

export function decodeTrustStore(
  bytes: Uint8Array,
): Result<WithRevision<ClusterTrustStore>, unknown> {
  return decode(bytes, (reader) => ({
    revision: reader.u64(),
    authority: readAuthority(reader),
    fingerprints: Array.from({ length: reader.u16() }, () => reader.text()),
  }));
}

function writeAuthority(writer: ByteWriter, authority: Authority): ByteWriter {
  const { id, certificate, publicKey, privateKey, former } = authority;
  writer.text(id).text(certificate).text(publicKey).text(privateKey.reveal());
  if (former === undefined) return writer.u8(0);
  return writer.u8(1).text(former.id).text(former.certificate).text(former.crossCertificate);
}

function readAuthority(reader: ByteReader): Authority {
  return {
    id: reader.text(),
    certificate: reader.text(),
    publicKey: reader.text(),
    privateKey: new Secret(reader.text()),
    former: reader.flag()
      ? { id: reader.text(), certificate: reader.text(), crossCertificate: reader.text() }
      : undefined,
  };
}

function readCertificate(reader: ByteReader): ClientCertificate {
  return {
    id: reader.text(),
    name: reader.text(),
    authority: reader.text(),
    expiresMs: reader.u64(),
    certificate: reader.text(),
    keyHash: reader.text(),
    fingerprint: reader.text(),
  };
}
