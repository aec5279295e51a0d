/** The names of the formats of `keva import` and `keva export`. */

import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { usageError } from "../../../base/mod.ts";

const FORMATS = ["jsonl", "env", "docker", "json", "yaml", "toml", "dir"] as const;
export type Format = typeof FORMATS[number];
/** The formats that hold configuration, in which keys are relative to a prefix. */
export type ConfigurationFormat = Exclude<Format, "jsonl">;

const OTHER_NAMES = new Map<string, Format>([
  ["ndjson", "jsonl"],
  ["jsonc", "json"],
  ["yml", "yaml"],
  ["dotenv", "env"],
  ["directory", "dir"],
]);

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

/** The format that a name such as `app.yml`, `.env` or `.env.production` suggests. */
export function formatOfFile(path: string): Exclude<Format, "dir"> | undefined {
  const [, ...endings] = path.slice(path.lastIndexOf("/") + 1).split(".");
  // A name such as .env.docker says for what the file is, not how it is written.
  return endings.map(formatNamed).filter((one) => one !== "dir" && one !== "docker")
    .findLast((one) => one !== undefined);
}

function formatNamed(text: string): Format | undefined {
  const name = text.toLowerCase();
  return FORMATS.find((format) => format === name) ?? OTHER_NAMES.get(name);
}
