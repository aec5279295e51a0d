/**
 * Merges the settings of the file, the environment and flags into one tree of values, with the
 * origin of each.
 *
 * Two parsers read the file: `smol-toml` for the values and syntax errors, and `toml-eslint-parser`
 * for the line of each key, which `smol-toml` does not report.
 */

import { parse, TomlError } from "smol-toml";
import { type AST, parseTOML } from "toml-eslint-parser";
import { closest, distance } from "fastest-levenshtein";
import { err, ok, printableText, PROBLEMS_MAX, type Result } from "../../base/mod.ts";
import { type Setting, settings } from "./schema.ts";
import { explainTomlError } from "./toml_error.ts";
import { isTable } from "./value_types.ts";
import { errorMessageIfYaml } from "./yaml.ts";

export type ConfigSources = {
  readonly file: { readonly path: string; readonly text: string };
  /** A second file without nodes, whose settings override those of `file`. */
  readonly settingsFile?: { readonly path: string; readonly text: string } | undefined;
  /** The variables whose names start with `KEVA_`. */
  readonly env: Readonly<Record<string, string>>;
  /** `name=value` of each `--set`. */
  readonly set: readonly string[];
};

export type SettingOrigin =
  | { readonly kind: "file"; readonly path: string; readonly line: number }
  | { readonly kind: "variable"; readonly name: string }
  | { readonly kind: "flag"; readonly name: string }
  | { readonly kind: "default" };

/** An error, and the file and line, variable or flag that caused it. */
export type ConfigProblem = { readonly where: string; readonly message: string };

export type RawSettingsTree = { [key: string]: unknown };

export type MergedSources = {
  readonly values: RawSettingsTree;
  /** Where the value at `path` was set. For a missing value, the line of the enclosing table. */
  origin(path: readonly PropertyKey[]): SettingOrigin;
  readonly warnings: readonly string[];
};

/** `KEVA_…` variables that are not settings, but must not be reported as unknown. */
const OTHER_VARIABLES = [
  "KEVA_CONFIG_FILE",
  "KEVA_NODE_IDENTITY",
  "KEVA_WORKING_DIRECTORY",
  "KEVA_ENDPOINTS",
  "KEVA_PROFILE",
  "KEVA_TOKEN",
  "KEVA_TOKEN_FILE",
  "KEVA_CACERT",
  "KEVA_CERT",
  "KEVA_KEY",
  "KEVA_TRACE",
  "KEVA_INHERITED_FLAGS",
  "KEVA_FENCING_TOKEN", // these three are set by `keva lock`
  "KEVA_LOCK_KEY",
  "KEVA_LOCK_LEASE",
  "KEVA_WATCH_EVENT", // these five by `keva watch`
  "KEVA_WATCH_KEY",
  "KEVA_WATCH_KEY_BASE64",
  "KEVA_WATCH_REVISION",
  "KEVA_WATCH_ID",
  "KEVA_THIRD_PARTY_RUNTIME", // for the build, also in `npm start`
];

const BEGINNING_LENGTH = 16 * 1024;
/** Longer names are shortened in errors, and get no suggestion. */
const NAME_LENGTH_MAX = 64;

/** An unknown name for use in an error: shortened, with control characters escaped. */
export function shortenNameForError(name: string): string {
  const start = printableText(name.slice(0, NAME_LENGTH_MAX));
  return name.length > NAME_LENGTH_MAX ? `${start}…` : start;
}

export function problemText(problem: ConfigProblem): string {
  return `${problem.where}: ${problem.message}`;
}

export function originText(origin: SettingOrigin): string {
  if (origin.kind === "default") return "default";
  return origin.kind === "file" ? `${origin.path}:${origin.line}` : origin.name;
}

