/**
 * Hands the connection flags of `keva run`, `lock`, `elect` and `watch` to a `keva` in their program,
 * which would otherwise use another cluster or a stronger token. They travel in a variable of their
 * own, so the variables that a program reads itself stay as they are.
 */

import { hex, ignoreDiskError, usageError, utf8 } from "../../base/mod.ts";
import type { Context } from "../context.ts";
import { Profiles } from "./profiles.ts";

const VARIABLE = "KEVA_INHERITED_FLAGS";

/** A group is inherited unless the script has chosen by one of its flags, or changed a variable. */
const GROUPS = [
  {
    flags: ["endpoints", "profile", "workingDirectory"],
    variables: ["KEVA_ENDPOINTS", "KEVA_PROFILE", "KEVA_CONFIG_FILE", "KEVA_WORKING_DIRECTORY"],
  },
  { flags: ["cacert"], variables: ["KEVA_CACERT"] },
  {
    flags: ["token", "tokenFile", "cert", "key"],
    variables: ["KEVA_TOKEN", "KEVA_TOKEN_FILE", "KEVA_CERT"],
  },
] as const;

type Group = typeof GROUPS[number];
export type InheritedFlags = { readonly [name in Group["flags"][number]]?: string | undefined };
type Handed = {
  readonly flags: InheritedFlags;
  readonly hashes: readonly string[];
  /** The current profile at the start, if nothing has named a cluster. */
  readonly current?: string | undefined;
};

/**
 * The variable for a program, to be made when the command starts. It has no secret: `--token` is left
 * empty, and variables are hashed.
 */
export function variableWithFlags(context: Context, given: InheritedFlags): Record<string, string> {
  const all = withInheritedFlags(context, given);
  // The program may change its directory. Links stay, because a renewal may replace their targets.
  const here = ignoreDiskError(() => context.ports.disk.resolve?.(".").path);
  const flags = GROUPS.flatMap(({ flags }) => flags).flatMap((name) => {
    const value = all[name];
    if (value === undefined) return [];
    if (name === "token") return [[name, ""]];
    const isPath = name !== "endpoints" && name !== "profile";
    return [[name, isPath && here && !/^([a-z]:)?[\\/]/i.test(value) ? `${here}/${value}` : value]];
  });
  const hashes = GROUPS.map((group) => hashOf(context, group));
  const current = impliedProfile(context, all);
  if (flags.length === 0 && current === undefined && !(VARIABLE in context.env)) return {};
  return { [VARIABLE]: JSON.stringify({ flags: Object.fromEntries(flags), hashes, current }) };
}

export function withInheritedFlags<T extends InheritedFlags>(context: Context, given: T): T {
  const text = context.env[VARIABLE];
  if (text === undefined) return given;
  const handed = parse(text);
  const all = { ...given };
  for (const [at, group] of GROUPS.entries()) {
    const hasChosen = group.flags.some((name) => given[name] !== undefined) ||
      handed.hashes[at] !== hashOf(context, group);
    // The CA and the credentials belong to the cluster.
    if (hasChosen && at === 0) return given;
    if (hasChosen) continue;
    for (const name of group.flags) Object.assign(all, { [name]: handed.flags[name] });
  }
  const current = handed.current && impliedProfile(context, all);
  if (current !== handed.current) {
    throw usageError(
      `the current profile was ${handed.current} when this program started, and has changed; ` +
        "choose with --profile",
    );
  }
  if (all.token !== "") return all;
  throw usageError(
    "the keva that started this program has --token, which it does not hand on; give it " +
      "--token-file instead",
  );
}

/** The current profile, unless a flag or variable names the cluster. */
function impliedProfile(context: Context, given: InheritedFlags): string | undefined {
  const isNamed = GROUPS[0].flags.some((name) => given[name] !== undefined) ||
    GROUPS[0].variables.some((name) => name in context.env);
  return isNamed || context.configDirectory === undefined
    ? undefined
    : new Profiles(context).current;
}

function hashOf({ env, emptyVariables, ports }: Context, { variables }: Group): string {
  const values = variables.map((name) => emptyVariables?.includes(name) ? "" : env[name] ?? null);
  return hex(ports.hash.sha256(utf8(JSON.stringify(values))));
}

function parse(text: string): Handed {
  try {
    const { flags, hashes, current } = JSON.parse(text);
    return { flags: { ...flags }, hashes: [...hashes], current };
  } catch {
    throw usageError(`${VARIABLE} is not as keva writes it; unset it`);
  }
}
