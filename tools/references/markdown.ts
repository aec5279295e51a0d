/** Parts of generated pages. */

export function generatedFrom(sources: string): string {
  return `<!-- Do not edit: \`deno task docs\` writes this page from ${sources}. -->`;
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "-"), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)
    .join("\n");
}

export function code(text: string): string {
  return `\`${text}\``;
}
