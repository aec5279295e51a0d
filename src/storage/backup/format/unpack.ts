/** Decrypts backups, and decompresses gzip. Other formats get an error that names them. */

import { concat, DecodeError, latin1Text, printableText } from "../../../base/mod.ts";
import type { BackupSource } from "../../mod.ts";
import type { Age } from "./encryption.ts";
import { DamagedFileError, OtherKeyError, StoreError } from "../store.ts";

type Chunks = AsyncIterable<Uint8Array>;

/** Decompresses gzip. It passes on errors of `chunks`; damage is a {@link DecodeError}. */
export type Gunzip = (chunks: Chunks) => Chunks;

export type Unpacking = {
  readonly gunzip: Gunzip;
  readonly age: Age;
  /** The private keys that the user has given. */
  readonly identities: readonly string[];
};

type Format = {
  /** The first bytes of a file, in hexadecimal. */
  readonly start: RegExp;
  readonly is: string;
  /** With the name of the file appended, this command writes the content to standard output. */
  readonly command: string;
};

const GZIP = /^1f8b/;
const AGE_START = "age-encryption.org/";
const FORMATS: readonly Format[] = [
  // The second pattern is the skippable frame with which files from pzstd begin.
  { start: /^(28b52ffd|502a4d18)/, is: "compressed with zstd", command: "zstd -dc" },
  { start: /^fd377a585a00/, is: "compressed with xz", command: "xz -dc" },
  { start: /^5d0000/, is: "compressed with lzma", command: "xz -dc" },
  { start: /^425a68/, is: "compressed with bzip2", command: "bzip2 -dc" },
  { start: /^(04224d18|02214c18)/, is: "compressed with lz4", command: "lz4 -dc" },
  { start: /^4c5a4950/, is: "compressed with lzip", command: "lzip -dc" },
  { start: /^894c5a4f/, is: "compressed with lzop", command: "lzop -dc" },
  { start: /^1f9d/, is: "compressed with compress", command: "gzip -dc" },
  { start: GZIP, is: "compressed with gzip", command: "gzip -dc" },
  { start: /^(2d){5}424547494e20414745/, is: "encrypted as text", command: "age -d -i KEY" },
  { start: /^6167652d656e6372797074696f6e/, is: "encrypted", command: "age -d -i KEY" },
  { start: /^504b0304/, is: "a zip archive", command: "unzip -p" },
  { start: /^377abcaf271c/, is: "a 7z archive", command: "7z e -so" },
  { start: /^.{514}7573746172/, is: "a tar archive", command: "tar -xOf" },
];
/** How many bytes are read to detect the format. Tar needs the most. */
const START_BYTES = 262;
/** The magic bytes of an uncompressed backup. No other format is looked for if they match. */
const BACKUP_START = "KEVA";

/** Unpacks the source if needed. Reading an unsupported format throws {@link StoreError}. */
export function unpackBackup({ path, chunks }: BackupSource, unpacking: Unpacking): BackupSource {
  const name = printableText(path);
  const plain = (packed: Chunks) =>
    byStart(
      packed,
      (start, all) =>
        latin1Text(start).startsWith(AGE_START) ? decrypted(all, name, unpacking) : all,
    );
  const choose = (start: Uint8Array, all: Chunks): Chunks => {
    if (!GZIP.test(start.toHex())) return onlyKnown(start, all, { name, isInGzip: false });
    // "keva backup - | gzip" compresses what is encrypted already.
    const content = plain(decompressed(unpacking.gunzip(all), name));
    return byStart(content, (first, rest) => onlyKnown(first, rest, { name, isInGzip: true }));
  };
  return { path, chunks: byStart(plain(chunks), choose) };
}

async function* decrypted(
  chunks: Chunks,
  name: string,
  { age, identities }: Unpacking,
): AsyncGenerator<Uint8Array, void, void> {
  if (identities.length === 0) {
    throw new OtherKeyError(
      `${name} is encrypted; name the file of its private key with --age-identity`,
    );
  }
  try {
    const plain = await age.decrypt(chunks, identities);
    if (plain === null) {
      throw new OtherKeyError(`${name} is encrypted for another key than that of --age-identity`);
    }
    yield* plain;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new DamagedFileError(
      `${name} is damaged or incomplete: age says "${printableText(error.message)}"`,
    );
  }
}

async function* decompressed(
  content: Chunks,
  name: string,
): AsyncGenerator<Uint8Array, void, void> {
  try {
    yield* content;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new DamagedFileError(
      `${name} is damaged or incomplete: gzip says "${error.message}"`,
    );
  }
}

/** Returns `all`, or throws if `start` shows a format that is not unpacked. */
function onlyKnown(
  start: Uint8Array,
  all: Chunks,
  { name, isInGzip }: { readonly name: string; readonly isInGzip: boolean },
): Chunks {
  if (latin1Text(start).startsWith(BACKUP_START)) return all;
  const format = FORMATS.find((format) => format.start.test(start.toHex()));
  if (format === undefined) return all;
  const is = isInGzip ? `${format.is} inside of gzip` : format.is;
  const command = isInGzip ? `gzip -dc FILE | ${format.command} -` : `${format.command} FILE`;
  throw new StoreError(
    `${name} is ${is}, which Keva does not unpack: pipe it in, as in ` +
      `"${command} | keva backup verify -"`,
  );
}

/** Reads the first bytes, calls `choose` with them and the whole stream, and yields its result. */
async function* byStart(
  chunks: Chunks,
  choose: (start: Uint8Array, all: Chunks) => Chunks,
): AsyncGenerator<Uint8Array, void, void> {
  const iterator = chunks[Symbol.asyncIterator]();
  try {
    let first: Uint8Array = new Uint8Array(0);
    while (first.length < START_BYTES) {
      const next = await iterator.next();
      if (next.done === true) break;
      first = concat([first, next.value]);
    }
    yield* choose(first.subarray(0, START_BYTES), joined(first, iterator));
  } finally {
    // This is not awaited, because gzip reads ahead, and the next chunk of a pipe may never come.
    iterator.return?.().catch(() => {});
  }
}

async function* joined(
  first: Uint8Array,
  rest: AsyncIterator<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  yield first;
  for (let next = await rest.next(); next.done !== true; next = await rest.next()) yield next.value;
}
