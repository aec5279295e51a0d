/**
 * The names of callers. That of a certificate can be almost any text, so it has one spelling, which
 * rules, logs and errors all use: whatever separates fields or cannot be seen is escaped as in a URL,
 * as in `Doe%2C Jane`.
 *
 * Invariant: different common names have different spellings. So they are not normalised, which would
 * turn the Kelvin sign into the K of another caller.
 */

import { err, limits, ok, type Result, utf8 } from "../base/mod.ts";

/** Names of tokens and roles. They need no escape in logs and on command lines. */
const PLAIN = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/;
/** Roles and the operator, also with the mistakes that people make when they mean a role. */
const RESERVED = /^((role|keva) *:|operator of )/i;
const CONTROL = /[\p{Cc}\p{Cs}\u2028\u2029]/u;
const INVISIBLE = /(?! )[\p{Cf}\p{Z}]/u;
/** A single `*` would look like a rule for everybody. */
const ESCAPED = /[%,;"]|(?! )[\p{C}\p{Z}]|^ | $|^\*$/gu;
const NOT_ASCII = /[^ -~]+/g;

/** Whether `text` can be the name of a token or a role. Nodes of all levels know such names. */
export function isPlainName(text: string): boolean {
  return PLAIN.test(text);
}

/** Whether `text` is the spelling of some caller's name. */
export function isCallerName(text: string): boolean {
  if (isPlainName(text)) return true;
  const parsed = parseCallerName(text);
  return parsed.ok && parsed.value === text;
}

/** The spelling of a common name, or a clause that says why it cannot be a caller's. */
export function callerName(commonName: string): Result<string, string> {
  if (commonName === "") return err("it is empty");
  if (CONTROL.test(commonName)) return err("it has a line break or another control character");
  if (RESERVED.test(commonName)) {
    return err('names that begin with "role:", "keva:" or "operator of" are reserved');
  }
  if (utf8(commonName).length > limits.commonNameBytesMax) {
    return err(`it has more than ${limits.commonNameBytesMax} bytes`);
  }
  return ok(spelling(commonName));
}

/** Like {@link callerName}, for a name that somebody has written, with or without escapes. */
export function parseCallerName(text: string): Result<string, string> {
  if (text === "*") return err("no rule applies to everybody, so name each caller or a role");
  if (!text.isWellFormed()) return err("it is not valid Unicode");
  if (INVISIBLE.test(text)) {
    return err(`it has an invisible character; remove it, or write ${spelling(text)}`);
  }
  if (text !== text.normalize()) {
    return err(
      `it is not in Unicode's normal form C; write ${spelling(text.normalize())}, or ` +
        `${spelling(text)} for exactly these characters`,
    );
  }
  try {
    return callerName(decodeURIComponent(text));
  } catch (error) {
    if (error instanceof URIError) return err("% begins an escape of UTF-8, so write %25 for it");
    throw error;
  }
}

function spelling(name: string): string {
  const text = name.replace(ESCAPED, escaped);
  // Otherwise it would look like the name in normal form.
  return text === text.normalize() ? text : text.replace(NOT_ASCII, escaped);
}

function escaped(text: string): string {
  return utf8(text).toHex().toUpperCase().replace(/../g, "%$&");
}
