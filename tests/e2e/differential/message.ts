/** Requests before they are written for one of the two stores, and the forms in which they are sent. */

import { Buffer } from "node:buffer";

export type Side = "etcd" | "keva";
export type Both<T> = Readonly<Record<Side, T>>;

/** A revision, which has another number in each store. */
export class Revision {
  readonly numbers: Both<bigint>;

  constructor(numbers: Both<bigint>) {
    this.numbers = numbers;
  }
}

/** A value of an enumeration. */
export class Choice {
  readonly number: number;
  readonly name: string;

  constructor(number: number, name: string) {
    [this.number, this.name] = [number, name];
  }
}

type Value = boolean | string | bigint | Buffer | Revision | Choice | Request | readonly Value[];
export type Request = { readonly [field: string]: Value | undefined };

/** A response, with 64-bit numbers as text and bytes in base64. */
// deno-lint-ignore no-explicit-any
export type Message = Record<string, any>;

/** The freedoms that clients of the gateway have. */
export type JsonStyle = {
  readonly camelCase: boolean;
  readonly bareNumbers: boolean;
  readonly enumNames: boolean;
  readonly urlAlphabet: boolean;
  /** An unknown field, and null for the absent ones. */
  readonly extras: boolean;
};

export function forGrpc(value: Value | undefined, side: Side): unknown {
  if (value instanceof Revision) return String(value.numbers[side]);
  if (value instanceof Choice) return value.number;
  if (typeof value === "bigint") return String(value);
  if (typeof value !== "object" || Buffer.isBuffer(value)) return value;
  if (Array.isArray(value)) return value.map((one) => forGrpc(one, side));
  const fields = Object.entries(value).filter(([, one]) => one !== undefined);
  return Object.fromEntries(fields.map(([name, one]) => [name, forGrpc(one, side)]));
}

export function forJson(value: Value | undefined, side: Side, style: JsonStyle): string {
  if (value instanceof Revision) return forJson(value.numbers[side], side, style);
  if (value instanceof Choice) return style.enumNames ? `"${value.name}"` : `${value.number}`;
  if (typeof value === "bigint") return style.bareNumbers ? `${value}` : `"${value}"`;
  if (typeof value !== "object") return JSON.stringify(value ?? null);
  if (Buffer.isBuffer(value)) {
    return `"${value.toString(style.urlAlphabet ? "base64url" : "base64")}"`;
  }
  if (Array.isArray(value)) return `[${value.map((one) => forJson(one, side, style))}]`;
  const fields = Object.entries(value)
    .filter(([, one]) => one !== undefined || style.extras)
    .map(([name, one]) => {
      const spelled = style.camelCase ? name.replace(/_(.)/g, (_, c) => c.toUpperCase()) : name;
      return `"${spelled}":${forJson(one, side, style)}`;
    });
  return `{${style.extras ? [...fields, '"unknown":[{}]'] : fields}}`;
}
