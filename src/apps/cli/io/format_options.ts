/** The flags that choose and adjust the format of `keva import` and `keva export`. */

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
