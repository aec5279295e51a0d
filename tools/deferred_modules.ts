/**
 * Keeps `deno run` from reading the whole program for a short command. Before it starts a module, Deno
 * reads and analyses every file that an `import()` with a literal path leads to. That is a fifth of the
 * time of `keva get`, which runs few of them.
 *
 * A process that stays needs just that, because it may load a module after an upgrade has removed the
 * file. So all other commands import a module that names every file.
 */

import { basename } from "node:path";
import type { Metafile, OutputFile } from "esbuild";

const COMMAND = /^src\/apps\/cli\/commands\//;
/** These load nothing more after their first request. */
const SHORT_COMMAND = /^src\/apps\/cli\/commands\/(get|put|delete|list|txn)\.ts$/;

const INDEX_MODULE = "index.js";

/** Returns the code of the modules by name, which replaces that of the bundle. */
export function deferModules(
  { outputFiles, metafile }: { outputFiles: OutputFile[]; metafile: Metafile },
): Map<string, string> {
  const modules = new Map(
    outputFiles.filter(({ path }) => path.endsWith(".js")).map((
      { path, text },
    ) => [basename(path), text]),
  );
  const imports = [...modules.keys()].map((name) => `import("./${name}")`);
  const result = new Map([[INDEX_MODULE, `export default () => [${imports.join(", ")}];\n`]]);
  for (const [path, { entryPoint = "" }] of Object.entries(metafile.outputs)) {
    const code = modules.get(basename(path));
    if (code === undefined) continue;
    const mayStay = COMMAND.test(entryPoint) && !SHORT_COMMAND.test(entryPoint);
    // Additions come last and the new paths are as long as the old, so the source map stays right.
    const hidden = code.replace(
      /\bimport\("\.\/([\w-]+)\.js"\)/g,
      (call, name) => modules.has(`${name}.js`) ? `import($file\`${name}\`)` : call,
    );
    result.set(
      basename(path),
      hidden.replace(
        /^(?=\/\/# sourceMappingURL=)/m,
        () =>
          (hidden === code ? "" : "function $file([name]){return `./${name}.js`}\n") +
          (mayStay ? `import"./${INDEX_MODULE}";\n` : ""),
      ),
    );
  }
  return result;
}
