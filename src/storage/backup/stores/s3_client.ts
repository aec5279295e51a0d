/** Signed requests to an S3-compatible store. Temporary failures are retried after a pause. */

import { AwsV4Signer } from "aws4fetch";
import {
  abortableBody,
  type Clock,
  concat,
  EMPTY,
  type Hash,
  type Timer,
  unlessAborted,
} from "../../../base/mod.ts";
import { compactUtcTime } from "../format/name.ts";
import type { S3ConnectionConfig } from "./s3_access.ts";
import type { Credentials } from "./s3_credentials.ts";
import { bucketUrl } from "./s3_address.ts";
import { connectionFailure, responseFailure, S3Failure } from "./s3_failure.ts";
import { childElementText, parseDocument } from "./s3_xml.ts";
import { BACKUP_CLEANUP_TIMEOUT_MS } from "../store.ts";

export type S3ClientOptions = {
  readonly bucket: string;
  /** Reads the address and the credentials of the store. Rejects with {@link StoreError}. */
  readonly access: (isStale?: boolean) => Promise<S3ConnectionConfig>;
  readonly clock: Clock;
  readonly hash: Hash;
  /** Caches the key of the day, which takes four times as long to derive as a signature. */
  readonly signingKeys: Map<string, ArrayBuffer>;
  /** Aborts all requests. The reason of the signal must be a {@link StoreError}. */
  readonly signal: AbortSignal;
};

export type S3Request = {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The key of the object, or empty for a request about the bucket itself. */
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer>;
  /** The S3 error codes that the caller handles itself, such as `NoSuchKey`. */
  readonly expected?: readonly string[];
  /** The size limit for the response. The default is enough for a list of files. */
  readonly bytesMax?: number;
  /**
   * If true, the request may go on for {@link BACKUP_CLEANUP_TIMEOUT_MS} after the client was
   * aborted.
   */
  readonly isForCleanup?: boolean;
  /** Called after each failed attempt that the store may carry out nevertheless. */
  readonly onDoubt?: () => void;
};

type Attempt = S3Request & { readonly credentials: Credentials };

export type S3Response = {
  readonly headers: Headers;
  readonly body: Uint8Array;
  /** The S3 error code, which is one of `expected`, or empty after a success. */
  readonly code: string;
};

/** The time limit for a request and its response, which together have a few MiB at most. */
const TIMEOUT_MS = 60_000;
/** The pauses between the attempts of a request. They grow, to relieve an overloaded store. */
const PAUSES_MS = [500, 1_000, 2_000, 5_000, 10_000];
/** The default size limit for a response, which is enough for a list of 1,000 files. */
const TEXT_BYTES_MAX = 4 * 1024 * 1024;
const ERROR_BYTES_MAX = 64 * 1024;
/** The HTTP status of a response with a range of a file. */
const PARTIAL = 206;

/** An S3 client for one task, such as an upload. It resolves the endpoint only once. */
export class S3Client {
  /** The address of the store, for messages. */
  readonly host: string;
  readonly #options: S3ClientOptions;
  readonly #access: S3ConnectionConfig;
  /** The URL of the bucket, without a slash at its end. */
  readonly #base: string;
  #credentials: S3ConnectionConfig["credentials"];
  /** The deadline for requests that clean up. It is set when the client is aborted. */
  #deadlineAt: number | undefined;

