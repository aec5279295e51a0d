/**
 * Types for the values of a configuration. A type checks a value and converts it to the form that
 * Keva works with.
 *
 * There is no schema library here because most commands read the configuration only to find the
 * nodes, and loading one would take longer than the rest of such a command.
 */

import { TomlDate } from "smol-toml";
import { err, ok, printableText, type Result } from "../../base/mod.ts";

export type ValueError = {
  /** The keys and list positions that lead to the wrong value. */
  readonly path: readonly PropertyKey[];
  /** The text after the setting's name in the error. Null if the setting is unknown. */
  readonly message: string | null;
};

export type ValueType<T> = {
  /** `given` is undefined if the value is missing. */
  read(given: unknown): Result<T, readonly ValueError[]>;
};

/** The values that a type returns. */
export type ValueOf<T> = T extends ValueType<infer V> ? V : never;

export type Table<F> = ValueType<{ readonly [K in keyof F]: ValueOf<F[K]> }> & {
  readonly fields: F;
};

/** A table with these keys and no others. A missing table counts as an empty one. */
export function table<F extends Readonly<Record<string, ValueType<unknown>>>>(fields: F): Table<F> {
  return {
    fields,
    read: (given = {}) => {
      if (!isTable(given)) return valueError("must be a table");
      const faults: ValueError[] = [];
      const values: Record<string, unknown> = {};
      for (const [key, type] of Object.entries(fields)) {
        values[key] = partOf(type.read(given[key]), key, faults);
      }
      for (const key of Object.keys(given)) {
        if (!Object.hasOwn(fields, key)) faults.push({ path: [key], message: null });
      }
      return faults.length === 0 ? ok(values as ValueOf<Table<F>>) : err(faults);
    },
  };
}

type ListLimits = { readonly allowed: string; readonly min?: number; readonly max: number };

/** A type for lists. It checks the length first, so that an overlong list costs nothing. */
export function list<T>(
  element: ValueType<T>,
  { allowed, min = 0, max }: ListLimits,
): ValueType<T[]> {
  return {
    read: (given) => {
      if (!Array.isArray(given) || given.length < min) return expectedValueError(allowed, given);
      if (given.length > max) return valueError(`has more than ${max} entries`);
      const faults: ValueError[] = [];
      const values = given.map((one, at) => partOf(element.read(one), at, faults));
      return faults.length === 0 ? ok(values as T[]) : err(faults);
    },
  };
}

/** Returns `defaultValue` if the value is missing. */
export function withDefault<T, D>(type: ValueType<T>, defaultValue: D): ValueType<T | D> {
  return { read: (given) => given === undefined ? ok(defaultValue) : type.read(given) };
}

/** An error with the allowed values and the given one. */
export function expectedValueError(
  allowed: string,
  given: unknown,
): Result<never, readonly ValueError[]> {
  return valueError(
    given === undefined
      ? `is missing; it must be ${allowed}`
      : `must be ${allowed}, not ${shown(given)}`,
  );
}

export function valueError(message: string): Result<never, readonly ValueError[]> {
  return err([{ path: [], message }]);
}

function partOf<T>(
  read: Result<T, readonly ValueError[]>,
  key: PropertyKey,
  faults: ValueError[],
): T | undefined {
  if (read.ok) return read.value;
  for (const { path, message } of read.error) faults.push({ path: [key, ...path], message });
  return undefined;
}

export function isTable(given: unknown): given is Readonly<Record<string, unknown>> {
  return typeof given === "object" && given !== null && !Array.isArray(given) &&
    !(given instanceof TomlDate);
}

function shown(given: unknown): string {
  if (Array.isArray(given)) return "a list";
  if (given instanceof TomlDate) return "a date";
  if (typeof given === "object") return "a table";
  return typeof given === "string" ? `"${printableText(given.slice(0, 64))}"` : String(given);
}
