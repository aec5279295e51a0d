/** `keva shell`: reads and runs commands one after another. */

import type { Command } from "@commander-js/extra-typings";
import { CommandError, EXIT_USAGE, ok, type Result, usageError } from "../../../../base/mod.ts";
import { analyzeCursorPosition } from "../../completion/cursor_context.ts";
import { FLAGS_VARIABLE, variableWithFlags } from "../../connect/inherited_flags.ts";
import type { Context } from "../../context.ts";
import { readLines } from "../../../formats/mod.ts";
import { clientCommand } from "../../io/options.ts";
import { ShellHistory } from "./history.ts";
import { followMembers } from "./members.ts";
import { splitWords } from "./words.ts";
import { envWithoutOverridden } from "../../connect/connect.ts";

const EPILOGUE = `
Each line is a command without "keva", with quotes and backslashes as in other shells. The options
of the shell for endpoints, token and TLS apply to all commands. Tab completes commands and
options, and the arrow keys recall earlier lines. Ctrl-C discards a line or ends a watch; during
other commands it ends the shell, as Ctrl-D and "exit" do. If the lines come through a pipe, the
shell ends at the first failure.

The history is stored in $XDG_STATE_HOME/keva/history, without lines that may contain a value or a
token.

Examples:
  keva shell --endpoints host1:3801,host2:3801
  echo "put greeting hello" | keva shell`;

const PROMPT = "keva> ";
const LINE_BYTES_MAX = 16 * 1024 * 1024;
const ENDING = ["exit", "quit"];
/** Commands that `keva shell` refuses: they run until stopped, or start other programs. */
const EXCLUDED = ["serve", "init", "dev", "shell", "lock", "elect", "run", "edit", "ui"];
const CHOOSES_PROFILE = /^(login|profile (use|remove)) /;

type Run = (context: Context) => Promise<number>;

/** Defines `keva shell`. `runCommand` runs one line, whose words it gets as `context.args`. */
export function shellCommand(context: Context, runCommand: Run) {
  return clientCommand("shell")
    .summary("run several commands interactively")
    .description("Reads commands from a terminal or a pipe, and runs one after another.")
    .addHelpText("after", EPILOGUE)
    .action(async (shellFlags, command) => {
      const env = environment(context, command as unknown as Command);
      // Standard input poses as a terminal, so that `put` and `import` do not read the following
      // commands as their input.
      const stdin = { ...context.stdin, isTerminal: true };
      const findProgram = (): never => {
        throw usageError('the shell cannot start programs; run "keva watch" outside of it');
      };
      const shellClientFor = await followMembers({ ...context, env, shellFlags });
      const ofLines = { ...context, shellFlags, stdin, findProgram, shellClientFor };
      // With this variable, a line fails if another terminal has changed the current profile.
      const pin = () => variableWithFlags({ ...context, env }, {}, { keepsNoProfile: true });
      let pinned = pin();
      const runLine = async (args: readonly string[]) => {
        const exitCode = await runCommand({ ...ofLines, env: { ...env, ...pinned }, args });
        if (exitCode === 0 && CHOOSES_PROFILE.test(args.join(" "))) pinned = pin();
        return exitCode;
      };
      if (!context.stdin.isTerminal) return await piped(context, runLine);
      await interactive(context, runLine, command.parent as unknown as Command);
    });
}

type RunLine = (words: readonly string[]) => Promise<number>;

/** Turns the shell's options into `KEVA_…` variables, so that they apply to every command. */
function environment(context: Context, command: Command): Readonly<Record<string, string>> {
  // The shell has inherited those flags already, and its own must win.
  const { [FLAGS_VARIABLE]: _, ...env } = envWithoutOverridden(context, command.opts());
  for (const option of command.options) {
    const name = option.attributeName();
    const value: unknown = command.getOptionValue(name as never);
    if (typeof value !== "string") continue;
    env[`KEVA_${option.name().replaceAll("-", "_").toUpperCase()}`] = value;
  }
  return env;
}

async function piped(context: Context, runLine: RunLine): Promise<void> {
  for await (const { number, text } of readLines(context.stdin.chunks(), LINE_BYTES_MAX)) {
    const words = commandOf(text);
    if (!words.ok) throw new CommandError(`line ${number}: ${words.error}`, EXIT_USAGE);
    if (words.value.length === 0) continue;
    if (ENDING.includes(words.value[0] ?? "")) return;
    const complaint = checkCommand(words.value);
    if (complaint !== null) throw new CommandError(`line ${number}: ${complaint}`, EXIT_USAGE);
    const exitCode = await runLine(words.value);
    if (exitCode !== 0) throw new CommandError(`line ${number} failed`, exitCode);
  }
}

/** Splits a line into words, without a leading `keva`. A `#` comment gives no words. */
function commandOf(line: string): Result<string[], string> {
  if (line.trimStart().startsWith("#")) return ok([]);
  const words = splitWords(line);
  return words.ok && words.value[0] === "keva" ? ok(words.value.slice(1)) : words;
}

/** Why the shell cannot run this command, or null. */
function checkCommand([command = ""]: readonly string[]): string | null {
  if (command.startsWith("-") && command !== "--help") return "a line must begin with a command";
  return EXCLUDED.includes(command) ? `the shell cannot run "keva ${command}"` : null;
}

async function interactive(context: Context, runLine: RunLine, program: Command): Promise<void> {
  const history = new ShellHistory(context);
  while (true) {
    const line = await context.readLine({
      prompt: PROMPT,
      history: history.lines,
      complete: (word, before) => completions(program, word, before),
    });
    if (line === null) return context.stdout.write("\n");
    history.add(line);
    const words = commandOf(line);
    if (words.ok && ENDING.includes(words.value[0] ?? "")) return;
    const complaint = words.ok ? checkCommand(words.value) : words.error;
    if (complaint !== null) context.stderr.write(`keva: ${complaint}\n`);
    else if (words.ok && words.value.length > 0) await runLine(words.value);
  }
}

/** The commands, options and choices that Tab offers for `word`. */
function completions(program: Command, word: string, before: readonly string[]): string[] {
  const { candidates, lead } = analyzeCursorPosition(program, { before, word, after: [] });
  const texts = candidates.map(({ text }) => lead + text);
  if (before.length > 0) return texts.sort();
  return [...texts, ...ENDING.filter((name) => name.startsWith(word))]
    .filter((name) => !name.startsWith("-") && !EXCLUDED.includes(name)).sort();
}
