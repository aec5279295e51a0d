/**
 * The upload of one file to a bucket, in parts if it is large. It remembers what the store has, or
 * may have, so that it can be undone, or else can report what is left in the bucket.
 */

import { printableText } from "../../../base/mod.ts";
import type { S3Client, S3Request, S3Response } from "./s3_client.ts";
import { S3Failure } from "./s3_failure.ts";
import { childElementText, escapeXml, parseDocument } from "./s3_xml.ts";
import { StoreError } from "../store.ts";

/** The smallest part that stores accept. Up to three copies of a part are in memory. */
const PART_BYTES = 5 * 1024 * 1024;
/** The largest number of parts that stores accept for one file. */
const PARTS_MAX = 10_000;

export class Upload {
  readonly #client: S3Client;
  readonly #key: string;
  /** The name of the file in messages. */
  readonly #path: string;
  /** The id of a multipart upload that is not finished. */
  #id: string | undefined;
  readonly #tags: string[] = [];
  /** Whether the store may have begun a multipart upload whose id has not arrived. */
  #isBeginInDoubt = false;
  #isStored = false;
  /** Whether the request that creates the file has failed, but may still be carried out. */
  #isFileInDoubt = false;
  /** The version id of the file, in a bucket that keeps versions. */
  #version: string | null = null;

  constructor(client: S3Client, { key, path }: { readonly key: string; readonly path: string }) {
    this.#client = client;
    this.#key = key;
    this.#path = printableText(path);
  }

