/**
 * An S3-compatible store in memory. It checks signatures with its own code, as Amazon documents them,
 * demands checksums like a bucket with Object Lock, and splits lists into short pages.
 */

import { createHash, createHmac } from "node:crypto";
import { concat } from "../../src/base/mod.ts";

export type Credentials = { readonly id: string; readonly secret: string };

type Upload = { readonly key: string; readonly parts: Map<number, Uint8Array> };

/** Keva reads none of this, but it gives a list its real size. */
const DETAILS =
  `<LastModified>2026-01-01T00:00:00.000Z</LastModified><ETag>"${"0".repeat(32)}"</ETag>` +
  "<Size>1000</Size><StorageClass>STANDARD</StorageClass>";
const PART_BYTES_MIN = 5 * 1024 * 1024;

export class ObjectStore {
  readonly buckets = new Map<string, Map<string, Uint8Array>>();
  readonly uploads = new Map<string, Upload>();
  credentials: Credentials = { id: "KEY-ID", secret: "the/secret+key" };
  /** May answer instead of the store. */
  fault: (request: Request) => Response | Promise<Response | undefined> | undefined = () =>
    undefined;
  /** Method and path of each request. */
  readonly requests: string[] = [];
  /** The names in one page of a list. Amazon sends 1,000. */
  pageSize = 2;
  #uploadCount = 0;

  constructor(...buckets: string[]) {
    for (const bucket of buckets) this.buckets.set(bucket, new Map());
  }

  /** What a program needs to know in order to use it at `endpoint`. */
  variables(endpoint: string): Record<string, string> {
    return {
      AWS_ENDPOINT_URL: endpoint,
      // Even a faulty program must not ask the real metadata service.
      AWS_EC2_METADATA_SERVICE_ENDPOINT: endpoint,
      AWS_ACCESS_KEY_ID: this.credentials.id,
      AWS_SECRET_ACCESS_KEY: this.credentials.secret,
    };
  }

  // An arrow function, because it is passed on without its object.
  readonly fetch = async (url: string, init: RequestInit): Promise<Response> => {
    if (init.signal?.aborted) throw init.signal.reason;
    return await this.handle(new Request(url, init));
  };

  async handle(request: Request): Promise<Response> {
    this.requests.push(`${request.method} ${new URL(request.url).pathname}`);
    return await this.fault(request) ?? await this.serve(request);
  }

  /** Without `fault`. */
  async serve(request: Request): Promise<Response> {
    const url = new URL(request.url);
    const body = new Uint8Array(await request.arrayBuffer());
    const refused = this.#refusal(request, url, body);
    if (refused !== null) return failure(403, refused);
    if (request.method === "PUT") {
      const given = request.headers.get("content-md5");
      if (given === null) return failure(400, "InvalidRequest");
      const md5 = createHash("md5").update(body).digest("base64");
      if (given !== md5) return failure(400, "BadDigest");
    }
    const [, bucket = "", ...path] = url.pathname.split("/").map(decodeURIComponent);
    const objects = this.buckets.get(bucket);
    if (objects === undefined) return failure(404, "NoSuchBucket");
    const key = path.join("/");
    if (key === "") return this.#list(objects, url.searchParams);
    const uploadId = url.searchParams.get("uploadId");
    if (request.method === "POST" && uploadId === null) return this.#begin(key);
    if (uploadId !== null) return this.#upload(request, { objects, uploadId, url, body });
    switch (request.method) {
      case "PUT":
        objects.set(key, body);
        return new Response(null, { headers: { ETag: tag(body) } });
      case "DELETE":
        objects.delete(key);
        return new Response(null, { status: 204 });
      default:
        return read(objects.get(key), request.headers.get("range"));
    }
  }

