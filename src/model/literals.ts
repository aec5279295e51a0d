/** What a value without quotes means in JSON, YAML and TOML, for exports and live objects alike. */

export type Syntax = "json" | "yaml" | "toml";

export type Literal = {
  /** `unclear` is a spelling such as `no` or `010`, which stays text because any guess may be wrong. */
  readonly kind: "null" | "boolean" | "number" | "notFinite" | "time" | "unclear";
  /** Its spelling in JSON. Without one, programs get its text. */
  readonly json?: string;
};

const PATTERNS = {
  yaml: {
    null: /^(|~|null|Null|NULL)$/,
    boolean: /^(true|True|TRUE|false|False|FALSE)$/,
    notFinite: /^([+-]?\.(inf|Inf|INF)|\.(nan|NaN|NAN))$/,
    time:
      /^\d{4}-\d\d?-\d\d?(([Tt]|[ \t]+)\d\d?:\d\d?:\d\d?(\.\d+)?([ \t]*(Z|[+-]([01]?\d|2[0-3])(:\d\d)?))?)?$/,
    number:
      /^[+-]?(0x_*[\da-fA-F][\da-fA-F_]*|0o[0-7]+|0b_*[01][01_]*|(\d[\d_]*(\.[\d_]*)?|\.\d[\d_]*)([eE][+-]?\d+)?)$/,
  },
  toml: {
    boolean: /^(true|false)$/,
    notFinite: /^[+-]?(inf|nan)$/,
    time:
      /^(\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?)?|\d\d:\d\d(:\d\d(\.\d+)?)?)$/i,
    number:
      /^(0x[\da-fA-F](_?[\da-fA-F])*|0o[0-7](_?[0-7])*|0b[01](_?[01])*|[+-]?(0|[1-9](_?\d)*)(\.\d(_?\d)*)?([eE][+-]?\d(_?\d)*)?)$/,
  },
  json: {
    null: /^null$/,
    boolean: /^(true|false)$/,
    number: /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/,
  },
};

/** Some parsers read these as booleans, octal numbers, numbers to the base 60, and dates. */
const UNCLEAR_IN_YAML = [
  /^([yYnN]|[Yy]es|YES|[Nn]o|NO|[Oo]n|ON|[Oo]ff|OFF)$/,
  /^[+-]?0(?!0*[0-7]$)[\d_]+$/,
  /^[+-]?\d[\d_]*(:[0-5]?\d)+(\.[\d_]*)?$/,
  /^\d{4}-(\d-\d\d?|\d\d-\d)$/,
];

const KINDS = ["null", "boolean", "notFinite", "time", "number"] as const;
const PLAIN_INTEGER = /^(0|[1-9]\d*)$/;
/** Converting a longer hexadecimal number would block a node. */
const LITERAL_LENGTH_MAX = 1_000;

/** Undefined if the text is no literal. */
export function literalOf(text: string, syntax: Syntax): Literal | undefined {
  if (syntax !== "json" && text.length > LITERAL_LENGTH_MAX) return undefined;
  // Long lists are mostly of such numbers, and a node parses them while it applies a write.
  if (PLAIN_INTEGER.test(text)) return { kind: "number", json: text };
  if (syntax === "yaml" && UNCLEAR_IN_YAML.some((pattern) => pattern.test(text))) {
    return { kind: "unclear" };
  }
  const patterns: Readonly<Record<string, RegExp>> = PATTERNS[syntax];
  const kind = KINDS.find((one) => patterns[one]?.test(text));
  if (kind === "null") return { kind, json: "null" };
  if (kind === "time" && !isRealTime(text)) {
    return syntax === "yaml" ? { kind: "unclear" } : undefined;
  }
  if (kind === "boolean") return { kind, json: text.toLowerCase() };
  return kind === "number" ? { kind, json: jsonNumber(text) } : kind && { kind };
}

/** Parsers refuse a whole file for a day such as April 31. */
function isRealTime(text: string): boolean {
  const [year = 1, month = 1, day = 1] = /^(\d{4})-(\d+)-(\d+)/.exec(text)?.slice(1).map(Number) ??
    [];
  const isLeapYear = year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0);
  const days = [31, isLeapYear ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][month - 1] ?? 0;
  return day >= 1 && day <= days && text.matchAll(/(\d+):(\d+)(?::(\d+))?/g)
    .every(([, hour, minute, second = 0]) =>
      Number(hour) < 24 && Number(minute) < 60 && Number(second) <= 60
    );
}

/** It works on the digits, so that none is lost, and a float stays one for languages that care. */
function jsonNumber(text: string): string {
  const [sign, digits] = [text.startsWith("-") ? "-" : "", text.replace(/^[+-]|_/g, "")];
  if (/^0[xob]/.test(digits)) return sign + BigInt(digits);
  return sign + digits.replace(/^0+(?=\d)/, "").replace(/^\./, "0.").replace(/\.(?!\d)/, ".0");
}

/** Whether this is an integer that would have other digits as a number of JavaScript. */
export function isRoundedInteger(json: string): boolean {
  return /^-?\d{16,}$/.test(json) && String(Number(json)) !== json;
}
