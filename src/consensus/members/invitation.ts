/**
 * An invitation as text: everything that a new node needs to find the cluster, to recognise it, and
 * to be admitted once.
 *
 * ```
 * packed by `model/invitation_text.ts`:
 * cluster, name: texts, epoch (16 bytes), secret (32 bytes),
 * contacts: count u8, then location and keys; settings: count u8, then name and value as texts
 * ```
 */

import {
  type ByteReader,
  ByteWriter,
  DecodeError,
  type Hash,
  type Result,
} from "../../base/mod.ts";
import { packInvitation, unpackInvitation } from "../../model/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import {
  readKeys,
  readLocation,
  readU8PrefixedList,
  type RegistryEntry,
  writeKeys,
  writeLocation,
} from "./registry.ts";

/** The name in an invitation that admits several nodes. No real node can have this name. */
export const ANY_NODE_NAME = "";

export type Invitation = {
  readonly clusterName: string;
  /** {@link ANY_NODE_NAME} if the new nodes choose their names. */
  readonly name: NodeId;
  readonly epoch: Uint8Array;
  /** In a cluster with keys, this is also the private key with which the new node connects. */
  readonly secret: Uint8Array;
  /** The members that the new node asks for admission. */
  readonly contacts: readonly Pick<RegistryEntry, "location" | "keys">[];
  /** Settings of the inviting node that the new node takes over, by their names in `keva.toml`. */
  readonly settings: Readonly<Record<string, string>>;
};

export const SECRET_BYTES = 32;
const EPOCH_BYTES = 16;

export function invitationText(hash: Hash, invitation: Invitation): string {
  const { clusterName, name, epoch, secret, contacts, settings } = invitation;
  const writer = new ByteWriter().text(clusterName).text(name).raw(epoch).raw(secret);
  writer.u8(contacts.length);
  for (const { location, keys } of contacts) writeKeys(writeLocation(writer, location), keys);
  writer.u8(Object.keys(settings).length);
  for (const [setting, value] of Object.entries(settings)) writer.text(setting).text(value);
  return packInvitation(hash, "node", writer.finish());
}

export function parseInvitation(hash: Hash, text: string): Result<Invitation, string> {
  return unpackInvitation(hash, text, {
    kind: "node",
    read: (reader) => {
      const invitation = readInvitation(reader);
      if (invitation.contacts.length === 0) throw new DecodeError("no contacts");
      return invitation;
    },
  });
}

function readInvitation(reader: ByteReader): Invitation {
  return {
    clusterName: reader.text(),
    name: reader.text(),
    epoch: reader.raw(EPOCH_BYTES),
    secret: reader.raw(SECRET_BYTES),
    contacts: readU8PrefixedList(
      reader,
      () => ({ location: readLocation(reader), keys: readKeys(reader) }),
    ),
    settings: Object.fromEntries(readU8PrefixedList(reader, () => [reader.text(), reader.text()])),
  };
}
