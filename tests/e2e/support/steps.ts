/**
 * Reads the commands in the code blocks of a page, and compares output with what the page shows.
 *
 * - In an `sh` block, each line is a command, up to a comment after two spaces.
 * - In a `console` block, commands have a prompt that may name a machine, as in `host2$ `. The
 *   lines below a command are its output. Without prompts, it is read like an `sh` block.
 * - A block that begins with a file name in a comment, as in `# app.env`, is saved as that file.
 */

export type Block = {
  readonly heading: string;
  readonly language: string;
  readonly lines: readonly string[];
};

export type Step = {
  readonly command: string;
  readonly machine: string | undefined;
  readonly shown: readonly string[];
};

const PROMPT = /^(\w*)\$ |^(\w+)# /;
const HEADING_OR_BLOCK =
  /^#+ (?<title>.*)$|^(?<indent> *)```(?<language>\w*)\n(?<text>[^]*?)^ *```$/gm;

export function blocksOf(markdown: string): Block[] {
  const blocks: Block[] = [];
  let heading = "";
  for (const { groups = {} } of markdown.matchAll(HEADING_OR_BLOCK)) {
    const { title, indent = "", language = "", text = "" } = groups;
    if (title !== undefined) heading = title;
    else {
      const lines = text.trimEnd().split("\n").map((line) => line.slice(indent.length));
      blocks.push({ heading, language, lines });
    }
  }
  return blocks;
}

export function stepsOf({ language, lines }: Block, languages: readonly string[]): Step[] {
  const [, file] = /^# ([\w./-]*\.\w+)$/.exec(lines[0] ?? "") ?? [];
  if (file !== undefined) {
    const command = [`cat > ${file} <<'END'`, ...lines, "END"].join("\n");
    return [{ command, machine: undefined, shown: [] }];
  }
  if (!languages.includes(language)) return [];
  const steps: { command: string; machine: string | undefined; shown: string[] }[] = [];
  const hasPrompts = language === "console" && PROMPT.test(lines[0] ?? "");
  for (const line of lines) {
    const last = steps.at(-1);
    const prompt = hasPrompts ? PROMPT.exec(line) : null;
    const command = line.slice(prompt?.[0].length).replace(/ {2,}#.*$/, "").trim();
    if (last !== undefined && isUnfinished(last.command)) last.command += `\n${line}`;
    else if (last !== undefined && hasPrompts && prompt === null) last.shown.push(line);
    else if (command !== "" && !command.startsWith("#")) {
      steps.push({ command, machine: prompt?.[1] || prompt?.[2], shown: [] });
    }
  }
  return steps;
}

/** Whether a shell would wait for a further line. */
function isUnfinished(command: string): boolean {
  const [, end] = /<<-? ?['"]?(\w+)/.exec(command) ?? [];
  if (end !== undefined) return !command.endsWith(`\n${end}`);
  return /['"]|[\\|]$/.test(command.replaceAll(/\\.|'[^']*'|"(\\.|[^"\\])*"/g, "x"));
}

/**
 * Whether `output` is what a page shows, if it shows any. `…` stands for any part of a line, and alone
 * for any lines. Spaces, empty lines and revisions may differ.
 */
export function isAsShown(output: string, shown: readonly string[]): boolean {
  if (shown.length === 0) return true;
  const pattern = normalLines(shown).map((line) =>
    line === "…" ? "(.*\n)*" : `${line.split("…").map(RegExp.escape).join(".*")}\n`
  );
  const text = normalLines(output.split("\n")).map((line) => `${line}\n`);
  return new RegExp(`^${pattern.join("")}$`).test(text.join(""));
}

function normalLines(lines: readonly string[]): string[] {
  return lines.map((line) =>
    line.trim().replaceAll(/\s+/g, " ")
      .replaceAll(/(?<=revision )\d+|^\d+(?= (put|delete|synced|reset)\b)/g, "N")
  ).filter((line) => line !== "");
}
