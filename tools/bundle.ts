/**
 * Bundles main.ts and its imports into one JavaScript module. Code that is loaded on demand goes into
 * separate modules, so that processes which do not need it save memory.
 *
 * `deno compile` embeds the bundle, because from this directory it would embed all of node_modules.
 * Source maps are separate files, which the runtime reads only for stack traces. It would decode inline
 * ones at each start.
 */

import { builtinModules, isBuiltin } from "node:module";
import { basename } from "node:path";
import { build, type BuildOptions, type Plugin, stop, transform } from "esbuild";
import { deferModules } from "./deferred_modules.ts";
import {
  type BundledPackage,
  denoPackage,
  LICENSES,
  licensesOf,
  packagesOf,
  usedInputs,
} from "./licenses.ts";
import { narrowImports } from "./narrow_imports.ts";
import { buildPage, PAGE_MODULE } from "./page.ts";
import { linesOnly } from "./source_lines.ts";

/** Adds the prefix `node:`, which some packages omit. */
const NODE_MODULES = Object.fromEntries(
  builtinModules.filter((name) => !name.startsWith("node:")).map((name) => [name, `node:${name}`]),
);

/** CommonJS packages load `node:` modules with `require`, which ES modules do not have. */
const requiredNodeModules: Plugin = {
  name: "required node modules",
  setup: ({ onResolve, onLoad }) => {
    onResolve(
      { filter: /^/ },
      ({ path, kind }) =>
        kind === "require-call" && isBuiltin(path) ? { path, namespace: "required" } : undefined,
    );
    onLoad({ filter: /^/, namespace: "required" }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule("${path}");`,
    }));
  },
};

/**
 * Every command loads Commander, which needs only `node:events` to parse arguments. Its other modules
 * are loaded at their first use, because they bring a large part of Deno's support for Node.
 */
const lazyCommander: Plugin = {
  name: "lazy commander",
  setup: ({ onResolve, onLoad }) => {
    onResolve(
      { filter: /^node:/ },
      ({ path, importer }) =>
        path !== "node:events" && /[\\/]commander[\\/]lib[\\/]/.test(importer)
          ? { path, namespace: "lazy" }
          : undefined,
    );
    onLoad({ filter: /^/, namespace: "lazy" }, ({ path }) => ({
      contents: `const get = (_, name) => process.getBuiltinModule("${path}")[name];
        export default new Proxy({}, { get });
        export const stripVTControlCharacters = (text) => get(0, "stripVTControlCharacters")(text);`,
    }));
  },
};

/** A source map with a single position. */
const EMPTY_MAP = "data:application/json;base64," +
  btoa(JSON.stringify({ version: 3, sources: [""], mappings: "AAAA" }));

/** The files of packages by path, for further bundles of this process. */
const minified = new Map<string, string>();

/**
 * Shortens the names inside of packages, and leaves packages out of the source maps, where they would
 * be the largest part. The program reads all embedded files at each start.
 */
const smallPackages: Plugin = {
  name: "small packages",
  setup: ({ onLoad }) =>
    onLoad({ filter: /[\\/]node_modules[\\/].*\.[cm]?js$/ }, async ({ path }) => {
      if (!minified.has(path)) {
        const original = await Deno.readTextFile(path);
        minified.set(path, (await transform(original, { minify: true, target: "esnext" })).code);
      }
      return { contents: `${minified.get(path)}\n//# sourceMappingURL=${EMPTY_MAP}`, loader: "js" };
    }),
};

/** Puts the web page into its module, and adds the sources of the page to `inputs`. */
function embeddedPage(root: string, inputs: string[]): Plugin {
  return {
    name: "embedded page",
    setup: ({ onLoad }) =>
      onLoad({ filter: PAGE_MODULE }, async () => {
        const page = await buildPage(root);
        inputs.push(...page.inputs);
        return { contents: `export const files = ${JSON.stringify(page.files)};`, loader: "js" };
      }),
  };
}

/** What a bundle depends on. Packages are represented by package-lock.json. */
export const BUNDLE_INPUTS = [
  "main.ts",
  "src",
  "deno.json",
  "package.json",
  "package-lock.json",
  "tools/bundle.ts",
  "tools/deferred_modules.ts",
  "tools/licenses.ts",
  "tools/narrow_imports.ts",
  "tools/npm/deno_options.js",
  "tools/page.ts",
  "tools/paths.ts",
  "tools/source_lines.ts",
];

