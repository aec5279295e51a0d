/**
 * Encodes the invitations for nodes and for users as one word that people can copy:
 *
 * ```
 * a prefix, the length of the rest as 4 hexadecimal digits, then in base64url:
 * check u32 (CRC-32 of the body), body
 * ```
 */

import {
  type ByteReader,
  ByteWriter,
  decode,
  err,
  fromBase64,
  type Hash,
  type Result,
  u32At,
} from "../base/mod.ts";

const KINDS = {
  node: { prefix: "keva1_", madeBy: "keva member invite", takenBy: "keva join" },
  user: { prefix: "kevalogin1_", madeBy: "keva token invite", takenBy: "keva login" },
} as const;

type Kind = keyof typeof KINDS;

const CHECK_BYTES = 4;

export function packInvitation(hash: Hash, kind: Kind, body: Uint8Array): string {
  const text = new ByteWriter().u32(hash.crc32(body)).raw(body).finish()
    .toBase64({ alphabet: "base64url", omitPadding: true });
  return `${KINDS[kind].prefix}${text.length.toString(16).padStart(4, "0")}${text}`;
}

/**
 * Finds the invitation in `text`. It ignores text around it, and the line breaks and quotation
 * marks that terminals and mail programs put into it.
 */
export function unpackInvitation<T>(
  hash: Hash,
  text: string,
  { kind, read }: { readonly kind: Kind; readonly read: (reader: ByteReader) => T },
): Result<T, string> {
  const { prefix, madeBy } = KINDS[kind];
  const joined = text.replace(/[\s\\>"'“”‘’]/g, "");
  const start = joined.indexOf(prefix);
  if (start === -1) {
    const other = kind === "node" ? "user" : "node";
    const wanted = `"${madeBy}" prints one that begins with ${prefix}`;
    return err(
      joined.includes(KINDS[other].prefix)
        ? `this invitation is for a ${other} and "${
          KINDS[other].takenBy
        }"; for a ${kind}, ${wanted}`
        : `this is no invitation; ${wanted}`,
    );
  }
  const [, digits = "ffff", rest = ""] =
    /^([0-9a-f]{4})([\w-]*)/.exec(joined.slice(start + prefix.length)) ?? [];
  const length = Number.parseInt(digits, 16);
  if (rest.length < length) {
    return err("the invitation is incomplete, perhaps cut at a line break; copy all of it");
  }
  const bytes = fromBase64(rest.slice(0, length).replaceAll("-", "+").replaceAll("_", "/"));
  const damaged = err("the invitation is damaged; copy it again, or make a new one");
  if (bytes === undefined || bytes.length < CHECK_BYTES) return damaged;
  const body = bytes.subarray(CHECK_BYTES);
  if (hash.crc32(body) !== u32At(bytes, 0)) return damaged;
  const invitation = decode(body, read);
  return invitation.ok ? invitation : damaged;
}
