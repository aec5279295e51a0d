/**
 * The names of callers. The name in a certificate can be almost any text, so it gets one canonical
 * spelling for rules, logs and errors: separators and invisible characters are escaped as in a URL,
 * as in `Doe%2C Jane`.
 *
 * Invariant: different common names have different spellings. So they are not normalised, which
 * would turn the Kelvin sign into the K of another caller.
 */

import { err, limits, ok, type Result, utf8 } from "../../base/mod.ts";

/** Names of tokens and roles. They need no escape in logs and on command lines. */
const PLAIN = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/;
/** Matches the names reserved for roles and the operator, including likely typos of `role:`. */
const RESERVED = /^((role|keva) *:|operator of )/i;
const CONTROL = /[\p{Cc}\p{Cs}\u2028\u2029]/u;
const INVISIBLE = /(?! )[\p{Cf}\p{Z}]/u;
/** The characters to escape. A lone `*` is escaped because it would look like a wildcard. */
const ESCAPED = /[%,;"]|(?! )[\p{C}\p{Z}]|^ | $|^\*$/gu;
const NOT_ASCII = /[^ -~]+/g;

/** Whether `text` can be the name of a token or a role. Every version of Keva accepts these. */
export function isTokenOrRoleName(text: string): boolean {
  return PLAIN.test(text);
}

/** Whether `text` is a caller's name in its canonical spelling. */
export function isCallerName(text: string): boolean {
  if (isTokenOrRoleName(text)) return true;
  const parsed = parseCallerName(text);
  return parsed.ok && parsed.value === text;
}

/** The canonical spelling of a certificate's common name, or why it is not a valid name. */
export function callerNameFromCommonName(commonName: string): Result<string, string> {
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

/**
 * Like {@link callerNameFromCommonName}, for a name that somebody has written, with or without
 * escapes.
 */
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
    return callerNameFromCommonName(decodeURIComponent(text));
  } catch (error) {
    if (error instanceof URIError) return err("% begins an escape of UTF-8, so write %25 for it");
    throw error;
  }
}

function spelling(name: string): string {
  const text = name.replace(ESCAPED, escaped);
  // Unescaped, a name that is not in Unicode's normal form would look like the name that is.
  return text === text.normalize() ? text : text.replace(NOT_ASCII, escaped);
}

function escaped(text: string): string {
  return utf8(text).toHex().toUpperCase().replace(/../g, "%$&");
}