/** The name of the module that imports the others. */
export const MAIN_MODULE = "main.js";

export type BundleOptions = {
  /**
   * Shortens the names of functions and classes, so that commands start a few milliseconds earlier. A
   * library has to keep them, because its users see them.
   */
  readonly shortNames?: boolean;
  /** For the command line under `deno run`. `deno compile` would not find the deferred modules. */
  readonly defersModules?: boolean;
  /** The version of Deno that the licences name, if it is not the pinned one. */
  readonly denoVersion?: string;
  /** More entry points, which share code with the first. They keep the names of their files. */
  readonly others?: readonly string[];
};

/** Modules, source maps and licences by name. They do not depend on the location of `root`. */
export async function bundle(
  root: string,
  entry: string,
  options: BundleOptions = {},
): Promise<Map<string, Uint8Array>> {
  return (await bundleWithPackages(root, entry, options)).files;
}

/** Like {@link bundle}, and also returns the packages of which the bundle has code. */
export async function bundleWithPackages(
  root: string,
  entry: string,
  { shortNames = false, defersModules = false, denoVersion, others = [] }: BundleOptions = {},
): Promise<{ files: Map<string, Uint8Array>; packages: BundledPackage[] }> {
  const pageInputs: string[] = [];
  try {
    const result = await build({
      absWorkingDir: root,
      entryPoints: [
        { in: entry, out: MAIN_MODULE.replace(".js", "") },
        ...others.map((path) => ({ in: path, out: basename(path, ".ts") })),
      ],
      outdir: ".", // Not written: it makes the paths in the source map relative to `root`.
      write: false,
      metafile: true,
      bundle: true,
      splitting: true,
      format: "esm",
      platform: "node",
      mainFields: ["module", "main"], // Of ES modules esbuild leaves out what nobody uses.
      alias: NODE_MODULES,
      target: "esnext",
      // Saves 9 MiB of memory: V8 stores a string with two bytes per character if it has a character
      // beyond Latin-1, as some comments do.
      charset: "ascii",
      minifyWhitespace: true,
      minifySyntax: shortNames,
      minifyIdentifiers: shortNames,
      sourcemap: "linked",
      sourcesContent: false,
      plugins: [
        requiredNodeModules,
        lazyCommander,
        narrowImports,
        smallPackages,
        embeddedPage(root, pageInputs),
      ],
      logLevel: "warning",
    });
    const packages = packagesOf(root, usedInputs(result.metafile).concat(pageInputs));
    const licenses = licensesOf([...packages, denoPackage(root, denoVersion)]);
    const files = new Map(
      result.outputFiles.map(({ path, text, contents }) => [
        basename(path),
        path.endsWith(".map") ? thinMap(text) : contents,
      ]),
    ).set(LICENSES, new TextEncoder().encode(licenses));
    if (defersModules) {
      for (const [name, code] of deferModules(result)) {
        files.set(name, new TextEncoder().encode(code));
      }
    }
    return { files, packages };
  } finally {
    await stop();
  }
}

export const CLIENT_ENTRY = "src/client/public.ts";

/** Jest refuses `import()` in CommonJS, which has no `import.meta` either; `createRequire` takes a path too. */
const COMMON_JS: BuildOptions = {
  platform: "node",
  supported: { "dynamic-import": false },
  define: { "import.meta.url": "__filename" },
  banner: { js: '"use strict";' },
};

/** The client library as one module, which runs on Deno, Node and Bun, and in browsers. */
export async function bundleClient(
  root: string,
  { entry = CLIENT_ENTRY, format = "esm" }: { entry?: string; format?: "esm" | "cjs" } = {},
): Promise<{ code: string; packages: BundledPackage[] }> {
  try {
    const { outputFiles, metafile } = await build({
      absWorkingDir: root,
      ...format === "cjs" && COMMON_JS,
      entryPoints: [entry],
      external: ["node:*"],
      write: false,
      metafile: true,
      bundle: true,
      format,
      target: "es2022",
      logLevel: "warning",
    });
    const code = outputFiles.map(({ text }) => text).join("");
    return { code, packages: packagesOf(root, usedInputs(metafile)) };
  } finally {
    await stop();
  }
}

function thinMap(text: string): Uint8Array {
  const { version, sources, mappings } = JSON.parse(text);
  const map = { version, sources, names: [], mappings: linesOnly(mappings) };
  return new TextEncoder().encode(JSON.stringify(map));
}