  private constructor(options: S3ClientOptions, access: S3ConnectionConfig) {
    this.#options = options;
    this.#access = access;
    this.#credentials = access.credentials;
    this.#base = bucketUrl(options.bucket, access);
    this.host = new URL(this.#base).host;
  }

  /** Reads the configuration, and rejects with {@link StoreError} if that is wrong. */
  static async open(options: S3ClientOptions): Promise<S3Client> {
    return new S3Client(options, await unlessAborted(options.access(), options.signal));
  }

  /** Sends a request, and repeats it after temporary failures. Rejects with {@link StoreError}. */
  async send(request: S3Request): Promise<S3Response> {
    const { clock, signal } = this.#options;
    if (!request.isForCleanup) return await this.#repeat(request, signal);
    const ending = new AbortController();
    let timer: Timer | undefined;
    const limit = () => {
      this.#deadlineAt ??= clock.now() + BACKUP_CLEANUP_TIMEOUT_MS;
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
      signal.throwIfAborted();
      const credentials = await unlessAborted(this.#credentials(), signal);
      try {
        return await this.#attempt({ ...request, credentials }, signal);
      } catch (error) {
        if (!(error instanceof S3Failure)) throw error;
        if (error.isInDoubt) request.onDoubt?.();
        signal.throwIfAborted();
        const pauseMs = PAUSES_MS[attempt];
        if (pauseMs === undefined) throw error;
        if (error.isTransient) await this.#pause(pauseMs, signal);
        else if (!error.isAboutCredentials || !await this.#renewCredentials(credentials, signal)) {
          throw error;
        }
      }
    }
  }

  async #pause(delayMs: number, signal: AbortSignal): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#options.clock.after(delayMs, resolve);
    await unlessAborted(promise, signal).finally(() => timer.cancel());
  }

  /** Reads the credentials again, since they may expire during an upload. True if they changed. */
  async #renewCredentials(before: Credentials, signal: AbortSignal): Promise<boolean> {
    this.#credentials = (await unlessAborted(this.#options.access(true), signal)).credentials;
    const now = await unlessAborted(this.#credentials(true), signal);
    return now.accessKeyId !== before.accessKeyId ||
      now.secretAccessKey.reveal() !== before.secretAccessKey.reveal() ||
      now.sessionToken?.reveal() !== before.sessionToken?.reveal();
  }

  async #attempt(request: Attempt, signal: AbortSignal): Promise<S3Response> {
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
    { method, key, query = {}, headers = {}, body, credentials }: Attempt,
  ): Promise<{ readonly url: string; readonly init: RequestInit }> {
    const { clock, hash, signingKeys } = this.#options;
    if (signingKeys.size > 1) signingKeys.clear();
    const { accessKeyId, secretAccessKey, sessionToken } = credentials;
    const url = new URL(`${this.#base}/${key.split("/").map(encoded).join("/")}`);
    url.search = Object.entries(query).map((pair) => pair.map(encoded).join("=")).join("&");
    // Over TLS the body is not signed, because hashing it for that would only keep the node busy.
    const isUnsigned = url.protocol === "https:" && body !== undefined;
    // Buckets with Object Lock demand a checksum, and MD5 is the one that all stores know.
    const md5 = method === "PUT" ? hash.md5?.(body ?? EMPTY) : undefined;
    const signed = await new AwsV4Signer({
      method,
      url: url.href,
      headers: {
        ...headers,
        ...md5 && { "Content-MD5": md5.toBase64() },
        "X-Amz-Content-Sha256": isUnsigned
          ? "UNSIGNED-PAYLOAD"
          : hash.sha256(body ?? EMPTY).toHex(),
      },
      accessKeyId,
      secretAccessKey: secretAccessKey.reveal(),
      ...sessionToken && { sessionToken: sessionToken.reveal() },
      cache: signingKeys,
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

  #judged(request: Attempt, { status, headers }: Response, body: Uint8Array): S3Response {
    // S3 may send the status 200 early and then an error, so the body is checked too.
    const mayBeError = status !== PARTIAL && body.length <= ERROR_BYTES_MAX;
    const error = mayBeError ? parseDocument(body, { name: "Error", field: "Code" }) : null;
    if (status < 300 && error === null) return { headers, body, code: "" };
    const code = childElementText(error, "Code").trim();
    if (request.expected?.includes(code)) return { headers, body, code };
    const answer = {
      status,
      code,
      message: childElementText(error, "Message"),
      region: headers.get("x-amz-bucket-region") ?? childElementText(error, "Region"),
    };
    throw responseFailure(answer, {
      host: this.host,
      bucket: this.#options.bucket,
      region: this.#access.region,
      credentials: request.credentials.source,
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