  #begin(key: string): Response {
    const id = `upload/${++this.#uploadCount}+=`;
    this.uploads.set(id, { key, parts: new Map() });
    return xml(
      `<InitiateMultipartUploadResult><UploadId>${id}</UploadId></InitiateMultipartUploadResult>`,
    );
  }

  #upload(
    { method }: Request,
    { objects, uploadId, url, body }: {
      readonly objects: Map<string, Uint8Array>;
      readonly uploadId: string;
      readonly url: URL;
      readonly body: Uint8Array;
    },
  ): Response {
    const upload = this.uploads.get(uploadId);
    if (upload === undefined) return failure(404, "NoSuchUpload");
    if (method === "PUT") {
      upload.parts.set(Number(url.searchParams.get("partNumber")), body);
      return new Response(null, { headers: { ETag: tag(body) } });
    }
    if (method === "POST") {
      const named = [
        ...new TextDecoder().decode(body).matchAll(
          /<Part><PartNumber>(\d+)<\/PartNumber><ETag>([^<]+)<\/ETag><\/Part>/g,
        ),
      ];
      const parts = named.map(([, number]) =>
        upload.parts.get(Number(number)) ?? new Uint8Array(0)
      );
      if (named.some(([, , etag], at) => etag !== tag(parts[at] as Uint8Array))) {
        return failure(400, "InvalidPart");
      }
      if (parts.slice(0, -1).some(({ length }) => length < PART_BYTES_MIN)) {
        return failure(400, "EntityTooSmall");
      }
      objects.set(upload.key, concat(parts));
    }
    this.uploads.delete(uploadId);
    return method === "POST"
      ? xml("<CompleteMultipartUploadResult><ETag>1</ETag></CompleteMultipartUploadResult>")
      : new Response(null);
  }

  #list(objects: ReadonlyMap<string, Uint8Array>, query: URLSearchParams): Response {
    const prefix = query.get("prefix") ?? "";
    const after = decodeURIComponent(query.get("continuation-token") ?? "") ||
      (query.get("start-after") ?? "");
    const keys = [...objects.keys()].filter((key) =>
      key > after && key.startsWith(prefix) && !key.includes("/", prefix.length)
    ).sort();
    const page = keys.slice(0, this.pageSize);
    const more = keys.length > this.pageSize
      ? `<NextContinuationToken>${strict(page.at(-1) ?? "")}</NextContinuationToken>`
      : "";
    const contents = page.map((key) => `<Contents><Key>${strict(key)}</Key>${DETAILS}</Contents>`)
      .join("");
    return xml(
      `<ListBucketResult><EncodingType>url</EncodingType>${more}${contents}</ListBucketResult>`,
    );
  }

  /** The code of the error if the signature is wrong. */
  #refusal({ method, headers }: Request, url: URL, body: Uint8Array): string | null {
    const given =
      /^AWS4-HMAC-SHA256 Credential=([^/]+)\/(.+?), SignedHeaders=(.+?), Signature=(\w+)$/
        .exec(headers.get("authorization") ?? "");
    const [, id, scope = "", signed = "", signature] = given ?? [];
    if (id !== this.credentials.id) return "InvalidAccessKeyId";
    const contentHash = headers.get("x-amz-content-sha256") ?? "";
    if (contentHash !== "UNSIGNED-PAYLOAD" && contentHash !== sha256(body)) return "BadDigest";
    const query = [...url.searchParams].map((pair) => pair.map(strict).join("=")).sort().join("&");
    const canonical = [
      method,
      url.pathname.split("/").map((part) => strict(decodeURIComponent(part))).join("/"),
      query,
      ...signed.split(";").map((name) =>
        `${name}:${name === "host" ? url.host : headers.get(name)}`
      ),
      "",
      signed,
      contentHash,
    ].join("\n");
    const time = headers.get("x-amz-date") ?? "";
    const text = ["AWS4-HMAC-SHA256", time, scope, sha256(canonical)].join("\n");
    let key: Uint8Array | string = `AWS4${this.credentials.secret}`;
    for (const part of scope.split("/")) key = hmac(key, part);
    return hmac(key, text).toString("hex") === signature ? null : "SignatureDoesNotMatch";
  }
}

function read(object: Uint8Array | undefined, range: string | null): Response {
  if (object === undefined) return failure(404, "NoSuchKey");
  const [, from = "", to = ""] = /^bytes=(\d*)-(\d+)$/.exec(range ?? "") ?? [];
  const isEnd = from === "";
  const start = isEnd ? Math.max(0, object.length - Number(to)) : Number(from);
  if (start >= object.length) return failure(416, "InvalidRange");
  const part = object.slice(start, isEnd ? object.length : Number(to) + 1);
  const headers = { "Content-Range": `bytes ${start}-${start + part.length - 1}/${object.length}` };
  return new Response(part, { status: 206, headers });
}

export function failure(status: number, code: string): Response {
  return xml(`<Error><Code>${code}</Code><Message>said ${code}</Message></Error>`, status);
}

function xml(text: string, status = 200): Response {
  return new Response(`<?xml version="1.0" encoding="UTF-8"?>\n${text}`, { status });
}

function tag(bytes: Uint8Array): string {
  return `"${createHash("md5").update(bytes).digest("hex")}"`;
}

function sha256(content: Uint8Array | string): string {
  return createHash("sha256").update(content).digest("hex");
}

function hmac(key: Uint8Array | string, text: string) {
  return createHmac("sha256", key).update(text).digest();
}

function strict(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`);
}
