/** Repeats a run's connection flags in a command that it suggests, or that could change another cluster. */

import { shellWord } from "../../base/mod.ts";
import type { Context } from "../context.ts";

const FLAGS = {
  endpoints: "--endpoints",
  profile: "--profile",
  workingDirectory: "--working-directory",
  tokenFile: "--token-file",
  cacert: "--cacert",
  cert: "--cert",
  key: "--key",
} as const;

export type ConnectionFlags = { readonly [name in keyof typeof FLAGS]?: string | undefined };

/** The flags as words for a shell, without the secret `--token`. */
export function connectionWords(options: ConnectionFlags): string[] {
  return Object.entries(FLAGS).flatMap(([name, flag]) => {
    const value = options[name as keyof typeof FLAGS];
    return value === undefined ? [] : [flag, shellWord(value)];
  });
}

/** Adds the flags of `keva shell`, and the cluster that a variable names only for this command. */
export function withImpliedFlags<T extends ConnectionFlags>({ env }: Context, given: T): T {
  const ofShell = Object.entries(FLAGS).map(([name, flag]) => [name, env[flag]]);
  const options: T = { ...Object.fromEntries(ofShell), ...given };
  if ((options.profile ?? options.workingDirectory) !== undefined) return options;
  const endpoints = options.endpoints ?? env["KEVA_ENDPOINTS"];
  const { KEVA_PROFILE: profile, KEVA_TOKEN_FILE, KEVA_CACERT } = env;
  // --profile replaces the variables for a token and a CA, and a token itself is never printed.
  if (profile === undefined || "KEVA_TOKEN" in env) return { ...options, endpoints };
  const [tokenFile, cacert] = [options.tokenFile ?? KEVA_TOKEN_FILE, options.cacert ?? KEVA_CACERT];
  return { ...options, endpoints, profile, tokenFile, cacert };
}
