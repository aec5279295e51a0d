/**
 * The certificate authority and its client certificates as records of the cluster.
 *
 * Invariant: a client certificate counts only while it has a record. So whoever has the authority's
 * key, from a backup or as a former node, cannot make one that the nodes accept.
 */

import {
  assert,
  type ByteReader,
  ByteWriter,
  decode,
  type Result,
  Secret,
} from "../../base/mod.ts";
import type { Check, Mutation, Revision, StateRecord } from "../../kv/mod.ts";
import { CERTIFICATE_PREFIX } from "../../members/mod.ts";
import type { Replica } from "../../node/mod.ts";
import type { CertificateView } from "../../wire/mod.ts";
import { storedRecords } from "./stored_records.ts";

/** Certificates and keys are PEM. */
export type Authority = {
  readonly id: string;
  readonly certificate: string;
  readonly publicKey: string;
  readonly privateKey: Secret;
  /** During a rotation. Its key is not kept. */
  readonly former?: {
    readonly id: string;
    readonly certificate: string;
    /** The new authority, signed by the former one, for clients that trust only that. */
    readonly crossCertificate: string;
  } | undefined;
};

export type ClientCertificate = CertificateView & {
  readonly certificate: string;
  /** SHA-256 of its public key and of the whole certificate, in hexadecimal. */
  readonly keyHash: string;
  readonly fingerprint: string;
};

export type Stored<T> = T & { readonly revision: Revision };

/** What a node needs for TLS. */
export type Trust = { readonly authority: Authority; readonly fingerprints: readonly string[] };

const AUTHORITY = { of: "setting", name: "authority" } as const;

export function storedAuthority({ state }: Replica): Stored<Authority> | undefined {
  const record = state.record(AUTHORITY.of, AUTHORITY.name);
  return record && bodyOf(record, readAuthority);
}

const storedSettings = storedRecords(
  "setting",
  (record) => record.name.startsWith(CERTIFICATE_PREFIX) ? [bodyOf(record, readCertificate)] : [],
);

/** Oldest first. */
export function storedCertificates(replica: Replica): Stored<ClientCertificate>[] {
  return storedSettings(replica).flat().sort((a, b) => a.revision - b.revision);
}

export function storedTrust(replica: Replica): Trust | undefined {
  const authority = storedAuthority(replica);
  const fingerprints = storedCertificates(replica).map(({ fingerprint }) => fingerprint);
  return authority && { authority, fingerprints };
}

/** The authorities that clients should trust, as PEM. */
export function trustedCertificates({ certificate, former }: Authority): string {
  return certificate + (former?.certificate ?? "");
}

/** 0: there is no authority. */
export function authorityIsAt(revision: Revision): Check {
  return { kind: "record", ...AUTHORITY, revision };
}

export function setAuthority(authority: Authority): Mutation {
  const body = writeAuthority(new ByteWriter(), authority).finish();
  return { kind: "setRecord", ...AUTHORITY, body };
}

export function setCertificate(one: ClientCertificate): Mutation {
  const body = new ByteWriter().text(one.id).text(one.name).text(one.authority).u64(one.expiresMs)
    .text(one.certificate).text(one.keyHash).text(one.fingerprint).finish();
  return { kind: "setRecord", of: "setting", name: CERTIFICATE_PREFIX + one.id, body };
}

export function deleteCertificate({ id }: CertificateView): Mutation {
  return { kind: "deleteRecord", of: "setting", name: CERTIFICATE_PREFIX + id };
}

export function encodeTrust({ revision, authority, fingerprints }: Stored<Trust>): Uint8Array {
  const writer = writeAuthority(new ByteWriter().u64(revision), authority).u16(fingerprints.length);
  for (const fingerprint of fingerprints) writer.text(fingerprint);
  return writer.finish();
}

export function decodeTrust(bytes: Uint8Array): Result<Stored<Trust>, unknown> {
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

function bodyOf<T>(record: StateRecord, read: (reader: ByteReader) => T): Stored<T> {
  const body = decode(record.body, read);
  assert(body.ok, "only this file writes the records of the authority");
  return { ...body.value, revision: record.revision };
}
