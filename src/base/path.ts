/** Checks paths from configuration files, environment variables and flags. */

import { printableText } from "./text.ts";

const PATH_LENGTH_MAX = 1024;
const SHELL_SYNTAX = /^~|\$(?=[\w{(])/;
const QUOTES = /^["'“”‘’`]|["'“”‘’`]$/;

/** Returns why `path` is invalid, as in "is an empty path", or null if it is valid. */
export function pathProblem(path: string): string | null {
  if (path === "") return "is an empty path";
  if (path.length > PATH_LENGTH_MAX) {
    return `must be a path of at most ${PATH_LENGTH_MAX} characters, not ${path.length}`;
  }
  return /\p{Cc}/u.test(path)
    ? `must be a path without control characters, not ${shown(path)}`
    : null;
}

/**
 * Returns a warning if a valid path is probably not what the user means, or null. For example,
 * `~/data` is taken literally, so the data would not be in the home directory.
 */
export function pathWarning(path: string): string | null {
  const start = `is ${shown(path)}: `;
  if (/^\s|\s$/.test(path)) return `${start}the spaces around it are part of the path`;
  if (QUOTES.test(path)) return `${start}the quotes are part of the path`;
  const mark = SHELL_SYNTAX.exec(path)?.[0];
  if (mark === undefined) return null;
  return `${start}only a shell expands "${mark}", so it is part of the path`;
}

function shown(path: string): string {
  return `"${printableText(path.slice(0, 64))}"`;
}
