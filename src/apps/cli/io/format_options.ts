/** The flags that choose and adjust how settings are read and written. */

import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { usageError } from "../../../base/mod.ts";
import { type Format, formatNamed, FORMATS } from "../../formats/mod.ts";

export function formatOption(description: string) {
  return new Option("--format <name>", description).choices(FORMATS).argParser((text) => {
    const format = formatNamed(text.replace(/^\./, ""));
    if (format !== undefined) return format;
    throw new InvalidArgumentError(`Allowed choices are ${FORMATS.join(", ")}.`);
  });
}

export function numberedListsOption(description: string) {
  return new Option("--numbered-lists", description);
}

export function checkNumberedLists(
  format: Format,
  { numberedLists }: { readonly numberedLists?: true | undefined },
): void {
  if (!numberedLists || format === "json" || format === "yaml" || format === "toml") return;
  throw usageError("only JSON, YAML and TOML have lists; leave out --numbered-lists");
}

export function lossyOption() {
  return new Option("--lossy", "go on although a value would change its meaning, and say which");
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
