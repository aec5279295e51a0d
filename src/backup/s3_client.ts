/**
 * Signed requests to an S3-compatible store. What may succeed later is sent again after a pause.
 */

import { AwsV4Signer } from "aws4fetch";
import {
  abortableBody,
  type Clock,
  concat,
  EMPTY,
  type Hash,
  hex,
  type Timer,
  unlessAborted,
} from "../base/mod.ts";
import { compactUtcTime } from "./name.ts";
import type { Credentials, S3Access } from "./s3_access.ts";
import { bucketUrl } from "./s3_address.ts";
import { connectionFailure, responseFailure, S3Failure } from "./s3_failure.ts";
import { parseDocument, textOf } from "./s3_xml.ts";
import { CLEANUP_MS } from "./store.ts";

export type S3ClientOptions = {
  readonly bucket: string;
  /** Rejects with {@link StoreError}. */
  readonly access: () => Promise<S3Access>;
  readonly clock: Clock;
  readonly hash: Hash;
  /** Ends requests. Its reason is a {@link StoreError}. */
  readonly signal: AbortSignal;
};

export type S3Request = {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Empty for the bucket itself. */
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer>;
  /** Codes of the store that are an answer and no failure, as `NoSuchKey`. */
  readonly expected?: readonly string[];
  /** The longest possible answer. Absent: that of a list. */
  readonly bytesMax?: number;
  /** The signal ends a request for cleaning up only after {@link CLEANUP_MS}. */
  readonly isForCleanup?: boolean;
  /** Called after each failed attempt that the store may carry out nevertheless. */
  readonly onDoubt?: () => void;
};

export type S3Response = {
  readonly headers: Headers;
  readonly body: Uint8Array;
  /** One of `expected`; empty after a success. */
  readonly code: string;
};

/** For a whole request with its answer, of which one has at most some MiB. */
const TIMEOUT_MS = 60_000;
/** The pauses between attempts. Stores that are overloaded ask for longer and longer ones. */
const PAUSES_MS = [500, 1_000, 2_000, 5_000, 10_000];
/** Enough for a list of 1,000 files. */
const TEXT_BYTES_MAX = 4 * 1024 * 1024;
const ERROR_BYTES_MAX = 64 * 1024;
/** The status of a part of a file. */
const PARTIAL = 206;

/** A client serves one task, such as an upload. Its address stays, even if a profile is changed meanwhile. */
export class S3Client {
  /** The address of the store, for messages. */
  readonly host: string;
  readonly #options: S3ClientOptions;
  readonly #access: S3Access;
  /** The URL of the bucket, without a slash at its end. */
  readonly #base: string;
  #credentials: Credentials;
  /** When the time for cleaning up ends. Known after the signal. */
  #deadlineAt: number | undefined;

