/**
 * The types of settings, with their documentation. They also accept numbers and booleans as text,
 * because variables, flags and the files of older versions contain only text.
 */

import {
  bytesText,
  isNodeName,
  limits,
  NODE_NAME_RULE,
  normalizeHost,
  ok,
  parseAddress,
  parseDuration,
  parseHost,
  parseSize,
  pathProblem,
} from "../../base/mod.ts";
import { parsePublicKey, type PublicKey } from "../../model/keys/mod.ts";
import {
  expectedValueError,
  list,
  valueError,
  type ValueType,
  withDefault,
} from "./value_types.ts";

export type SettingMeta = {
  readonly unit: string;
  /** The default as written in a file, or a description if it depends on other settings. */
  readonly defaultValue: string;
  /** The allowed values, as text after "must be". */
  readonly allowed: string;
};

/** A type and its documentation. */
export type SettingType<T> = ValueType<T> & SettingMeta;

const HOST_NAMES_MAX = 100;
const PATHS_MAX = 100;

type Range = { readonly min: number; readonly max: number };

/** A type for integers in a range. `what` names them in errors, as in "a port number". */
export function wholeNumberType(what: string, { min, max }: Range): ValueType<number> {
  return {
    read: (given) => {
      const value = typeof given === "string" && /^\d{1,15}$/.test(given) ? Number(given) : given;
      return Number.isInteger(value) && isWithin(value, { min, max })
        ? ok(value)
        : expectedValueError(`${what} from ${min} to ${max}`, value);
    },
  };
}

/** A type for whole milliseconds, which may also be written with a unit. */
export function millisecondsType(range: Range): ValueType<number> {
  const { read } = wholeNumberType("a whole number of milliseconds", range);
  return {
    read: (given) => read(typeof given === "string" ? parseDuration(given) ?? given : given),
  };
}

/** A type for bytes, which may also be written with a unit. An error shows the value as written. */
function bytesType(range: Range): ValueType<number> {
  const { read } = wholeNumberType("a whole number of bytes", range);
  return {
    read: (given) => {
      const bytes = typeof given === "string" ? parseSize(given) : null;
      if (bytes === null || /^\d+$/.test(String(given))) return read(given);
      return isWithin(bytes, range) ? ok(bytes) : expectedValueError(
        `a size from ${bytesText(range.min)} to ${bytesText(range.max)}`,
        given,
      );
    },
  };
}

/** A whole number with a default. */
export function integerSetting(
  unit: string,
  { defaultValue, min, max }: Range & { readonly defaultValue: number },
): SettingType<number> {
  const type = unit === "milliseconds"
    ? millisecondsType({ min, max })
    : unit === "bytes"
    ? bytesType({ min, max })
    : wholeNumberType(`a whole number of ${unit}`, { min, max });
  return setting(type, defaultValue, { unit, allowed: `${min} to ${max}` });
}

/** A size without a default. `absent` describes what happens without it. */
export function optionalByteSizeSetting(
  absent: string,
  range: Range,
): SettingType<number | undefined> {
  const about = { unit: "bytes", allowed: `${range.min} to ${range.max}` };
  return optionalSetting(bytesType(range), absent, about);
}

/** A type for seconds, which may have a fraction or a unit. It converts them to whole milliseconds. */
export function secondsType({ min, max }: Range): ValueType<number> {
  return {
    read: (given) => {
      const isNumber = typeof given === "string" && /^\d{1,9}(\.\d{1,9})?$/.test(given);
      const ms = typeof given === "string" ? parseDuration(given) : null;
      const value = isNumber ? Number(given) : ms === null ? given : ms / 1000;
      return isWithin(value, { min, max })
        ? ok(Math.round(value * 1000))
        : expectedValueError(`a number of seconds from ${min} to ${max}`, value);
    },
  };
}

function isWithin(value: unknown, { min, max }: Range): value is number {
  return typeof value === "number" && value >= min && value <= max;
}

/** A type for text. `parse` returns null if the text is not one of the `allowed` values. */
export function textType<T>(allowed: string, parse: (text: string) => T | null): ValueType<T> {
  return {
    read: (given) => {
      const parsed = typeof given === "string" ? parse(given) : null;
      return parsed === null ? expectedValueError(allowed, given) : ok(parsed);
    },
  };
}

export function choiceSetting<const T extends string>(
  choices: readonly T[],
  defaultValue: NoInfer<T>,
): SettingType<T> {
  const allowed = choices.map((choice) => `"${choice}"`).join(", ");
  const type = textType(
    `one of ${allowed}`,
    (text) => choices.find((one) => one === text.toLowerCase()) ?? null,
  );
  // In a file, a choice such as 1.3 is a number unless it has quotes.
  const read: typeof type.read = (given) =>
    type.read(choices.find((one) => Number(one) === given) ?? given);
  return setting({ read }, defaultValue, { unit: "choice", allowed });
}

