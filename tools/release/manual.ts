/** The manual page keva.1, made from the help of all commands. */

import type { Command, Help } from "@commander-js/extra-typings";
import manifest from "../../package.json" with { type: "json" };
import type { Context } from "../../src/apps/cli/mod.ts";
import { clientCommand } from "../../src/apps/cli/io/options.ts";
import { buildCommandLineParser } from "../../src/apps/cli/run.ts";

/** Described once, because most commands have them. */
const CONNECTION_OPTIONS = clientCommand("").options;

/** `date` is as in 2026-01-31. */
export async function manualPage(date: string): Promise<string> {
  // Only the actions of commands need more than this.
  const context = { version: manifest.version, stdout: {}, stderr: {} } as Context;
  const program = await buildCommandLineParser(context);
  const help = program.createHelp();
  const groups = Map.groupBy(program.commands as Command[], (command) => command.helpGroup());
  const lines = [
    `.TH KEVA 1 ${date} "Keva ${manifest.version}" "User Commands"`,
    ".nh", // a hyphen at the end of a line could be taken for part of an option
    ".ad l",
    ".SH NAME",
    "keva \\- distributed key-value store",
    ".SH SYNOPSIS",
    `\\fBkeva\\fR ${escaped(program.usage())}`,
    ".SH DESCRIPTION",
    escaped(program.description()),
    ...epilogue(program),
    ".SH OPTIONS",
    ...help.visibleOptions(program).flatMap((one) => item(one.flags, help.optionDescription(one))),
    ".SH CONNECTION OPTIONS",
    ...CONNECTION_OPTIONS.flatMap((one) => item(one.flags, help.optionDescription(one))),
    ...[...groups].flatMap(([heading, commands]) => [
      `.SH ${heading.replace(":", "").toUpperCase()}`,
      ...commands.flatMap((command) => section(command, help)),
    ]),
    ".SH SEE ALSO",
    "The manual is in \\fI/usr/share/doc/keva\\fR, or in the folder \\fIdocs\\fR of an archive.",
  ];
  return `${lines.join("\n")}\n`;
}

function section(command: Command, help: Help): string[] {
  const own = command.options.filter(({ hidden }) => !hidden);
  const shared = own.filter(({ flags, description }) =>
    CONNECTION_OPTIONS.some((one) => one.flags === flags && one.description === description)
  );
  const hasAll = shared.length === CONNECTION_OPTIONS.length;
  return [
    `.SS "${escaped(help.commandUsage(command))}"`,
    escaped(command.description()),
    ...hasAll ? ["It takes the connection options."] : [],
    ...help.visibleArguments(command)
      .flatMap((one) => item(one.name().toUpperCase(), help.argumentDescription(one))),
    ...own.filter((one) => !hasAll || !shared.includes(one))
      .flatMap((one) => item(one.flags, help.optionDescription(one))),
    ...epilogue(command),
    ...command.commands.flatMap((child) => section(child as Command, help)),
  ];
}

function item(term: string, description: string): string[] {
  return [".TP", `\\fB${escaped(term)}\\fR`, escaped(description)];
}

/** The text after the options. Indented lines are examples and tables, and keep their form. */
function epilogue(command: Command): string[] {
  let text = "";
  command.configureOutput({ writeOut: (part) => text += part }).outputHelp();
  const blocks = text.slice(command.helpInformation().length).match(/(^ .*\n)+|(^\S.*\n)+/gm) ?? [];
  return blocks.flatMap((block) => {
    const lines = block.trimEnd().split("\n").map(escaped);
    return block.startsWith(" ") ? [".PP", ".nf", ...lines, ".fi"] : [".PP", ...lines];
  });
}

/** Left as they are, these would be typeset as other characters, and examples could not be copied. */
const ESCAPES: Readonly<Record<string, string>> = {
  "\\": "\\e",
  "-": "\\-",
  "'": "\\(aq",
  '"': "\\(dq",
  "`": "\\(ga",
  "~": "\\(ti",
  "^": "\\(ha",
};

function escaped(line: string): string {
  const unicode = (char: string) =>
    `\\[u${char.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}]`;
  return line.replace(/[\\\-'"`~^\P{ASCII}]/gu, (char) => ESCAPES[char] ?? unicode(char))
    .replace(/^\./, "\\&.");
}
