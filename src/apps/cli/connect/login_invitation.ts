/**
 * An invitation for `keva login` as text: where the cluster is, how to recognise it, and the secret
 * for one token.
 *
 * ```
 * packed by `model/invitation_text.ts`:
 * cluster, origin, name, secret: texts; endpoints: count u8, then texts; is external u8;
 * certificates of the authority: count u8, then each in DER as bytes
 * ```
 */

import {
  type ByteReader,
  ByteWriter,
  DecodeError,
  type Hash,
  limits,
  parsePem,
  pemText,
  type Result,
} from "../../../base/mod.ts";
import { packInvitation, unpackInvitation } from "../../../model/mod.ts";
import { parseEndpoint, urlOf, type UserInvitation } from "../../../client/mod.ts";

/** `origin` (the cluster's id), `name` and `secret` come from `KevaClient.inviteUser`. */
export type LoginInvitation = Pick<UserInvitation, "origin" | "name" | "secret"> & {
  readonly clusterName: string;
  /** As `https://host:port`. */
  readonly endpoints: readonly string[];
  /** The certificates that clients trust, as PEM. Empty without TLS. */
  readonly authority: string;
  /** True if `authority` is not the cluster's own CA, and so may also sign for other servers. */
  readonly isExternal?: boolean;
};

const LABEL = "CERTIFICATE";

export function loginInvitationText(hash: Hash, invitation: LoginInvitation): string {
  const { clusterName, origin, name, secret, authority, isExternal = false } = invitation;
  const writer = new ByteWriter().text(clusterName).text(origin).text(name).text(secret);
  const endpoints = invitation.endpoints.slice(0, limits.profileEndpointsMax);
  writer.u8(endpoints.length);
  for (const endpoint of endpoints) writer.text(endpoint);
  const certificates = derCertificatesIn(authority);
  writer.u8(Number(isExternal)).u8(certificates.length);
  for (const certificate of certificates) writer.bytes(certificate);
  return packInvitation(hash, "user", writer.finish());
}

export function parseLoginInvitation(
  hash: Hash,
  text: string,
): Result<Required<LoginInvitation>, string> {
  return unpackInvitation(hash, text, { kind: "user", read });
}

/** The certificates in a PEM text, as DER. Other blocks, such as a private key, are left out. */
export function derCertificatesIn(pem: string): Uint8Array[] {
  const blocks = parsePem(pem);
  return blocks.ok
    ? blocks.value.filter(({ label }) => label === LABEL).map(({ bytes }) => bytes)
    : [];
}

export function certificatesToPem(certificates: readonly Uint8Array[]): string {
  return certificates.map((bytes) => pemText({ label: LABEL, bytes, encrypted: false })).join("");
}

function read(reader: ByteReader): Required<LoginInvitation> {
  const invitation = {
    clusterName: reader.text(),
    origin: reader.text(),
    name: reader.text(),
    secret: reader.text(),
    endpoints: Array.from({ length: reader.u8() }, () => reader.text()),
    isExternal: reader.flag(),
    authority: certificatesToPem(Array.from({ length: reader.u8() }, () => reader.bytes())),
  };
  const { length } = invitation.endpoints;
  if (length === 0 || length > limits.profileEndpointsMax) throw new DecodeError("endpoints");
  const scheme = invitation.authority === "" ? "http" : "https";
  const endpoints = invitation.endpoints.map((text) => {
    const endpoint = parseEndpoint(text, scheme);
    if (!endpoint.ok || endpoint.value.scheme !== scheme) throw new DecodeError("endpoint");
    return urlOf(endpoint.value);
  });
  return { ...invitation, endpoints };
}