  private constructor(options: S3ClientOptions, access: S3Access) {
    this.#options = options;
    this.#access = access;
    this.#credentials = access.credentials;
    this.#base = bucketUrl(options.bucket, access);
    this.host = new URL(this.#base).host;
  }

  /** Rejects with {@link StoreError} if something is missing or wrong. Does not ask the store. */
  static async open(options: S3ClientOptions): Promise<S3Client> {
    return new S3Client(options, await unlessAborted(options.access(), options.signal));
  }

  /** Rejects with {@link StoreError}. */
  async send(request: S3Request): Promise<S3Response> {
    const { clock, signal } = this.#options;
    if (!request.isForCleanup) return await this.#repeat(request, signal);
    const ending = new AbortController();
    let timer: Timer | undefined;
    const limit = () => {
      this.#deadlineAt ??= clock.now() + CLEANUP_MS;
      const late = new S3Failure(`${this.host} did not answer in time`, { isInDoubt: true });
      timer = clock.after(Math.max(0, this.#deadlineAt - clock.now()), () => ending.abort(late));
    };
    if (signal.aborted) limit();
    signal.addEventListener("abort", limit);
    try {
      return await this.#repeat(request, ending.signal);
    } finally {
      signal.removeEventListener("abort", limit);
      timer?.cancel();
    }
  }

  async #repeat(request: S3Request, signal: AbortSignal): Promise<S3Response> {
    for (let attempt = 0;; attempt++) {
      try {
        return await this.#attempt(request, signal);
      } catch (error) {
        if (!(error instanceof S3Failure)) throw error;
        if (error.isInDoubt) request.onDoubt?.();
        signal.throwIfAborted();
        const pauseMs = PAUSES_MS[attempt];
        if (pauseMs === undefined) throw error;
        if (error.isTransient) await this.#pause(pauseMs, signal);
        else if (!error.isAboutCredentials || !await this.#renewCredentials(signal)) throw error;
      }
    }
  }

  async #pause(delayMs: number, signal: AbortSignal): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#options.clock.after(delayMs, resolve);
    await unlessAborted(promise, signal).finally(() => timer.cancel());
  }

  /** Returns whether the credentials have changed. An upload may take longer than they are valid. */
  async #renewCredentials(signal: AbortSignal): Promise<boolean> {
    const before = this.#credentials;
    const { credentials: now } = await unlessAborted(this.#options.access(), signal);
    this.#credentials = now;
    return now.accessKeyId !== before.accessKeyId ||
      now.secretAccessKey.reveal() !== before.secretAccessKey.reveal() ||
      now.sessionToken?.reveal() !== before.sessionToken?.reveal();
  }

  async #attempt(request: S3Request, signal: AbortSignal): Promise<S3Response> {
    const { url, init } = await this.#signed(request);
    signal.throwIfAborted();
    const ending = new AbortController();
    const end = () => ending.abort();
    const timer = this.#options.clock.after(TIMEOUT_MS, end);
    signal.addEventListener("abort", end);
    try {
      const response = await this.#access.web(url, { ...init, signal: ending.signal });
      const bytesMax = request.bytesMax ?? TEXT_BYTES_MAX;
      const body = await bytesOf(response, { bytesMax, signal: ending.signal });
      return this.#judged(request, response, body);
    } catch (error) {
      if (error instanceof S3Failure) throw error;
      const cause = ending.signal.aborted ? `no answer within ${TIMEOUT_MS / 1000} seconds` : error;
      throw connectionFailure(this.host, cause);
    } finally {
      signal.removeEventListener("abort", end);
      timer.cancel();
    }
  }

  async #signed(
    { method, key, query = {}, headers = {}, body }: S3Request,
  ): Promise<{ readonly url: string; readonly init: RequestInit }> {
    const { clock, hash } = this.#options;
    const { accessKeyId, secretAccessKey, sessionToken } = this.#credentials;
    const url = new URL(`${this.#base}/${key.split("/").map(encoded).join("/")}`);
    url.search = Object.entries(query).map((pair) => pair.map(encoded).join("=")).join("&");
    // TLS already protects the content. Hashing it twice would only keep the node busy.
    const isUnsigned = url.protocol === "https:" && body !== undefined;
    // Buckets with Object Lock demand a checksum, and this is the one that all stores know.
    const md5 = method === "PUT" ? hash.md5?.(body ?? EMPTY) : undefined;
    const signed = await new AwsV4Signer({
      method,
      url: url.href,
      headers: {
        ...headers,
        ...md5 && { "Content-MD5": md5.toBase64() },
        "X-Amz-Content-Sha256": isUnsigned ? "UNSIGNED-PAYLOAD" : hex(hash.sha256(body ?? EMPTY)),
      },
      accessKeyId,
      secretAccessKey: secretAccessKey.reveal(),
      ...sessionToken && { sessionToken: sessionToken.reveal() },
      service: "s3",
      region: this.#access.region,
      datetime: compactUtcTime(clock.wallTime()),
    }).sign();
    return {
      url: signed.url.href,
      // Credentials are only for this store, so a redirect is not followed.
      init: { method, headers: signed.headers, redirect: "manual", ...body && { body } },
    };
  }

  #judged(request: S3Request, { status, headers }: Response, body: Uint8Array): S3Response {
    // An answer that takes long begins with 200, and may be an error nevertheless.
    const mayBeError = status !== PARTIAL && body.length <= ERROR_BYTES_MAX;
    const error = mayBeError ? parseDocument(body, "Error") : null;
    if (status < 300 && error === null) return { headers, body, code: "" };
    const code = textOf(error, "Code").trim();
    if (request.expected?.includes(code)) return { headers, body, code };
    const answer = {
      status,
      code,
      message: textOf(error, "Message"),
      region: headers.get("x-amz-bucket-region") ?? textOf(error, "Region"),
    };
    throw responseFailure(answer, {
      host: this.host,
      bucket: this.#options.bucket,
      region: this.#access.region,
      credentials: this.#credentials.source,
    });
  }
}

/** Encodes a URL part exactly as the signature does, because some stores compare the two. */
function encoded(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`);
}

async function bytesOf(
  response: Response,
  { bytesMax, signal }: { readonly bytesMax: number; readonly signal: AbortSignal },
): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const part of response.body === null ? [] : abortableBody(response.body, signal)) {
    parts.push(part);
    length += part.length;
    if (length <= bytesMax) continue;
    throw new S3Failure(`${response.url} sends more than was asked for`, { isInDoubt: true });
  }
  return concat(parts);
}
