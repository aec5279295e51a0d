/**
 * A tolerant parser for PEM (RFC 7468). It accepts text around the blocks, blocks without a line
 * break between them, indentation and any line endings. Other parsers silently skip parts of such
 * files, so certificates and keys are read here and passed on in the form of {@link pemText}.
 */

import { fromBase64 } from "./bytes.ts";
import { err, ok, type Result } from "./result.ts";

export type PemBlock = {
  /** The word after BEGIN, for example `CERTIFICATE`. */
  readonly label: string;
  readonly bytes: Uint8Array;
  /** The key has a passphrase in OpenSSL's older format (`Proc-Type: 4,ENCRYPTED`). */
  readonly encrypted: boolean;
};

const BEGIN = /-----BEGIN ([A-Z0-9][A-Z0-9 ]*)-----/g;
/** Matches header lines such as `DEK-Info: …` at the start of a block. */
const HEADERS = /^\s*(?:[A-Za-z][A-Za-z0-9-]*:.*\r?\n)+/;
/** Files made from an environment variable may contain the two characters `\n` for a line break. */
const LINE_BREAKS = /\\[rn]|\s/g;
const CHARACTERS_PER_LINE = 64;

/** All blocks in `text`; an empty list when there are none. */
export function parsePem(text: string): Result<PemBlock[], string> {
  const blocks: PemBlock[] = [];
  const starts = [...text.matchAll(BEGIN)];
  for (const [at, { 0: line, 1: label = "", index }] of starts.entries()) {
    const rest = text.slice(index + line.length, starts[at + 1]?.index);
    const end = rest.indexOf(`-----END ${label}-----`);
    if (end === -1) {
      return err(`${placeOf(label, text, index)} has no END line: the file is cut short`);
    }
    const headers = HEADERS.exec(rest.slice(0, end))?.[0] ?? "";
    const bytes = fromBase64(rest.slice(headers.length, end).replace(LINE_BREAKS, ""));
    if (bytes === undefined) {
      return err(`${placeOf(label, text, index)} is damaged: it is not base64`);
    }
    blocks.push({ label, bytes, encrypted: headers.includes("ENCRYPTED") });
  }
  return ok(blocks);
}

/** The block in the strict form that every parser accepts. */
export function pemText({ label, bytes }: PemBlock): string {
  const lines = bytes.toBase64().match(new RegExp(`.{1,${CHARACTERS_PER_LINE}}`, "g")) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}

function placeOf(label: string, text: string, index: number): string {
  return `the ${label} that begins on line ${text.slice(0, index).split("\n").length}`;
}
