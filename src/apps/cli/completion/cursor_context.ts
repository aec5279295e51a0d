/** For shell completion: finds whether a command, a flag or a value is being typed at the cursor. */

import type { Argument, Command, Option } from "@commander-js/extra-typings";
import { ALIASES } from "../io/aliases.ts";
import { clientCommand } from "../io/options.ts";
import { type CompletionKind, getCompletionKind } from "../io/value_kind.ts";

export type CompletionCandidate = {
  readonly text: string;
  readonly description?: string;
  /** The text is only the beginning of a word, so the shell adds no space after it. */
  readonly isPartial?: boolean;
};

/** The words of a line without quotes, and without the name of the program. */
export type WordsAtCursor = {
  readonly before: readonly string[];
  /** The word at the cursor, up to the cursor. */
  readonly word: string;
  readonly after: readonly string[];
};

export type CompletionContext = {
  /** Commands, options or choices that begin with `typed`. */
  readonly candidates: readonly CompletionCandidate[];
  /** The kind of value that may also stand at the cursor, such as a key or a path. */
  readonly kind: CompletionKind;
  /** The beginning of the word at the cursor that is not completed, such as `--lease=`. */
  readonly lead: string;
  /** The part of the word after `lead`, which is being completed. */
  readonly typed: string;
  /** False if a word that begins with a hyphen would be taken for an option. */
  readonly allowsHyphen: boolean;
  /** Whether the command connects to a cluster. */
  readonly isClient: boolean;
  /** The values of all options on the line, keyed as in `tokenFile`. "" for a boolean flag. */
  readonly options: Readonly<Record<string, string>>;
};

export function analyzeCursorPosition(
  program: Command,
  { before, word, after }: WordsAtCursor,
): CompletionContext {
  const line = new Line(program);
  for (const each of before) line.read(each);
  const place = line.cursorContextOf(word);
  const { options } = line;
  for (const each of [word, ...after]) line.read(each);
  const candidates = place.candidates.filter(({ text }) => text.startsWith(place.typed));
  return { ...place, candidates, options };
}

/** Parses an incomplete command line. Commander would reject it, or run it if it is complete. */
class Line {
  readonly options: Record<string, string> = {};
  #command: Command;
  #argumentCount = 0;
  /** The option whose value is the next word. */
  #open: Option | undefined;
  /** The number of arguments before `--`, once that was read. */
  #endedAt: number | undefined;
  #isHelp = false;

  constructor(program: Command) {
    this.#command = program;
  }

  read(word: string): void {
    if (this.#open !== undefined) {
      this.options[this.#open.attributeName()] = word;
      this.#open = undefined;
    } else if (this.#endedAt !== undefined) this.#argumentCount++;
    else if (word === "--") this.#endedAt = this.#argumentCount;
    else if (/^-./.test(word)) this.#readOption(word);
    else this.#readName(word);
  }

  cursorContextOf(word: string): Omit<CompletionContext, "options"> {
    const isEnded = this.#endedAt !== undefined;
    const isClient = this.#command.options.some(({ long }) => long === "--endpoints");
    const place = { lead: "", typed: word, allowsHyphen: true, isClient, kind: "other" } as const;
    if (this.#open !== undefined) return { ...place, ...valuesOf(this.#open) };
    if (!isEnded && word.startsWith("-")) {
      const { option, value } = this.#split(word);
      if (option === undefined || value === undefined) {
        return { ...place, candidates: this.#optionNames() };
      }
      const lead = word.slice(0, word.length - value.length);
      return { ...place, ...valuesOf(option), lead, typed: value };
    }
    // After `--`, commands such as `keva lock` take a program and its arguments.
    if (this.#endedAt && this.#command.usage().includes("-- command")) {
      return { ...place, candidates: [], kind: "path" };
    }
    const { candidates, kind } = valuesOf(this.#isHelp ? undefined : this.#nextArgument());
    const commands = this.#argumentCount === 0 && !isEnded ? this.#commandNames() : [];
    return { ...place, candidates: [...commands, ...candidates], kind, allowsHyphen: isEnded };
  }

  #readOption(word: string): void {
    const { option, value } = this.#split(word);
    if (option === undefined) return;
    if (option.required && value === undefined) this.#open = option;
    else this.options[option.attributeName()] = value ?? "";
  }

  #readName(word: string): void {
    const isFirst = this.#argumentCount === 0;
    const isTop = this.#command.parent === null;
    const name = isTop && Object.hasOwn(ALIASES, word) ? ALIASES[word] as string : word;
    const child = this.#command.commands
      .find((each) => each.name() === name || each.aliases().includes(name));
    if (isFirst && child !== undefined) this.#command = child as Command;
    else if (isFirst && name === "help" && this.#command.commands.length > 0) this.#isHelp = true;
    else this.#argumentCount++;
  }

  /** Finds the option and value in `--name`, `--name=value`, `-n` or `-nvalue`. */
  #split(word: string): { option: Option | undefined; value: string | undefined } {
    const [, flag, value] = /^(--[^=]*)(?:=(.*))?$/s.exec(word) ?? /^(-.)(.+)?$/s.exec(word) ?? [];
    // Options for the connection may precede the command.
    const owners: Command[] = [clientCommand("") as unknown as Command];
    for (let each: Command | null = this.#command; each; each = each.parent as Command | null) {
      owners.splice(-1, 0, each);
    }
    const option = owners.flatMap(({ options }) => options)
      .find(({ long, short }) => flag !== undefined && (long === flag || short === flag));
    return { option, value };
  }

  #nextArgument(): Argument | undefined {
    const all = this.#command.registeredArguments;
    return all[this.#argumentCount] ?? all.find(({ variadic }) => variadic);
  }

  #commandNames(): CompletionCandidate[] {
    const help = this.#command.createHelp();
    return help.visibleCommands(this.#command)
      .map((each) => ({ text: each.name(), description: help.subcommandDescription(each) }));
  }

  #optionNames(): CompletionCandidate[] {
    return this.#command.createHelp().visibleOptions(this.#command).map((option) => ({
      text: option.long ?? option.flags,
      description: option.description.replace(/(;| \().*/s, ""),
    }));
  }
}

function valuesOf(
  parameter: Argument | Option | undefined,
): Pick<CompletionContext, "candidates" | "kind"> {
  if (parameter === undefined) return { candidates: [], kind: "other" };
  const candidates = (parameter.argChoices ?? []).map((text) => ({ text }));
  return { candidates, kind: getCompletionKind(parameter) };
}
