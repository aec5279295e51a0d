/**
 * Cleans up environment variables. Docker Compose passes on empty ones, and Docker's `--env-file`
 * keeps quotes and Windows line endings.
 */

/** Quotes are not stripped from this variable, as a stored cluster name may contain them. */
const KEEPS_QUOTES = "KEVA_CLUSTER_NAME";
const QUOTED = /^(["'])(.*)\1$/s;

/** Trims spaces and surrounding quotes from each value, and drops the empty variables. */
export function cleanVariables(env: Readonly<Record<string, string>>): Record<string, string> {
  const variables = Object.entries(env).map(([name, text]): [string, string] => {
    const value = text.trim();
    return [name, name === KEEPS_QUOTES ? value : value.replace(QUOTED, "$2").trim()];
  });
  return Object.fromEntries(variables.filter(([, value]) => value !== ""));
}
