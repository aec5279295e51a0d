/**
 * Backups in a bucket. They are uploaded and read in parts, so that their size does not matter. A
 * file exists only when all its parts have arrived.
 */

import { EMPTY, inOrder, printableText } from "../../../base/mod.ts";
import { fileNameOf } from "../format/name.ts";
import { S3Client, type S3ClientOptions } from "./s3_client.ts";
import { Upload } from "./s3_upload.ts";
import { childElementText, childrenOf, parseDocument } from "./s3_xml.ts";
import {
  ArchivedFileError,
  type BackupStore,
  discardAfterError,
  type ListRange,
  type StoredFile,
  StoreError,
  type UnverifiedFile,
  type WriteOptions,
} from "../store.ts";

const READ_BYTES = 2 * 1024 * 1024;
/** The answers to a GET for a file that is missing, empty or archived. */
const NO_CONTENT = ["NoSuchKey", "InvalidRange", "InvalidObjectState"];

export type S3StoreOptions = Omit<S3ClientOptions, "signal"> & {
  /** The common prefix of the backups' keys, or empty for the whole bucket. */
  readonly prefix: string;
  readonly partsAtOnce: number;
};

export class S3Store implements BackupStore {
  readonly location: string;
  /** Up to `READ_BYTES` of each wait in memory. */
  readonly filesAtOnce = 32;
  readonly #place: S3StoreOptions;
  /** The prefix of all keys with a final slash, or empty. */
  readonly #prefix: string;
  readonly #interruption = new AbortController();

  constructor(place: S3StoreOptions) {
    const { bucket, prefix } = place;
    this.location = prefix === "" ? `s3://${bucket}` : `s3://${bucket}/${prefix}`;
    this.#place = place;
    this.#prefix = prefix === "" ? "" : `${prefix}/`;
  }

  async check(): Promise<void> {
    await this.#client();
  }

