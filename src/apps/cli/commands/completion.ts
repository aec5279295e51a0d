/** `keva completion`: prints a shell's completion script, and answers that script's queries. */

import { Argument, Command, Option } from "@commander-js/extra-typings";
import { limits } from "../../../base/mod.ts";
import { answerCompletion, type CommandDefinitionLoader } from "../completion/answer.ts";
import { COMPLETION_SCRIPTS } from "../completion/scripts.ts";
import { SHELLS } from "../completion/typed_line.ts";
import type { Context } from "../context.ts";

const EPILOGUE = `
Tab then completes commands, options, files and profiles. It asks the cluster for keys, members,
leases, tokens, certificates and rules, with the options for the connection that are on the line,
and gives up after a second. Keys are completed up to the next slash. Keys with control characters,
or that are not UTF-8, are left out. The Debian package installs the scripts.

Examples:
  eval "$(keva completion bash)"    in ~/.bashrc
  source <(keva completion zsh)     in ~/.zshrc, after compinit
  keva completion fish | source     in ~/.config/fish/config.fish`;

export function completionCommand(context: Context, load: CommandDefinitionLoader) {
  return new Command("completion")
    .summary("let Tab complete commands and keys in bash, zsh or fish")
    .description("Prints the script with which SHELL completes the command lines of keva.")
    .addArgument(new Argument("<shell>", "your shell").choices(SHELLS))
    .addOption(new Option("--answer", "answer a question of the script").hideHelp())
    .addHelpText("after", EPILOGUE)
    .action(async (shell, options) => {
      if (!options.answer) return context.stdout.write(COMPLETION_SCRIPTS[shell]);
      const question = await context.stdin.read(limits.completionLineBytesMax);
      if (question === null) return;
      const text = new TextDecoder().decode(question);
      context.stdout.write(await answerCompletion(context, { load, shell, text }));
    });
}
