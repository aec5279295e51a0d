/**
 * An invitation as text: everything that a new node needs to find the cluster, to recognise it, and
 * to be admitted once.
 *
 * ```
 * "keva1_", the length of the rest as 4 hexadecimal digits, then in base64url:
 * check u32 (CRC-32 of the rest), cluster, name: texts, era (16 bytes), secret (32 bytes),
 * contacts: count u8, then location and keys; settings: count u8, then name and value as texts
 * ```
 */

import {
  type ByteReader,
  ByteWriter,
  decode,
  err,
  fromBase64,
  type Hash,
  type Result,
  u32At,
} from "../base/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import {
  type BookEntry,
  readFew,
  readKeys,
  readLocation,
  writeKeys,
  writeLocation,
} from "./book.ts";

export type Invitation = {
  readonly clusterName: string;
  readonly name: NodeId;
  readonly era: Uint8Array;
  /** In a cluster with keys it is also a private key, with which the new node may connect. */
  readonly secret: Uint8Array;
  /** The members to ask. */
  readonly contacts: readonly Pick<BookEntry, "location" | "keys">[];
  /** Of the inviting node, by their names in `keva.toml`. */
  readonly settings: Readonly<Record<string, string>>;
};

export const SECRET_BYTES = 32;
const ERA_BYTES = 16;
const CHECK_BYTES = 4;
const PREFIX = "keva1_";

export function invitationText(hash: Hash, invitation: Invitation): string {
  const { clusterName, name, era, secret, contacts, settings } = invitation;
  const writer = new ByteWriter().text(clusterName).text(name).raw(era).raw(secret);
  writer.u8(contacts.length);
  for (const { location, keys } of contacts) writeKeys(writeLocation(writer, location), keys);
  writer.u8(Object.keys(settings).length);
  for (const [setting, value] of Object.entries(settings)) writer.text(setting).text(value);
  const body = writer.finish();
  const text = new ByteWriter().u32(hash.crc32(body)).raw(body).finish()
    .toBase64({ alphabet: "base64url", omitPadding: true });
  return `${PREFIX}${text.length.toString(16).padStart(4, "0")}${text}`;
}

/**
 * Finds the invitation in `text`. It ignores text around it, and the line breaks and quotation marks
 * that terminals and mail programs put into it.
 */
export function parseInvitation(hash: Hash, text: string): Result<Invitation, string> {
  const joined = text.replace(/[\s\\>]/g, "");
  const start = joined.indexOf(PREFIX);
  if (start === -1) {
    return err(`this is no invitation; "keva member invite" prints one that begins with ${PREFIX}`);
  }
  const [, digits = "ffff", rest = ""] =
    /^([0-9a-f]{4})([\w-]*)/.exec(joined.slice(start + PREFIX.length)) ?? [];
  const length = Number.parseInt(digits, 16);
  if (rest.length < length) {
    return err("the invitation is incomplete, perhaps cut at a line break; copy all of it");
  }
  const bytes = fromBase64(rest.slice(0, length).replaceAll("-", "+").replaceAll("_", "/"));
  const damaged = err("the invitation is damaged; copy it again, or make a new one");
  if (bytes === undefined || bytes.length < CHECK_BYTES) return damaged;
  const body = bytes.subarray(CHECK_BYTES);
  if (hash.crc32(body) !== u32At(bytes, 0)) return damaged;
  const invitation = decode(body, readInvitation);
  return invitation.ok && invitation.value.contacts.length > 0 ? invitation : damaged;
}

function readInvitation(reader: ByteReader): Invitation {
  return {
    clusterName: reader.text(),
    name: reader.text(),
    era: reader.raw(ERA_BYTES),
    secret: reader.raw(SECRET_BYTES),
    contacts: readFew(reader, () => ({ location: readLocation(reader), keys: readKeys(reader) })),
    settings: Object.fromEntries(readFew(reader, () => [reader.text(), reader.text()])),
  };
}
