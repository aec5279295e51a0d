/**
 * Encrypted files, in the age format. Nodes have only public keys, and cannot read what they have
 * written. So each encrypted file has a checksum file beside it, in the format of `sha256sum`, by
 * which it can be checked without the private key.
 */

import {
  err,
  type Hash,
  latin1Text,
  ok,
  printableText,
  type Result,
  utf8,
} from "../../../base/mod.ts";
import { type BackupFault, catchStoreErrors, type LoadOptions, pathInStore } from "./file.ts";
import { ENCRYPTED_SUFFIX } from "./name.ts";
import type { BackupStore } from "../store.ts";

type Chunks = AsyncIterable<Uint8Array>;

/** The port for cryptography. Both directions pass on the errors of `chunks`. */
export interface Age {
  /** Why `key` is no valid public or private key, or null. */
  keyProblem(key: string): Promise<string | null>;
  encrypt(chunks: Chunks, recipients: readonly string[]): Chunks;
  /** Resolves with null if no identity fits. Damage is a `DecodeError`. */
  decrypt(chunks: Chunks, identities: readonly string[]): Promise<Chunks | null>;
  sha256(): { update(bytes: Uint8Array): void; hex(): string };
}

/** New files are encrypted for `recipients`, if there are any. */
export type Encryption = {
  readonly age: Age;
  readonly recipients: readonly string[];
  /** Set if files must be encrypted, but cannot be. Saving one then fails with this reason. */
  readonly refusal?: string | undefined;
};

export const CHECKSUM_SUFFIX = ".sha256";
const CHECKSUM_FILE_BYTES_MAX = 4_096;

/** Why backups cannot be encrypted for these keys, or null: one is mistyped, or their kinds differ. */
export async function recipientsProblem({ age, recipients }: Encryption): Promise<string | null> {
  for (const key of recipients) {
    const problem = await age.keyProblem(key);
    if (problem !== null) return `${key} is no public key, because ${problem}`;
  }
  const kinds = new Set(recipients.map((key) => /^age1(tag)?pq1/.test(key)));
  return kinds.size > 1
    ? "age does not mix post-quantum keys with others, which would undo their protection; use one kind"
    : null;
}

/** Eight digits that stand for a set of public keys, or undefined if there is none. */
export function keysIdOf(encryption: Encryption | undefined, hash: Hash): string | undefined {
  const keys = encryption?.recipients.toSorted().join();
  return keys ? hash.sha256(utf8(keys)).subarray(0, 4).toHex() : undefined;
}

/** The name under which a new file is stored. */
export function storedName(name: string, encryption: Encryption | undefined): string {
  return encryption?.recipients.length ? name + ENCRYPTED_SUFFIX : name;
}

export function checksumFileContent(name: string, checksum: string): Uint8Array {
  return utf8(`${checksum}  ${name}\n`);
}

/** Compares an encrypted file with its checksum file, which must exist. */
export function checkEncryptedFile(
  store: BackupStore,
  name: string,
  { age, pause }: Pick<LoadOptions, "pause"> & { readonly age: Age },
): Promise<Result<void, BackupFault>> {
  return catchStoreErrors(async () => {
    let recorded = "";
    for await (const chunk of store.read(name + CHECKSUM_SUFFIX)) {
      if ((recorded += latin1Text(chunk)).length > CHECKSUM_FILE_BYTES_MAX) break;
    }
    const actual = age.sha256();
    for await (const chunk of store.read(name)) {
      actual.update(chunk);
      await pause(chunk.length);
    }
    const [, checksum, ofName] = /^(\w+) [ *](.*?)\s*$/.exec(recorded) ?? [];
    const isSame = checksum?.toLowerCase() === actual.hex();
    if (isSame && ofName === name) return ok();
    const problem = isSame ? "was renamed" : "is damaged or incomplete";
    const path = printableText(pathInStore(store, name));
    return err({ reason: `${path} ${problem}, as its checksum file shows`, isDamaged: true });
  });
}
