import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";

/** The code blocks of a page of the manual. */
export function codeOf(page: string, language: string): string[] {
  const text = Deno.readTextFileSync(`${ROOT}/${page}`);
  const blocks = text.matchAll(new RegExp(`^\`\`\`${language}\\n([\\s\\S]*?)^\`\`\`$`, "gm"));
  return [...blocks].map(([, code = ""]) => code);
}

/**
 * Checks the types of all code blocks in `docs/embedding.md`, and runs those that are whole
 * programs. `folder` must be able to import the library, and `deno` must run Deno there.
 */
export async function runEmbeddingPage(
  folder: string,
  deno: (...args: string[]) => Promise<unknown>,
): Promise<void> {
  const programs = codeOf("docs/embedding.md", "ts");
  const whole = programs.filter((code) => code.startsWith("import "));
  assert.ok(whole.length >= 2 && programs.length > whole.length, "the page has changed");
  const files: string[] = [];
  for (const [i, code] of programs.entries()) {
    const file = `${folder}/program${i}.ts`;
    const needed = whole.includes(code) ? "" : `import { KevaNode } from "keva";\n`;
    await Deno.writeTextFile(file, needed + code);
    files.push(file);
  }
  await deno("check", ...files);
  for (const code of whole) await deno("run", "-A", files[programs.indexOf(code)] as string);
}
