/** Reads text that people have saved: UTF-8, or UTF-16 with a byte order mark. */

import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { type Disk, DiskError } from "./ports.ts";
import { err, ok, type Result } from "./result.ts";

/** It would pass as UTF-8. Other zero bytes are allowed, because a `.env` export may have them. */
const UNMARKED_UTF16 = /^.?\0|\0\n\0/s;

/** Decodes a text file, drops its byte order mark, and turns all line ends into `\n`. */
export function decodeTextFile(bytes: Uint8Array): Result<string, string> {
  const text = decodePart(decoderFor(bytes), bytes, { line: 1, isLast: true });
  return text.ok ? ok(text.value.replace(/\r\n?/g, "\n")) : text;
}

/** Reads and decodes a file. An error begins with the path, and says `ifMissing` if there is none. */
export function readSavedText(
  disk: Pick<Disk, "read">,
  path: string,
  { bytesMax, ifMissing }: { readonly bytesMax: number; readonly ifMissing: string },
): Result<string, string> {
  try {
    const text = decodeTextFile(disk.read(path, bytesMax));
    return text.ok ? text : err(`${path}: ${text.error}`);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    const reason = error.code === "missing" ? ifMissing : `it cannot be read: ${error.reason}`;
    return err(`${path}: ${reason}`);
  }
}

/** `beginning` must have the first three bytes of the text. */
export function decoderFor(beginning: Uint8Array): TextDecoder {
  return new TextDecoder(getBOMEncoding(beginning) ?? "utf-8", { fatal: true });
}

/** Decodes the next bytes of a text, which begin in `line`. */
export function decodePart(
  decoder: TextDecoder,
  bytes: Uint8Array,
  { line, isLast }: { readonly line: number; readonly isLast: boolean },
): Result<string, string> {
  const refuse = (before: string, reason: string) =>
    err(`line ${line + before.split("\n").length - 1} ${reason}; save it as UTF-8`);
  try {
    const text = decoder.decode(bytes, { stream: !isLast });
    const zero = text.search(UNMARKED_UTF16);
    if (zero === -1) return ok(text);
    return refuse(text.slice(0, zero), "has a zero byte, as in UTF-16 without a byte order mark");
  } catch {
    const text = new TextDecoder(decoder.encoding).decode(bytes, { stream: !isLast });
    // A later part may begin inside of a character, which is not the fault.
    const fault = text.search(line === 1 ? /\ufffd/ : /[^\ufffd]\ufffd/);
    return refuse(text.slice(0, fault + 1), `is not ${decoder.encoding.toUpperCase()} text`);
  }
}