  async send(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const { bytes, isLast } of inParts(chunks)) {
      if (isLast && this.#id === undefined) {
        await this.#make({ method: "PUT", body: bytes });
        return;
      }
      const uploadId = this.#id ??= await this.#begin();
      await this.#add(uploadId, bytes);
      if (isLast) await this.#finish(uploadId);
    }
  }

  /** Undoes the upload, or rejects with a {@link StoreError} that names what is left. */
  async discard(): Promise<void> {
    const left = [...await this.#abort(), ...await this.#delete()];
    if (left.length > 0) throw new StoreError(left.join("; "));
  }

  async #begin(): Promise<string> {
    const { body } = await this.#client.send({
      method: "POST",
      key: this.#key,
      query: { uploads: "" },
      // The response is awaited even after an interruption: its id is needed to abort the upload.
      isForCleanup: true,
      onDoubt: () => this.#isBeginInDoubt = true,
    });
    const begun = parseDocument(body, { name: "InitiateMultipartUploadResult", field: "UploadId" });
    const id = childElementText(begun, "UploadId");
    if (id !== "") return id;
    this.#isBeginInDoubt = true;
    throw new StoreError(`${this.#client.host} does not begin an upload like S3 object storage`);
  }

  async #add(uploadId: string, body: Uint8Array<ArrayBuffer>): Promise<void> {
    if (this.#tags.length === PARTS_MAX) {
      throw new StoreError(
        `a backup in object storage may have ${PARTS_MAX * PART_BYTES} bytes, no more`,
      );
    }
    const query = { partNumber: String(this.#tags.length + 1), uploadId };
    const { headers } = await this.#client.send({ method: "PUT", key: this.#key, query, body });
    this.#tags.push(headers.get("etag") ?? "");
  }

  async #finish(uploadId: string): Promise<void> {
    const parts = this.#tags.map((tag, at) =>
      `<Part><PartNumber>${at + 1}</PartNumber><ETag>${escapeXml(tag)}</ETag></Part>`
    );
    const xml = `<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`;
    const { body, code } = await this.#make({
      method: "POST",
      query: { uploadId },
      body: new TextEncoder().encode(xml),
      // `NoSuchUpload` means that an earlier attempt succeeded but its response was lost. Reading
      // the file back shows whether it is complete.
      expected: ["NoSuchUpload"],
    });
    const finished = parseDocument(body, { name: "CompleteMultipartUploadResult", field: "ETag" });
    if (code !== "" || finished !== null) this.#id = undefined;
  }

  /** Sends the request that creates the object: a single PUT, or the end of a multipart upload. */
  async #make(request: Omit<S3Request, "key">): Promise<S3Response> {
    const onDoubt = () => this.#isFileInDoubt = true;
    const response = await this.#client.send({ ...request, key: this.#key, onDoubt });
    this.#isStored = response.code === "";
    this.#version = response.headers.get("x-amz-version-id");
    return response;
  }

  /** Aborts a multipart upload, whose parts the store would charge for. Returns what is left. */
  async #abort(): Promise<string[]> {
    const left = this.#isBeginInDoubt ? [`an empty upload of ${this.#path} may be left`] : [];
    if (this.#id === undefined) return left;
    const { failure } = await this.#remove({ uploadId: this.#id });
    if (failure === undefined) return left;
    return [
      ...left,
      `the unfinished upload of ${this.#path} ${failure}: abort it in the object storage`,
    ];
  }

  /** Deletes the file, and returns a message for each thing that may be left in the bucket. */
  async #delete(): Promise<string[]> {
    if (!this.#isStored && !this.#isFileInDoubt) return [];
    const path = this.#path;
    const versionId = this.#version;
    // In a bucket with versions, deleting by name would only hide the file.
    const exact = versionId === null ? undefined : await this.#remove({ versionId });
    if (exact !== undefined && exact.failure === undefined && !this.#isFileInDoubt) return [];
    const { failure, isHidden } = await this.#remove({});
    if (failure !== undefined) return [`${path} ${failure}: do not use it, and delete it`];
    if (exact?.failure !== undefined) {
      const version = `version ${printableText(versionId ?? "")} of ${path}`;
      return [`${version} ${exact.failure}, but is hidden by a delete marker`];
    }
    if (isHidden) return [`a version of ${path} may be left, hidden by a delete marker`];
    return this.#isFileInDoubt
      ? [`${path} may still appear, because the object storage has not answered its upload`]
      : [];
  }

  /** Deletes the object, a version or an upload. `failure` reads like "is left (reason)". */
  async #remove(
    query: Readonly<Record<string, string>>,
  ): Promise<{ readonly failure?: string; readonly isHidden?: boolean }> {
    let isInDoubt = !this.#isStored && this.#isFileInDoubt;
    try {
      const { headers } = await this.#client.send({
        method: "DELETE",
        key: this.#key,
        query,
        expected: ["NoSuchKey", "NoSuchUpload", "NoSuchVersion"],
        isForCleanup: true,
        onDoubt: () => isInDoubt = true,
      });
      return { isHidden: headers.get("x-amz-delete-marker") === "true" };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      const code = error instanceof S3Failure ? printableText(error.code) : "";
      const reason = code === "" ? error.message : `the object storage does not remove it: ${code}`;
      return { failure: `${isInDoubt ? "may be" : "is"} left (${reason})` };
    }
  }
}

type Part = { readonly bytes: Uint8Array<ArrayBuffer>; readonly isLast: boolean };

/**
 * Regroups `chunks` into parts of `PART_BYTES`. The last part is empty only if the file is empty. A
 * part is valid until the next one is asked for.
 */
async function* inParts(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Part, void, void> {
  let buffer = new Uint8Array(0);
  let length = 0;
  for await (const chunk of chunks) {
    // The buffer grows as needed, because most files of a continuous backup are small.
    if (length + chunk.length > buffer.length && buffer.length < PART_BYTES) {
      const larger = new Uint8Array(Math.min(PART_BYTES, 4 * (length + chunk.length)));
      larger.set(buffer.subarray(0, length));
      buffer = larger;
    }
    for (let taken = 0; taken < chunk.length;) {
      if (length === PART_BYTES) {
        yield { bytes: buffer, isLast: false };
        length = 0;
      }
      const piece = chunk.subarray(taken, taken + PART_BYTES - length);
      buffer.set(piece, length);
      length += piece.length;
      taken += piece.length;
    }
  }
  yield { bytes: buffer.subarray(0, length), isLast: true };
}
