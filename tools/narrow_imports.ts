/**
 * Folders import each other through `mod.ts`, and esbuild loads every file that a `mod.ts` names. So
 * `keva get` would load storage, Raft and the parser of TOML for the few functions with which it reads
 * its profile. This gives the files on that way their own `mod.ts`, with only the exports that they use.
 * If it overlooks a name, esbuild fails the build.
 */

import { dirname, resolve } from "node:path";
import type { Plugin } from "esbuild";

/** More importers would split the bundle into more modules, and each takes time to load. */
const IMPORTERS = /[\\/]src[\\/](server[\\/]host|apps[\\/]cli[\\/](connect|io))[\\/]/;
const FOLDERS = /\/(host|config|storage)\/mod\.ts$/;

export const narrowImports: Plugin = {
  name: "narrow imports",
  setup: ({ onResolve, onLoad }) => {
    onResolve({ filter: FOLDERS }, async ({ path, kind, importer, resolveDir }) => {
      if (kind !== "import-statement" || !IMPORTERS.test(importer)) return undefined;
      const imports = (await Deno.readTextFile(importer)).matchAll(
        /^import \{([^}]*)\} from "(.*)"/gm,
      );
      const names = [...imports].flatMap(([, list = "", from]) =>
        from === path ? namesIn(list) : []
      );
      const pluginData = { file: resolve(resolveDir, path), names };
      return { path: `${path} ${names}`, namespace: "narrow", pluginData };
    });
    onLoad({ filter: /^/, namespace: "narrow" }, async ({ pluginData: { file, names } }) => ({
      contents: exportsFor(names, await Deno.readTextFile(file)),
      resolveDir: dirname(file),
      loader: "ts",
    }));
  },
};

/** The statements of a `mod.ts` that export these names. */
function exportsFor(names: readonly string[], mod: string): string {
  const lists = [...mod.matchAll(/^export \{([^}]*)\} from .*/gm)];
  const all = mod.match(/^export \* from .*/gm) ?? [];
  const statements = names.flatMap((name) =>
    lists.find(([, list = ""]) => namesIn(list).includes(name))?.[0] ?? all
  );
  return [...new Set(statements)].join("\n");
}

/** The names of values in the braces of an import or export, as they are before any `as`. */
function namesIn(list: string): string[] {
  return list.split(",").flatMap((one) => /^\s*(?!type )(\w+)/.exec(one)?.[1] ?? []);
}