export function mergeSources(sources: ConfigSources): Result<MergedSources, ConfigProblem[]> {
  const { file: { path: file }, env, set } = sources;
  const text = withoutMark(sources.file.text);
  const read = readToml(file, text);
  if (!read.ok) return err([read.error]);
  const values = read.value;
  const problems: ConfigProblem[] = [];
  const overrides = new Map<string, SettingOrigin>();
  if (sources.settingsFile !== undefined) {
    const laid = layOver(values, sources.settingsFile);
    if (!laid.ok) return err([laid.error]);
    for (const [key, origin] of laid.value) overrides.set(key, origin);
  }
  const known = settings();
  function put(setting: Setting, value: string, origin: SettingOrigin): void {
    if (setValue(values, setting.path, value)) overrides.set(pathKey(setting.path), origin);
  }

  for (const setting of known) {
    const value = env[setting.variable];
    if (value !== undefined) put(setting, value, { kind: "variable", name: setting.variable });
  }
  for (const assignment of set) {
    const found = findSetting(assignment, known);
    if (!found.ok) problems.push(found.error);
    else {
      const { setting, value } = found.value;
      put(setting, value, { kind: "flag", name: `--set ${setting.name}` });
    }
  }
  if (problems.length > 0) return err(problems);
  const lines = new Lines(text);
  return ok({
    values,
    origin: (path) => nearest(overrides, lines, path, file),
    warnings: unknownVariables(env, known),
  });
}

/** False for a file with only settings. Invalid TOML counts as listing nodes, so it is reported. */
export function listsNodes(text: string): boolean {
  const read = readToml("", withoutMark(text));
  return !read.ok || Object.keys(read.value).some((key) => /^nodes?$/i.test(key));
}

/** Removes a byte-order mark, which only one of the parsers accepts. */
function withoutMark(text: string): string {
  return text.replace(/^\ufeff/, "");
}

/** Copies the settings of a file into `values`, and returns their origins by path. */
function layOver(
  values: RawSettingsTree,
  { path, text }: ConfigSources["file"],
): Result<Map<string, SettingOrigin>, ConfigProblem> {
  const read = readToml(path, withoutMark(text));
  if (!read.ok) return read;
  const lines = new Lines(withoutMark(text));
  const origins = new Map<string, SettingOrigin>();
  const note = (...keys: string[]) =>
    origins.set(pathKey(keys), { kind: "file", path, line: lines.get(pathKey(keys)) ?? 1 });
  for (const [name, value] of Object.entries(read.value)) {
    const below = values[name];
    const areTables = isTable(value) && isTable(below);
    values[name] = areTables ? { ...below, ...value } : value;
    if (!areTables) note(name);
    if (isTable(value)) { for (const key of Object.keys(value)) note(name, key); }
  }
  return ok(origins);
}