export function booleanSetting(defaultValue: boolean): SettingType<boolean> {
  const allowed = "true or false";
  const type: ValueType<boolean> = {
    read: (given) => {
      const value = typeof given === "string" ? given.toLowerCase() : given;
      if (value === true || value === "true") return ok(true);
      return value === false || value === "false" ? ok(false) : expectedValueError(allowed, given);
    },
  };
  return setting(type, defaultValue, { unit: "choice", allowed });
}

/** A name without a default. `absent` describes what happens without it. */
export function optionalNameSetting(absent: string): SettingType<string | undefined> {
  return optionalSetting(nameType, absent, { unit: "name", allowed: NODE_NAME_RULE });
}

/** A name for use in logs, tables and directories: visible ASCII without spaces. */
export const nameType: ValueType<string> = textType(
  NODE_NAME_RULE,
  (text) => isNodeName(text) ? text : null,
);

export function nameSetting(defaultValue: string): SettingType<string> {
  return setting(nameType, defaultValue, { unit: "text", allowed: NODE_NAME_RULE });
}

const HOST = "a host name or an IP address without a port";

export const hostType: ValueType<string> = textType(HOST, parseHost);

export function hostSetting(absent: string): SettingType<string | undefined> {
  return optionalSetting(hostType, absent, { unit: "address", allowed: HOST });
}

function path(allowed: string): ValueType<string> {
  return {
    read: (given) => {
      if (typeof given !== "string") return expectedValueError(allowed, given);
      const found = pathProblem(given);
      return found === null ? ok(given) : valueError(found);
    },
  };
}

/** The name of a file or directory. `absent` describes what happens without it. */
export function pathSetting(absent: string): SettingType<string | undefined> {
  const allowed = "1 to 1024 characters, none of them invisible";
  return optionalSetting(path(`a path of ${allowed}`), absent, { unit: "path", allowed });
}

/** One file or several, as a list or separated by commas. */
export function pathsSetting(): SettingType<string[]> {
  const allowed = "paths of 1 to 1024 characters, none of them invisible";
  return listSetting(path(allowed), { allowed, max: PATHS_MAX });
}

/** Host names, as a list or separated by commas. */
export function hostNamesSetting(): SettingType<string[]> {
  const allowed = "host names without ports";
  const name = textType(allowed, (text) => {
    const host = parseHost(text.trim());
    return host === null ? null : normalizeHost(host);
  });
  return listSetting(name, { allowed, max: HOST_NAMES_MAX });
}

/** Names under which members may be found, as a list or separated by commas. */
export function seedsSetting(): SettingType<string[]> {
  const allowed = "hosts with or without a port, or names of SRV records";
  const seed = textType(allowed, (text) => parseAddress(text) === null ? null : text.trim());
  return listSetting(seed, { allowed, max: HOST_NAMES_MAX });
}

export function listSetting<T>(
  element: ValueType<T>,
  { allowed, max }: { readonly allowed: string; readonly max: number },
): SettingType<T[]> {
  const all = list(element, { allowed, max });
  const type: ValueType<T[]> = {
    read: (given) => {
      if (typeof given !== "string") return all.read(given);
      const plain = all.read(splitAtCommas(given));
      // People also write a flag or a variable as the list stands in a file, with brackets.
      const inner = /^\[(.*)\]$/.exec(given.trim())?.[1];
      if (plain.ok || inner === undefined) return plain;
      return all.read(splitAtCommas(inner).map((part) => part.replace(/^(["'])(.*)\1$/, "$2")));
    },
  };
  return { ...withDefault(type, []), unit: "list", defaultValue: "[]", allowed };
}

function splitAtCommas(text: string): string[] {
  return text.split(",").map((part) => part.trim()).filter((part) => part !== "");
}

/** The type of a node's `public_key`: one key, or several while one replaces another. */
export function publicKeysType(): ValueType<PublicKey[] | undefined> {
  const allowed = 'a public key as "keva keygen" prints it, or a list of them';
  const key: ValueType<PublicKey> = {
    read: (given) => {
      if (typeof given !== "string") return expectedValueError(allowed, given);
      const parsed = parsePublicKey(given);
      return parsed.ok ? parsed : valueError(`is not a valid public key: ${parsed.error}`);
    },
  };
  const keys = list(key, { allowed, min: 1, max: Infinity });
  const type: ValueType<PublicKey[]> = {
    read: (given) => keys.read(typeof given === "string" ? [given] : given),
  };
  return withDefault(type, undefined);
}

/** The `[[node]]` tables. At least one is required. */
export function nodeTablesType<T>(node: ValueType<T>): ValueType<T[]> {
  return list(node, { allowed: "one or more [[node]] tables", min: 1, max: limits.nodesMax });
}

type About = Pick<SettingMeta, "unit" | "allowed">;

export function setting<T>(type: ValueType<T>, defaultValue: T, about: About): SettingType<T> {
  return {
    ...withDefault(type, defaultValue),
    ...about,
    defaultValue: JSON.stringify(defaultValue),
  };
}

/** A setting without a default. `absent` describes what happens without it. */
export function optionalSetting<T>(
  type: ValueType<T>,
  absent: string,
  about: About,
): SettingType<T | undefined> {
  return { ...withDefault(type, undefined), ...about, defaultValue: absent };
}
