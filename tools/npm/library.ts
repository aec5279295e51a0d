/** Lays out a library for both `import` and `require`, with its types. */

import { posix } from "node:path";
import { bundleClient } from "../bundle.ts";
import { ROOT } from "../paths.ts";

const RELATIVE_IMPORT = /(?<=(?:from |import[ (])")(\.[^"]*)\.ts(?=")/g;

type File = { readonly path: string; readonly content: string };

/** `NAME.js`, `NAME.cjs` and their declarations, from those that `build.ts` has written. */
export async function libraryFiles(name: string, entry: string): Promise<File[]> {
  const module = entry.replace(/\.ts$/, "");
  // Both forms share their declarations, or a client of one would not fit the type of the other.
  const types = '/// <reference lib="es2020" />\n/// <reference lib="esnext.disposable" />\n' +
    `export * from "./types/${module}.cjs";\n`;
  return [
    { path: `${name}.js`, content: (await bundleClient(ROOT, { entry })).code },
    {
      path: `${name}.cjs`,
      content: (await bundleClient(ROOT, { entry, format: "cjs" })).code,
    },
    { path: `${name}.d.ts`, content: types },
    { path: `${name}.d.cts`, content: types },
    ...declarationsFor(module),
  ];
}

/** The declarations of `entry` and of what it imports, as CommonJS, which both forms can import. */
function declarationsFor(entry: string): File[] {
  const modules = new Set([entry]);
  const files: File[] = [];
  for (const module of modules) {
    const text = Deno.readTextFileSync(`${ROOT}/dist/npm/types/${module}.d.ts`);
    files.push({ path: `types/${module}.d.cts`, content: text.replace(RELATIVE_IMPORT, "$1.cjs") });
    for (const [, path = ""] of text.matchAll(RELATIVE_IMPORT)) {
      modules.add(posix.join(posix.dirname(module), path));
    }
  }
  return files;
}