/** Finds the configured log format without parsing the file, which may be invalid TOML. */
export function requestedLogFormat({ file, env, set }: ConfigSources): "text" | "json" {
  const flag = set.findLast((one) => one.startsWith("log.format="))?.split("=")[1];
  const format = (flag ?? env["KEVA_LOG_FORMAT"])?.toLowerCase();
  if (format !== undefined) return format === "json" ? "json" : "text";
  return /^[^#\n]*\bformat\s*=\s*["']json["']/im.test(file.text) ? "json" : "text";
}

/** `; did you mean "x"?` if one of `known` is similar to `given`, otherwise "". */
export function didYouMean(given: string, known: readonly string[]): string {
  if (known.length === 0 || given.length > NAME_LENGTH_MAX) return "";
  const best = closest(given, known as string[]);
  const isClose = distance(given, best) <= Math.max(2, Math.floor(given.length / 3));
  return isClose ? `; did you mean "${best}"?` : "";
}

function readToml(path: string, text: string): Result<RawSettingsTree, ConfigProblem> {
  try {
    return ok(parse(text) as RawSettingsTree);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const yaml = errorMessageIfYaml(text);
    if (yaml !== undefined) return err({ where: path, message: yaml });
    const { line, column, message } = error;
    // The first line is the message. The others show the place in the file.
    const reason = message.split("\n", 1)[0]?.replace("Invalid TOML document: ", "") ?? "";
    return err({
      where: `${path}:${line}:${column}`,
      message: `not valid TOML: ${explainTomlError(text, { line, column, reason })}`,
    });
  }
}

/**
 * Finds the line numbers of keys and tables. The file is parsed only on demand, and its beginning
 * first, because `toml-eslint-parser` takes a second per megabyte.
 */
class Lines {
  readonly #text: string;
  #beginning: ReadonlyMap<string, number> | undefined;
  #all: ReadonlyMap<string, number> | undefined;

  constructor(text: string) {
    this.#text = text;
  }

  get(key: string): number | undefined {
    const end = this.#text.lastIndexOf("\n", BEGINNING_LENGTH) + 1;
    this.#beginning ??= keyLines(this.#text.slice(0, end));
    return this.#beginning.get(key) ?? (this.#all ??= keyLines(this.#text)).get(key);
  }
}

/** The line of each key and table by path. Empty if `toml-eslint-parser` refuses the text. */
function keyLines(text: string): Map<string, number> {
  const lines = new Map<string, number>();
  let program: AST.TOMLProgram;
  try {
    program = parseTOML(text);
  } catch {
    return lines; // errors then name the file's first line
  }
  for (const node of program.body[0].body) {
    if (node.type === "TOMLKeyValue") addKeyLines(lines, [], node);
    else {
      addLine(lines, node.resolvedKey, node.key.loc.start.line);
      for (const pair of node.body) addKeyLines(lines, node.resolvedKey, pair);
    }
  }
  return lines;
}

function addKeyLines(
  lines: Map<string, number>,
  table: readonly (string | number)[],
  pair: AST.TOMLKeyValue,
): void {
  const path = [...table];
  for (const key of pair.key.keys) {
    path.push(key.type === "TOMLBare" ? key.name : key.value);
    addLine(lines, path, key.loc.start.line);
  }
  if (pair.value.type === "TOMLInlineTable") {
    for (const inner of pair.value.body) addKeyLines(lines, path, inner);
  }
  if (pair.value.type === "TOMLArray") {
    pair.value.elements.forEach((element, position) => {
      addLine(lines, [...path, position], element.loc.start.line);
      if (element.type !== "TOMLInlineTable") return;
      for (const inner of element.body) addKeyLines(lines, [...path, position], inner);
    });
  }
}

function addLine(
  lines: Map<string, number>,
  path: readonly (string | number)[],
  line: number,
): void {
  const key = pathKey(path);
  if (!lines.has(key)) lines.set(key, line);
}

function nearest(
  overrides: ReadonlyMap<string, SettingOrigin>,
  lines: Lines,
  path: readonly PropertyKey[],
  file: string,
): SettingOrigin {
  for (let length = path.length; length > 0; length--) {
    const key = pathKey(path.slice(0, length));
    const override = overrides.get(key);
    if (override !== undefined) return override;
    const line = lines.get(key);
    if (line !== undefined) return { kind: "file", path: file, line };
  }
  return { kind: "file", path: file, line: 1 };
}

function pathKey(path: readonly PropertyKey[]): string {
  return JSON.stringify(path);
}

/** Sets the value at `path`. Returns false if the file has a plain value in place of its table. */
function setValue(values: RawSettingsTree, path: readonly string[], value: string): boolean {
  const [first, second] = path as [string, string?];
  if (second === undefined) {
    values[first] = value;
    return true;
  }
  const table = values[first] ??= {};
  if (typeof table !== "object" || table === null) return false;
  (table as RawSettingsTree)[second] = value;
  return true;
}

function findSetting(
  assignment: string,
  known: readonly Setting[],
): Result<{ setting: Setting; value: string }, ConfigProblem> {
  const where = `--set ${shortenNameForError(assignment)}`;
  const split = assignment.indexOf("=");
  if (split < 1) return err({ where, message: `must be name=value, as in log.level=debug` });
  const name = assignment.slice(0, split);
  const setting = known.find((one) => one.name === name);
  if (setting !== undefined) return ok({ setting, value: assignment.slice(split + 1) });
  const hint = didYouMean(name, known.map((one) => one.name));
  return err({ where, message: `unknown setting "${shortenNameForError(name)}"${hint}` });
}

/**
 * Warnings about unknown variables, which may be mistyped. They are not errors, because other
 * programs can set them: for a service named keva, Kubernetes sets `KEVA_SERVICE_HOST` and
 * `KEVA_PORT_380_TCP`.
 */
function unknownVariables(env: ConfigSources["env"], settings: readonly Setting[]): string[] {
  const known = new Set([...OTHER_VARIABLES, ...settings.map((setting) => setting.variable)]);
  const unknown = Object.keys(env).filter((name) =>
    name.startsWith("KEVA_") && !known.has(name) && !/^KEVA_(SERVICE|PORT)(_|$)/.test(name)
  );
  const warnings = unknown.slice(0, PROBLEMS_MAX).map((name) =>
    `unknown variable ${shortenNameForError(name)}${didYouMean(name, [...known])}`
  );
  const left = unknown.length - warnings.length;
  return left === 0 ? warnings : [...warnings, `${left} more unknown variables`];
}
