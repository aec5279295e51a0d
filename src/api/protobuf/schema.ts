/** Describes proto3 messages as tables of fields, from which their TypeScript types are derived. */

import { DecodeError } from "../../base/mod.ts";

type Scalars = {
  /** Any integer type without zigzag encoding. Exact between ±2^53. */
  int: number;
  /** An unsigned 32-bit integer, which JSON has as a number instead of a string. */
  uint32: number;
  /** A signed 64-bit integer that must be exact. */
  bigint: bigint;
  bool: boolean;
  bytes: Uint8Array;
  string: string;
};

/** The names of an enumeration, for the values from 0 on. Decoded values may be beyond the list. */
type Enumeration = readonly string[];
/** The type of a field through which a message contains itself. Its values are typed `unknown`. */
type Recursion = () => Schema;

/**
 * A field: its number, its type, and optionally a maximum count, which makes it a repeated field.
 * Of the `oneof` fields of a message, at most one is present, and it is sent even if it is 0 or
 * empty.
 */
type Field = readonly [
  number: number,
  type: keyof Scalars | Enumeration | Schema | Recursion,
  countMax?: number | "oneof",
];
export type Schema = { readonly [name: string]: Field };

/** A decoded message. Absent fields have their default values. */
export type Decoded<S> = S extends keyof Scalars ? Scalars[S]
  : S extends Enumeration ? number
  : S extends Recursion ? unknown
  : {
    [Name in keyof S]: S[Name] extends readonly [number, infer T, number] ? Decoded<T>[]
      : S[Name] extends readonly [number, infer T, "oneof"] ? Decoded<T> | undefined
      : S[Name] extends readonly [number, infer T] ? Decoded<T>
      : never;
  };

/** A message to encode, which may leave fields out. */
export type Encodable<S> = S extends keyof Scalars ? Scalars[S]
  : S extends Enumeration ? number
  : S extends Recursion ? unknown
  : {
    [Name in keyof S]?: S[Name] extends readonly [number, infer T, number]
      ? readonly Encodable<T>[] | StreamedList<Encodable<T>>
      : S[Name] extends readonly [number, infer T, "oneof"?] ? Encodable<T> | undefined
      : never;
  };

/**
 * A repeated field whose values are produced in batches. Every call must yield the same values; one
 * that only measures them, values of the same encoded length.
 */
export type StreamedList<T = unknown> = {
  (use?: { readonly onlyMeasures: boolean }): AsyncIterable<readonly T[]>;
  /** The memory that the list keeps in use at present. */
  readonly heldBytes?: () => number;
};

export type FieldValues = Record<string, unknown>;

/** A field in the form that the codecs use. */
export type FieldInfo = {
  readonly name: string;
  readonly number: number;
  readonly type: keyof Scalars | "message";
  readonly isVarint: boolean;
  /** The names of the values, if the field is an enumeration. Its type is `int` then. */
  readonly names: Enumeration | undefined;
  /** Returns the table of the inner message, if the field is one. */
  readonly table: () => FieldTable;
  readonly isRecursive: boolean;
  /** The maximum count of a repeated field, or 0 if the field is not repeated. */
  readonly countMax: number;
  readonly isOneof: boolean;
};

export type FieldTable = {
  readonly fields: readonly FieldInfo[];
  readonly byNumber: readonly (FieldInfo | undefined)[];
  /**
   * The default of each field. `defaultFieldValues` adds new lists and inner messages to a copy.
   */
  readonly defaults: FieldValues;
  /** The fields that are lists or inner messages. */
  readonly containers: readonly FieldInfo[];
};

/**
 * The most recursively nested messages in one message, in total. It bounds stack depth and work.
 */
export const RECURSIONS_MAX = 128;
/** The most elements that the lists with a limit have together in one message. It bounds work. */
export const ELEMENTS_MAX = 50_000;

const DEFAULTS: Scalars = {
  int: 0,
  uint32: 0,
  bigint: 0n,
  bool: false,
  bytes: new Uint8Array(),
  string: "",
};
const tables = new WeakMap<Schema, FieldTable>();

export function compileFieldTable(schema: Schema): FieldTable {
  const known = tables.get(schema);
  if (known !== undefined) return known;
  const fields = Object.entries(schema).map(([name, field]) => fieldInfoOf(name, field));
  const byNumber: FieldInfo[] = [];
  for (const field of fields) byNumber[field.number] = field;
  const defaults = Object.fromEntries(
    fields.map((
      { name, type, isOneof },
    ) => [name, isOneof || type === "message" ? undefined : DEFAULTS[type]]),
  );
  const containers = fields.filter(({ type, countMax, isOneof }) =>
    countMax > 0 || (type === "message" && !isOneof)
  );
  const table = { fields, byNumber, defaults, containers };
  tables.set(schema, table);
  return table;
}

function fieldInfoOf(name: string, [number, type, countMax]: Field): FieldInfo {
  const names = Array.isArray(type) ? type as Enumeration : undefined;
  let table: FieldTable | undefined;
  return {
    name,
    number,
    type: typeof type === "string" ? type : names ? "int" : "message",
    isVarint: names !== undefined || type === "int" || type === "uint32" || type === "bool" ||
      type === "bigint",
    names,
    table: () => table ??= compileFieldTable(typeof type === "function" ? type() : type as Schema),
    isRecursive: typeof type === "function",
    countMax: typeof countMax === "number" ? countMax : 0,
    isOneof: countMax === "oneof",
  };
}

export function defaultFieldValues({ defaults, containers }: FieldTable): FieldValues {
  const values = { ...defaults };
  for (const { name, table, countMax } of containers) {
    values[name] = countMax > 0 ? [] : defaultFieldValues(table());
  }
  return values;
}

/** Whether a single field is encoded. proto3 omits 0 and empty values, except in a `oneof`. */
export function shouldEncodeField({ isOneof }: FieldInfo, value: unknown): boolean {
  return isOneof ? value !== undefined : !!value && (value as Uint8Array).length !== 0;
}

/** What a decoder reports when a message has more of something than is allowed. */
export class TooManyError extends DecodeError {
  constructor(countMax: number, what: string) {
    super(`it has more than ${countMax} ${what}`);
  }
}
