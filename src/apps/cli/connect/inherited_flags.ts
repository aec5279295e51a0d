/**
 * Hands the connection flags of `keva run`, `lock`, `elect` and `watch` to a `keva` in their program,
 * which would otherwise use another cluster or a stronger token. They travel in a variable of their
 * own, so the variables that a program reads itself stay as they are.
 */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { usageError, utf8 } from "../../../base/mod.ts";
import type { Context } from "../context.ts";
import { withAbsolutePaths } from "../io/connection_flags.ts";
import { Profiles } from "./profiles.ts";

export const FLAGS_VARIABLE = "KEVA_INHERITED_FLAGS";

/** Flags with their variables. A group is inherited as a whole, unless the script has chosen. */
const CLUSTER = {
  endpoints: "KEVA_ENDPOINTS",
  profile: "KEVA_PROFILE",
  workingDirectory: "KEVA_WORKING_DIRECTORY",
  configFile: "KEVA_CONFIG_FILE",
};
const TRUST = { cacert: "KEVA_CACERT" };
const IDENTITY = {
  token: "KEVA_TOKEN",
  tokenFile: "KEVA_TOKEN_FILE",
  cert: "KEVA_CERT",
  key: "KEVA_KEY",
};

/** No profile can have this name. */
const NO_PROFILE = "(none)";

type Group = Readonly<Record<string, string>>;
type Name = keyof (typeof CLUSTER & typeof TRUST & typeof IDENTITY);
export type InheritedFlags = { readonly [name in Name]?: string | undefined };

type Handed = {
  readonly flags: InheritedFlags;
  /** A hash of each group's variables, which shows whether the script has changed them. */
  readonly hashes: readonly string[];
  /** The current profile at the start, if nothing has named a cluster. */
  readonly current?: string | undefined;
};

/**
 * The variable for a program, to be made when the command starts. It contains no secret. A script may
 * log in for the first time, so only `keva shell`, which notices that, asks to keep having no profile.
 */
export function variableWithFlags(
  context: Context,
  given: InheritedFlags,
  { keepsNoProfile = false } = {},
): Record<string, string> {
  const flags = {
    ...flagsOf(context, given, { ...CLUSTER, ...TRUST, ...IDENTITY }),
    // A token is never stored here: only the name of the variable that has it, or else nothing.
    ...given.token !== undefined &&
      { token: given.token === context.env[IDENTITY.token] ? IDENTITY.token : "" },
  };
  const implied = impliedProfile(context, given);
  const current = implied === NO_PROFILE && !keepsNoProfile ? undefined : implied;
  if (Object.keys(flags).length === 0 && !current && !(FLAGS_VARIABLE in context.env)) return {};
  const hashes = [CLUSTER, TRUST, IDENTITY].map((group) => hashOf(context, group));
  return { [FLAGS_VARIABLE]: JSON.stringify({ flags, hashes, current } satisfies Handed) };
}

/** Sets the options of a command that connects, as if the inherited flags had been typed. */
export function inheritFlags(context: Context, command: CommandUnknownOpts): void {
  const text = context.env[FLAGS_VARIABLE];
  if (text === undefined) return;
  const names = command.options.map((option) => option.attributeName());
  const usesProfile = command.parent?.name() === "profile" && names.includes("profile");
  if (!usesProfile && !(names.includes("profile") && names.includes("tokenFile"))) return;
  const flags = inherited(context, command.opts(), parse(text));
  if (usesProfile && !flags.profile && (flags.endpoints ?? flags.workingDirectory)) {
    throw usageError("the keva that started this program uses no profile; choose with --profile");
  }
  for (const [name, value] of Object.entries(flags)) {
    if (!names.includes(name)) continue;
    if (name === "token" && value === "") throw usageError(TOKEN_NOT_HANDED);
    command.setOptionValue(
      name,
      name === "token" && value === IDENTITY.token ? context.env[value] : value,
    );
  }
}

const TOKEN_NOT_HANDED = "the keva that started this program has --token, which it does not hand " +
  "on; give it --token-file instead";

function inherited(context: Context, given: InheritedFlags, handed: Handed): InheritedFlags {
  const before = flagsOf(context, handed.flags, CLUSTER);
  const isOther = Object.entries(flagsOf(context, given, CLUSTER))
    .some(([name, value]) => before[name] !== value);
  if (isOther || handed.hashes[0] !== hashOf(context, CLUSTER)) {
    checkOwnIdentity(context, given, handed);
    return {};
  }
  if (handed.current !== undefined && handed.current !== impliedProfile(context, given)) {
    throw usageError(
      `the current profile was ${handed.current} when this program started, and has changed; ` +
        "choose with --profile",
    );
  }
  const others = [TRUST, IDENTITY].map((group, at) => {
    if (Object.keys(flagsOf(context, given, group)).length > 0) return {};
    if (handed.hashes[at + 1] === hashOf(context, group)) {
      return flagsOf(context, handed.flags, group);
    }
    // The script's own variables become flags, or an inherited --profile would override them.
    const own = Object.entries(group).map(([name, variable]) => [name, context.env[variable]]);
    return flagsOf(context, Object.fromEntries(own), group);
  });
  return Object.assign({}, before, ...others);
}

/** Other endpoints must not get the inherited token, nor the profile's stronger one in its place. */
function checkOwnIdentity(context: Context, given: InheritedFlags, { flags }: Handed): void {
  const hasEndpoints = (given.endpoints ?? context.env[CLUSTER.endpoints]) !== undefined &&
    (given.profile ?? given.workingDirectory) === undefined;
  if (!hasEndpoints || isChosen(context, given, IDENTITY)) return;
  if (Object.keys(flagsOf(context, flags, IDENTITY)).length === 0) return;
  throw usageError(
    "other endpoints do not get the credentials of the keva that started this program; give " +
      `--token-file or --profile, or unset ${FLAGS_VARIABLE} to use the defaults`,
  );
}

function isChosen({ env }: Context, given: InheritedFlags, group: Group): boolean {
  return Object.entries(group)
    .some(([name, variable]) => given[name as Name] !== undefined || variable in env);
}

/** The given flags of a group. */
function flagsOf(context: Context, given: InheritedFlags, group: Group): Record<string, string> {
  const entries = Object.keys(group).map((name) => [name, given[name as Name]]);
  return withAbsolutePaths(
    context,
    Object.fromEntries(entries.filter(([, value]) => value !== undefined)),
  );
}

/** The current profile, unless a flag or variable names the cluster. */
function impliedProfile(context: Context, given: InheritedFlags): string | undefined {
  return isChosen(context, given, CLUSTER) || context.configDirectory === undefined
    ? undefined
    : new Profiles(context).current ?? NO_PROFILE;
}

function hashOf({ env, emptyVariables, ports }: Context, group: Group): string {
  const values = Object.values(group)
    .map((name) => emptyVariables?.includes(name) ? "" : env[name] ?? null);
  return ports.hash.sha256(utf8(JSON.stringify(values))).toHex();
}

function parse(text: string): Handed {
  try {
    const { flags, hashes, current } = JSON.parse(text);
    return { flags: { ...flags }, hashes: [...hashes], current };
  } catch {
    throw usageError(`${FLAGS_VARIABLE} is not as keva writes it; unset it`);
  }
}
