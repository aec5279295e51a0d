/** The names of the formats of `keva import` and `keva export`. */

export const FORMATS = ["jsonl", "env", "docker", "json", "yaml", "toml", "dir"] as const;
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

/** The format that a name such as `app.yml`, `.env` or `.env.production` suggests. */
export function formatOfFile(path: string): Exclude<Format, "dir"> | undefined {
  const [, ...endings] = path.slice(path.lastIndexOf("/") + 1).split(".");
  // A name such as .env.docker says for what the file is, not how it is written.
  return endings.map(formatNamed).filter((one) => one !== "dir" && one !== "docker")
    .findLast((one) => one !== undefined);
}

export function formatNamed(text: string): Format | undefined {
  const name = text.toLowerCase();
  return FORMATS.find((format) => format === name) ?? OTHER_NAMES.get(name);
}
