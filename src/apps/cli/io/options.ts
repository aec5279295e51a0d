/** Options that several commands share. */

import { Command, Help, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import {
  formatLeaseId,
  limits,
  parseDuration,
  parseHost,
  parseLeaseIdHex,
  parseLocation,
  parseSize,
} from "../../../base/mod.ts";
import { type Moment, parseMoment } from "../../../model/mod.ts";
import { checkFlagValues } from "./unset_values.ts";
import { withCompletionKind } from "./value_kind.ts";

export function configFileOption() {
  return new Option(
    "-c, --config-file <path>",
    "the configuration file (default: $KEVA_CONFIG_FILE, else ./keva.toml)",
  );
}

export function nodeIdentityOption() {
  return new Option(
    "-i, --node-identity <name>",
    "the [[node]] of the file to run (default: $KEVA_NODE_IDENTITY, else the host name)",
  );
}

export function workingDirectoryOption() {
  return new Option(
    "-w, --working-directory <path>",
    "the directory for the node's data; created if it is missing (default: " +
      "$KEVA_WORKING_DIRECTORY, else ./keva-data/IDENTITY)",
  );
}

export function settingOverrideOption() {
  return repeatableOption("--set <name=value>", "override a setting, as in log.level=debug");
}

/** An option that may be repeated, and whose values are collected in a list. */
export function repeatableOption<const Flag extends string>(flag: Flag, what: string) {
  return new Option(flag, `${what}; may be repeated`)
    .argParser<string[]>((value, all) => [...all, value]).default([] as string[], "none");
}

export function seedOption() {
  return new Option(
    "--seed <name>",
    "where else to look for members: HOST, HOST:PORT, or SRV records as in " +
      "_keva._tcp.example.com; may be repeated (default: cluster.seeds)",
  ).argParser<string[]>((value, all) => [...all ?? [], value]);
}

/** Turns the `--seed` flags into the equivalent `--set cluster.seeds=…`. */
export function seedFlagsToSetting<T extends { set: string[]; seed?: string[] | undefined }>(
  options: T,
): T {
  const { set, seed } = options;
  return seed === undefined ? options : { ...options, set: [...set, `cluster.seeds=${seed}`] };
}

export function locationOption<const Flag extends string>(flag: Flag, what: string) {
  return new Option(
    `${flag} <addresses>` as const,
    `${what}: HOST:PORT for other nodes, a comma, HOST:PORT for clients`,
  ).argParser((text) => {
    const location = parseLocation(text);
    if (location.ok) return location.value;
    throw new InvalidArgumentError(`It ${location.error}.`);
  });
}

export function addressOption(defaultText: string) {
  return new Option(
    "--address <host>",
    `the address at which nodes and clients reach this node (default: ${defaultText})`,
  ).conflicts("listen").argParser((text) => {
    const host = parseHost(text.trim());
    if (host !== null) return host;
    throw new InvalidArgumentError(
      "It must be a host name or an IP address; --listen takes ports.",
    );
  });
}

export function nodeCountOption<const Flag extends string>(flag: Flag, what: string, max: number) {
  return new Option(`${flag} <number>` as const, what).argParser(
    wholeNumberParser(`It must be a number from 1 to ${max}.`, { min: 1, max }),
  );
}

const CONNECTION_HEADING = 'Connection ("keva profile --help" has the defaults and variables):';

/** A command that connects to nodes, with the options for endpoints and authentication. */
export function clientCommand(name: string) {
  const command = new Command(name)
    .option("-e, --endpoints <host:port>", "the nodes, with commas; https://host:port for TLS")
    .addOption(profileOption())
    .option(
      "-w, --working-directory <path>",
      "use the node of this data directory, as its operator",
    )
    .option("--token <token>", "your token; other users can see it here, so prefer a file")
    .option("--token-file <path>", "the file with your token")
    .option("--cacert <path>", "use TLS, and trust the CAs in this file")
    .addOption(certOption())
    .addOption(privateKeyOption());
  for (const option of command.options) option.helpGroup(CONNECTION_HEADING);
  return command.configureHelp({ groupItems: connectionOptionsLast })
    .hook("preAction", (_, acting) => checkFlagValues(acting));
}

/** Commander lists groups in the order of their first options, which are those of the connection. */
function connectionOptionsLast<T extends Command | Option>(
  this: Help,
  ...args: [all: T[], visible: T[], groupOf: (item: T) => string]
): Map<string, T[]> {
  const groups = [...Help.prototype.groupItems.apply(this, args as never) as Map<string, T[]>];
  const isLast = ([heading]: [string, T[]]) => Number(heading === CONNECTION_HEADING);
  return new Map(groups.sort((a, b) => isLast(a) - isLast(b)));
}

export function profileOption() {
  return withCompletionKind(
    "profile",
    new Option(
      "--profile <name>",
      'use this profile of "keva login"',
    ),
  );
}

export function certOption() {
  return new Option(
    "--cert <path>",
    "your client certificate for TLS",
  );
}

export function privateKeyOption() {
  return new Option("--key <path>", "the private key of the certificate");
}

export function waitOption() {
  return new Option(
    "--wait <time>",
    "how long to wait for the cluster at the start; 0: do not wait (default: no limit)",
  ).argParser(parseSecondsOrZero);
}

export function timeoutOption() {
  return new Option("--timeout <time>", "how long to wait for an answer, in seconds or as in 2m")
    .argParser(secondsParser({ max: 3_600, maxText: "1h" })).default(5);
}

/** Parses a duration above 0 into seconds, which is also the unit of a plain number. */
export function parseSeconds(text: string): number {
  if (/^\d*\.\d{4,}$/.test(text)) throw new InvalidArgumentError("It must be whole milliseconds.");
  return secondsParser({ max: limits.ttlMsMax / 1000, maxText: "10y" })(text);
}

export function parseSecondOrMore(text: string): number {
  const seconds = parseSeconds(text);
  if (seconds >= 1) return seconds;
  throw new InvalidArgumentError("It must be at least 1 second.");
}

/** Like {@link parseSeconds}, but also for 0. */
export function parseSecondsOrZero(text: string): number {
  return durationMs(text, "s") === 0 ? 0 : parseSeconds(text);
}

function secondsParser({ max, maxText }: { max: number; maxText: string }) {
  return (text: string): number => {
    const seconds = (durationMs(text, "s") ?? 0) / 1000;
    if (seconds > 0 && seconds <= max) return seconds;
    throw new InvalidArgumentError(
      `It must be a number of seconds or a time such as 500ms, 30s or 10m, above 0 and at most ${maxText}.`,
    );
  };
}

/** The milliseconds of a duration, or null. `plainUnit` is the unit of a plain number. */
export function durationMs(text: string, plainUnit: "s" | "d"): number | null {
  if (!/^(\d+\.?\d*|\.\d+)$/.test(text)) return parseDuration(text);
  // A positive number must not be rounded to 0, which can mean "do not wait".
  const ms = Number(text) * (parseDuration(`1${plainUnit}`) as number);
  return ms > 0 ? Math.max(1, Math.round(ms)) : 0;
}

export function parseByteSize(text: string): number {
  const bytes = parseSize(text);
  if (bytes !== null) return bytes;
  throw new InvalidArgumentError("It must be a size such as 500KiB, 100MiB or 2GB.");
}

export function lifetimeOption() {
  return new Option(
    "--lifetime <time>",
    "expire this long from now, as in 12h or 90d (default: never)",
  )
    .argParser((text) => {
      // A plain number is refused, because it could mean seconds or days.
      const ms = parseDuration(text) ?? 0;
      if (ms > 0 && ms <= limits.ttlMsMax) return ms;
      throw new InvalidArgumentError("It must be a number with s, m, h, d, w or y, at most 10y.");
    });
}

export function parseLeaseId(text: string): string {
  const id = parseLeaseIdHex(text.trim());
  if (id !== null) return formatLeaseId(id);
  throw new InvalidArgumentError("It must be 1 to 16 hexadecimal digits.");
}

export function consistencyOption() {
  return new Option(
    "--consistency <guarantee>",
    "stale: read from one node only, which may lag behind",
  )
    .choices(["linearizable", "stale"] as const).default("linearizable" as const);
}

type Zoned = { timeZone(): string | undefined };

/** An option for a revision, a time or an age. */
export function momentOption<const Flag extends string>(context: Zoned, flag: Flag, what: string) {
  return new Option(`${flag} <moment>` as const, what).argParser((text) => momentOf(context, text));
}

export function pastRevisionOption(context: Zoned) {
  return new Option(
    "--revision <moment>",
    "read the state of a revision, a time, or an age such as 10m (default: now)",
  ).argParser((text) => text.toLowerCase() === "now" ? "now" as const : momentOf(context, text));
}

function momentOf(context: Zoned, text: string): Moment {
  // Revisions have always been accepted with leading zeros.
  const moment = parseMoment(text.replace(/^0+(?=\d+$)/, ""), context.timeZone());
  if (moment.ok) return moment.value;
  throw new InvalidArgumentError(`It ${moment.error}.`);
}

export function afterRevisionOption() {
  return new Option(
    "--after-revision <revision>",
    "a revision of the cluster that ran last, if that was restored after the backup was made",
  ).argParser(wholeNumberParser("It must be a whole number."));
}

export function previewValuesOption() {
  return new Option("--values", "print the values of the changes, also without a terminal");
}

/** A job's log must not get secrets that the job never had, and so cannot mask. */
export function showsValues(
  { stdout }: { readonly stdout: { readonly isTerminal: boolean } },
  { values }: { readonly values?: true | undefined },
): boolean {
  return values ?? stdout.isTerminal;
}

export function itemVersionsOption() {
  return new Option("--versions", "print JSON, with createdRevision and version of each item")
    .implies({ json: true });
}

/** Converts the values of the options for reads to options of the client. */
export function clientReadOptions<Revision>(
  { consistency, revision, versions }: {
    readonly consistency: "linearizable" | "stale";
    readonly revision?: Revision | undefined;
    readonly versions?: true | undefined;
  },
): { consistency: "linearizable" | "stale"; revision?: Revision; versions?: true } {
  return { consistency, ...revision !== undefined && { revision }, ...versions && { versions } };
}

export function ifRevisionOption() {
  return new Option(
    "--if-revision <revision>",
    "only if the key has this revision; 0: only if the key does not exist",
  ).argParser(wholeNumberParser("It must be a whole number."));
}

export function idempotencyKeyOption() {
  return withCompletionKind(
    "other",
    new Option(
      "--idempotency-key <key>",
      "if a write is sent again with the same key, it happens only once (default: a random key)",
    ),
  );
}

/** Converts `--if-revision` and `--idempotency-key` to options of the client. */
export function clientWriteOptions(
  { ifRevision, idempotencyKey }: {
    readonly ifRevision?: number | undefined;
    readonly idempotencyKey?: string | undefined;
  },
): { readonly ifRevision?: number; readonly idempotencyKey?: string } {
  return {
    ...ifRevision !== undefined && { ifRevision },
    ...idempotencyKey !== undefined && { idempotencyKey },
  };
}

/** Returns a parser for whole numbers from `min` to `max`. `complaint` is its error message. */
export function wholeNumberParser(
  complaint: string,
  { min = 0, max = 1e15 - 1 } = {},
): (text: string) => number {
  return (text) => {
    const number = Number(text);
    if (/^\d+$/.test(text) && number >= min && number <= max) return number;
    throw new InvalidArgumentError(complaint);
  };
}
