/** Repeats a run's connection flags in a command that it suggests, or that could change another cluster. */

import { shellWord } from "../../base/mod.ts";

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
