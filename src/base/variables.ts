/**
 * Cleans up environment variables. Docker Compose passes on empty ones, and Docker's `--env-file`
 * keeps quotes and Windows line endings.
 */

/** Quotes can be part of the cluster name. Removing them would change the name of existing data. */
const KEEPS_QUOTES = "KEVA_CLUSTER_NAME";
const QUOTED = /^(["'])(.*)\1$/s;

/** Removes empty variables, and surrounding spaces and quotes from the others. */
export function cleanVariables(env: Readonly<Record<string, string>>): Record<string, string> {
  const variables = Object.entries(env).map(([name, text]): [string, string] => {
    const value = text.trim();
    return [name, name === KEEPS_QUOTES ? value : value.replace(QUOTED, "$2").trim()];
  });
  return Object.fromEntries(variables.filter(([, value]) => value !== ""));
}
