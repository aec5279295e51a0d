/** Parses what says where and how backups are stored: places, URLs of S3 stores, and public keys. */

import { err, ok, pathProblem, pathWarning, printableText, type Result } from "../base/mod.ts";

export type BackupLocation =
  | { readonly kind: "path"; readonly path: string }
  /** `key` has no slash at its ends, and is empty for the whole bucket. */
  | { readonly kind: "s3"; readonly bucket: string; readonly key: string };

const SCHEME = /^([a-z][a-z0-9+.-]*):\/\/(.*)$/is;
/** Bucket names that Amazon S3 allows, and the further ones that compatible stores allow. */
const BUCKET = /^[a-z0-9][\w.-]{1,253}[a-z0-9]$/i;
const KEY_LENGTH_MAX = 800;

/** Parses a path or an `s3://` URL. An error text omits its subject, as in "must be a path". */
export function parseBackupLocation(text: string): Result<BackupLocation, string> {
  const [, scheme, rest = ""] = SCHEME.exec(text) ?? [];
  const shown = `"${printableText(text.replace(/\/\/.*@/s, "//…@").slice(0, 64))}"`;
  if (scheme === undefined) {
    const fault = pathProblem(text) ?? pathWarning(text);
    return fault === null ? ok({ kind: "path", path: text }) : err(fault);
  }
  if (scheme.toLowerCase() !== "s3") {
    return err(`must be a path or s3://BUCKET/PREFIX, not ${shown}`);
  }
  const [bucket = "", ...parts] = rest.split("/");
  if (!BUCKET.test(bucket)) {
    return err(`must name a bucket, as in s3://BUCKET/PREFIX, not ${shown}`);
  }
  const key = parts.join("/").replace(/^\/+|\/+$/g, "");
  const isPlain = key.length <= KEY_LENGTH_MAX && !/\p{C}/u.test(key) &&
    (key === "" || key.split("/").every((part) => !/^\.{0,2}$/.test(part)));
  return isPlain
    ? ok({ kind: "s3", bucket, key })
    : err(`has a prefix that is too long or has parts without a name: ${shown}`);
}

/** Where the name of the bucket is in a request: in the path, or in the host (`virtual`). */
export const S3_ADDRESSING_STYLES = ["auto", "path", "virtual"] as const;
export type S3AddressingStyle = typeof S3_ADDRESSING_STYLES[number];

export const S3_URL_REQUIREMENT_TEXT = "http:// or https:// with a host";

/** Returns the URL of an S3 store without a trailing slash, or null if `text` is not valid. */
export function parseS3EndpointUrl(text: string): string | null {
  const url = URL.parse(text);
  const isPlain = url !== null && /^https?:$/.test(url.protocol) && url.username === "" &&
    url.search === "" && url.hash === "";
  return isPlain ? text.trim().replace(/\/+$/, "") : null;
}

/** Why `text` does not look like a public key of age, or null. The text is not repeated. */
export function ageRecipientProblem(text: string): string | null {
  // The longer kinds are post-quantum keys and those of hardware tokens. The library checks them.
  if (/^age1([a-z0-9]{58}|(pq|tag|tagpq)1[a-z0-9]{58,4000})$/i.test(text)) return null;
  return /AGE-SECRET-KEY-/i.test(text)
    ? 'is a private key, which must stay secret; "age-keygen -y FILE" prints its public key'
    : 'must be a public key from "age-keygen": age1 and 58 more characters, or one that begins ' +
      "with age1pq1, age1tag1 or age1tagpq1";
}
