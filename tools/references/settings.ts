/**
 * The reference of settings. Names, defaults and bounds come from the schema. What a setting means is
 * written only once, in the comments of `keva.toml.example`.
 */

import { allowedKeysAt, type Setting, settings } from "../../src/server/config/schema.ts";
import { code, generatedFrom, table } from "./markdown.ts";
import { bytesText } from "../../src/base/mod.ts";

const INTRODUCTION =
  `In \`keva.toml\` ([example](../keva.toml.example)), \`log.level\` is \`level\` under
\`[log]\`. [Variables and flags](cluster.md#configuration) override the file.

Sizes may have a unit, as in \`"2GiB"\` or \`"500MB"\`; \`G\` and \`M\` alone mean GiB and MiB. Paths have 1 to 1024
visible characters. Times take the units m, h, d, w and y.`;

/** Quoted values, the empty list, variables, URLs, and names of settings and files. */
const CODE = /"[^"]+"|\[\]|\$\w+|\w+:\/\/[A-Z/]*|(?:~\/\.)?\b[a-z]+(?:[_./][a-z]+)+/g;

/** `example` is the text of `keva.toml.example`. */
export function settingsPage(example: string): string {
  const byTable = Map.groupBy(settings(), ({ path }) => path.slice(0, -1).join("."));
  const sections = [...byTable].map(([name, all]) => {
    const rows = all.map((setting) => [
      code(setting.name),
      withCode(explanationOf(setting, example).meaning),
      defaultOf(setting),
      allowedOf(setting),
    ]);
    const heading = name === "" ? "Top level" : code(`[${name}]`);
    return `## ${heading}\n\n${table(["setting", "meaning", "default", "allowed"], rows)}`;
  });
  const [top, ...tables] = sections;
  return [
    "# Settings",
    generatedFrom("src/server/config/schema.ts and keva.toml.example"),
    INTRODUCTION,
    top,
    nodeSection(example),
    ...tables,
  ].join("\n\n");
}

/**
 * What the comment above a setting says, and the value that the example shows. Throws unless the
 * comment ends with the unit, default and bounds of the schema.
 */
export function explanationOf(
  setting: Setting,
  example: string,
): { readonly meaning: string; readonly value: string } {
  const { name, path, unit, defaultValue, allowed } = setting;
  const start = path.length === 1 ? "#" : `[${path[0]}]\n`;
  const section = example.split(/^(?=\[)/m).find((part) => part.startsWith(start)) ?? "";
  const [, comment, value] =
    new RegExp(`((?:^# .*\\n)+)^# ${path.at(-1)} = (.*)$`, "m").exec(section) ?? [];
  if (comment === undefined || value === undefined) {
    throw new Error(`keva.toml.example lacks ${name}; add it with a comment`);
  }
  const text = joined(comment);
  const end = ` ${unit.charAt(0).toUpperCase()}${
    unit.slice(1)
  }; default ${defaultValue}; ${allowed}.`;
  if (!text.endsWith(end)) {
    throw new Error(`in keva.toml.example, the comment on ${name} must end with:${end}`);
  }
  return { meaning: text.slice(0, -end.length), value };
}

/** The comment above the first `[[node]]` has an introduction, then an indented list of the keys. */
function nodeSection(example: string): string {
  const [, comment = ""] = /((?:^#.*\n)+)^\[\[node\]\]$/m.exec(example) ?? [];
  const [introduction = "", ...entries] = comment.split(/^# {3}(?=\w)/m).map(joined);
  const rows = allowedKeysAt(["node"]).map((key) => {
    const entry = entries.find((one) => one.startsWith(`${key} `));
    if (entry === undefined) throw new Error(`keva.toml.example lacks ${key} of [[node]]; add it`);
    return [code(key), withCode(entry.slice(key.length + 1))];
  });
  return `## \`[[node]]\`\n\n${withCode(introduction)}\n\n${table(["key", "meaning"], rows)}`;
}

function defaultOf({ unit, defaultValue }: Setting): string {
  if (unit === "bytes" && /^\d+$/.test(defaultValue)) return sizeOf(defaultValue);
  return /^(?:\d+|true|false)$/.test(defaultValue) ? code(defaultValue) : withCode(defaultValue);
}

function sizeOf(bytes: string): string {
  return bytesText(Number(bytes)).replace(" ", "");
}

/** What holds for all paths or times stands in the introduction. */
function allowedOf({ unit, allowed }: Setting): string {
  if (unit === "bytes") return allowed.replaceAll(/\d+/g, sizeOf);
  if (allowed.includes("1024 characters")) return unit === "path" ? "a path" : "paths";
  if (allowed.startsWith("a time from")) return allowed.replaceAll(/^a time from | in .*/g, "");
  if (unit === "port" || unit === "number") return allowed;
  const isNumber = /^\d+ to \d+(?:,|$)/.test(allowed);
  return withCode(isNumber ? allowed.replace(/^\d+ to \d+/, `$& ${unit}`) : allowed);
}

function joined(comment: string): string {
  return comment.replaceAll(/^#/gm, "").replaceAll(/\s+/g, " ").trim();
}

/** Also keeps GitHub from reading `$…$` as a formula. Commands lose their quotation marks. */
function withCode(text: string): string {
  return text.replaceAll(CODE, (found) => code(found.replace(/^"(keva .*)"$/, "$1")));
}