  folder(name: string): BackupStore {
    return new S3Store({ ...this.#place, prefix: this.#prefix + name });
  }

  async list({ prefix = "", after = "", ...range }: ListRange = {}): Promise<string[]> {
    const keys = { prefix: this.#prefix + prefix, after: after && this.#prefix + after };
    return await namesAt(await this.#client(), { ...range, ...keys });
  }

  async write(
    name: string,
    chunks: AsyncIterable<Uint8Array>,
    { isNameUnique = false }: WriteOptions = {},
  ): Promise<UnverifiedFile> {
    const client = await this.#client();
    const [key, path] = [this.#prefix + name, `${this.location}/${name}`];
    // An upload would silently replace an existing file, so the name is looked up first.
    if (!isNameUnique && (await namesAt(client, { prefix: key })).includes(name)) {
      throw new StoreError(`${path} exists already, and a backup replaces no file`);
    }
    const upload = new Upload(client, { key, path });
    try {
      await upload.send(chunks);
    } catch (error) {
      throw await discardAfterError(upload, error);
    }
    return {
      read: () => this.read(name),
      accept: () => Promise.resolve(),
      discard: () => upload.discard(),
    };
  }

  read(name: string): StoredFile {
    return {
      end: (lengthBytes) => this.#end(name, lengthBytes),
      [Symbol.asyncIterator]: () => this.#chunks(name),
    };
  }

  async remove(name: string): Promise<void> {
    const client = await this.#client();
    await client.send({ method: "DELETE", key: this.#prefix + name, expected: ["NoSuchKey"] });
  }

  interrupt(): void {
    this.#interruption.abort(new StoreError(`the work in ${this.location} was interrupted`));
  }

  #client(): Promise<S3Client> {
    return S3Client.open({ ...this.#place, signal: this.#interruption.signal });
  }

  async #end(name: string, lengthBytes: number): Promise<Uint8Array> {
    const client = await this.#client();
    const { body, code } = await client.send({
      method: "GET",
      key: this.#prefix + name,
      headers: { Range: `bytes=-${lengthBytes}` },
      expected: NO_CONTENT,
    });
    this.#refuseArchived(name, code);
    return code === "" ? body : EMPTY;
  }

  #refuseArchived(name: string, code: string): void {
    if (code !== "InvalidObjectState") return;
    throw new ArchivedFileError(
      `${this.location}/${printableText(name)} is archived: have the object storage bring it ` +
        'back, as by "aws s3api restore-object"',
    );
  }

  async *#chunks(name: string): AsyncGenerator<Uint8Array, void, void> {
    const client = await this.#client();
    let size = 0;
    const run = async (offset: number) => {
      const end = offset + READ_BYTES - 1;
      const { body, headers, code } = await client.send({
        method: "GET",
        key: this.#prefix + name,
        headers: { Range: `bytes=${offset}-${end}` },
        bytesMax: READ_BYTES,
        expected: NO_CONTENT,
      });
      const file = `${this.location}/${printableText(name)}`;
      if (code === "NoSuchKey") throw new StoreError(`there is no ${file}`);
      this.#refuseArchived(name, code);
      if (code === "InvalidRange") return EMPTY; // an empty file
      size = Number(/\/(\d+)$/.exec(headers.get("content-range") ?? "")?.[1] ?? NaN);
      if (body.length !== Math.min(READ_BYTES, size - offset)) {
        throw new StoreError(`${client.host} sends another part of ${file} than was asked for`);
      }
      return body;
    };
    // The first answer tells the size.
    const first = await run(0);
    if (first.length === 0) return;
    yield first;
    const offsets = Array.from(
      { length: Math.ceil(size / READ_BYTES) - 1 },
      (_, at) => (at + 1) * READ_BYTES,
    );
    yield* inOrder(offsets, { atOnce: this.#place.partsAtOnce, run });
  }
}

/** Lists the file names (the part after the last slash) in a range of whole keys. */
async function namesAt(
  client: S3Client,
  { prefix = "", after, isEnough }: ListRange,
): Promise<string[]> {
  const first: Page["next"] = after ? { "start-after": after } : {};
  const keys = new Set<string>();
  const asked = new Set<string>();
  for (let from: Page["next"] = first; from !== undefined;) {
    const position = JSON.stringify(from);
    if (asked.has(position)) {
      throw new StoreError(`${client.host} does not continue its list of files`);
    }
    asked.add(position);
    // Keys are requested URL-encoded, because XML cannot contain every character.
    const query = { "list-type": "2", delimiter: "/", "encoding-type": "url", prefix };
    const { body } = await client.send({ method: "GET", key: "", query: { ...query, ...from } });
    const page = pageOf(body);
    if (page === null) {
      throw new StoreError(`${client.host} does not answer like S3 object storage`);
    }
    for (const key of page.keys) keys.add(key);
    const last = page.keys.at(-1);
    from = last !== undefined && isEnough?.(fileNameOf(last)) ? undefined : page.next;
  }
  return [...keys].map(fileNameOf);
}

type Page = {
  readonly keys: readonly string[];
  /** The parameters that ask for the next page. Undefined on the last one. */
  readonly next: Readonly<Record<string, string>> | undefined;
};

function pageOf(body: Uint8Array): Page | null {
  const list = parseDocument(body, { name: "ListBucketResult", field: "IsTruncated" });
  if (list === null) return null;
  const isEncoded = childElementText(list, "EncodingType").trim() === "url";
  const keys = childrenOf(list, "Contents").map((file) => childElementText(file, "Key"))
    .map((key) => isEncoded ? new URLSearchParams(`=${key}`).get("") ?? key : key);
  const truncated = childElementText(list, "IsTruncated").trim().toLowerCase();
  // Some stores send an empty token on the last page, and some send none on earlier pages.
  const token = childElementText(list, "NextContinuationToken");
  if (token.trim() !== "" && truncated !== "false") {
    return { keys, next: { "continuation-token": token } };
  }
  return { keys, next: truncated === "true" ? { "start-after": keys.at(-1) ?? "" } : undefined };
}
