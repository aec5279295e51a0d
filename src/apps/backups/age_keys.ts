/** The keys with which commands encrypt and decrypt backups. */

import { type Encryption, type Recipients, recipientsProblem } from "../../storage/backup/mod.ts";
import {
  CommandError,
  decodeTextFile,
  DiskError,
  printableText,
  usageError,
} from "../../base/mod.ts";
import { ageRecipientProblem } from "../../model/mod.ts";
import type { BackupApp } from "./backup_app.ts";

const FILE_BYTES_MAX = 64 * 1024;
const PRIVATE_KEY = /^AGE-SECRET-KEY-/i;

export type EncryptionFlags = {
  readonly ageRecipient?: readonly string[] | undefined;
  readonly clearText?: boolean | undefined;
};

export const GIVE_RECIPIENTS =
  "give --age-recipient, or --clear-text for a backup that anyone can read";

/** How a cluster with these recipients wants its backups encrypted, or undefined if it does not. */
export function encryptionOfCluster(
  { age }: BackupApp,
  recipients: Recipients | undefined,
): Encryption | undefined {
  if (recipients?.length !== 0) return recipients ? { age, recipients } : undefined;
  throw new CommandError(
    `the cluster encrypts its backups, but does not tell for which keys; ${GIVE_RECIPIENTS}`,
  );
}

/** What the flags ask for, or undefined if there are none. */
export async function encryptionFor(
  { age }: BackupApp,
  { ageRecipient: given = [], clearText }: EncryptionFlags,
): Promise<Encryption | undefined> {
  if (given.length === 0 && !clearText) return undefined;
  // The parser of options would print a private key in its error.
  const malformed = given.map(ageRecipientProblem).find((problem) => problem !== null);
  if (malformed !== undefined) throw usageError(`--age-recipient ${malformed}`);
  const encryption = { age, recipients: given.map((key) => key.toLowerCase()) };
  const problem = await recipientsProblem(encryption);
  if (problem !== null) throw usageError(`--age-recipient: ${problem}`);
  return encryption;
}

export async function readIdentities(
  app: BackupApp,
  paths: readonly string[] = [],
): Promise<string[]> {
  const keys: string[] = [];
  for (const path of paths) keys.push(...await keysIn(app, path));
  return keys;
}

/** Reads the private keys in a file. No error contains a key. */
async function keysIn(app: BackupApp, path: string): Promise<string[]> {
  if (/AGE-SECRET-KEY-1/i.test(path)) {
    throw usageError("--age-identity takes the name of a file, not a key");
  }
  const fail = (problem: string) => new CommandError(`${printableText(path)}: ${problem}`);
  let bytes: Uint8Array;
  try {
    bytes = app.ports.disk.read(path, FILE_BYTES_MAX);
  } catch (error) {
    throw error instanceof DiskError ? fail(`cannot read the private key: ${error.reason}`) : error;
  }
  if (/^(age-encryption|-+BEGIN AGE)/.test(new TextDecoder().decode(bytes))) {
    throw fail("it is encrypted itself; decrypt it first, as in --age-identity <(age -d FILE)");
  }
  const text = decodeTextFile(bytes);
  if (!text.ok) throw fail(text.error);
  const keys: string[] = [];
  for (const [at, line] of text.value.split(/\r\n?|\n/).map((line) => line.trim()).entries()) {
    if (!PRIVATE_KEY.test(line)) continue;
    const problem = await app.age.keyProblem(line.toUpperCase());
    if (problem !== null) throw fail(`line ${at + 1} is no private key, because ${problem}`);
    keys.push(line.toUpperCase());
  }
  if (keys.length > 0) return keys;
  throw fail(
    'it has no line that begins with AGE-SECRET-KEY-, as a private key of "age-keygen" does',
  );
}
