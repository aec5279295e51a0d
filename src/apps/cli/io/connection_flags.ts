/** Repeats a run's connection flags in a command that it suggests, or that could change another cluster. */

import { ignoreDiskError, shellWord } from "../../../base/mod.ts";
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

/** Adds the flags to each quoted command in the advice that would change the cluster. */
export function adviceWithFlags(advice: string, flags: ConnectionFlags): string {
  return advice.replace(
    /"(keva (?:member \w+ [^"]+|upgrade finish))"/g,
    (_, command) => `"${[command, ...connectionWords(flags)].join(" ")}"`,
  );
}

/** For flags that are used later, maybe in another directory. Links stay, as their targets may change. */
export function withAbsolutePaths<T extends Record<string, string | undefined>>(
  { ports }: Context,
  flags: T,
): T {
  const here = ignoreDiskError(() => ports.disk.resolve?.(".").path);
  return Object.fromEntries(
    Object.entries(flags).map(([name, value]) => {
      const isText = ["endpoints", "profile", "token"].includes(name);
      const isKept = isText || !value || here === undefined || /^([a-z]:)?[\\/]/i.test(value);
      return [name, isKept ? value : `${here}/${value.replace(/^\.\//, "")}`];
    }),
  ) as T;
}
