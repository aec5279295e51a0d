/** The environment variable for a key. */

import { InvalidArgumentError, Option } from "@commander-js/extra-typings";

/**
 * A name that is valid as a variable stays as it is. Others change as `db/url` does to `DB_URL`,
 * with `separator` in place of each slash.
 */
export function variableName(name: string, separator = "_"): string {
  if (/^[A-Za-z_]\w*$/.test(name)) return name;
  return name.split("/").map((part) => part.replace(/\W/gu, "_").toUpperCase())
    .join(separator).replace(/^\d/, "_$&");
}

export function separatorOption() {
  return new Option(
    "--separator <text>",
    "what a slash becomes in the name of a variable, such as __ (default: _)",
  ).argParser((text) => {
    // Shells drop variables with other characters in their names.
    if (/^\w+$/.test(text)) return text;
    throw new InvalidArgumentError(
      "It must consist of underscores, letters or digits, as __ does.",
    );
  });
}
