/**
 * Builds the content of the npm package: the program and the library as JavaScript, and their types. npm
 * runs this before it packs the package.
 */

import { bundle, BUNDLE_INPUTS, CLIENT_ENTRY } from "../bundle.ts";
import { skipRuntimeTeardown } from "../exit.ts";
import { fingerprint, restrictUmask, ROOT } from "../paths.ts";
import { libraryFiles } from "./library.ts";

const OUTPUT = `${ROOT}/dist/npm`;
const NODE_ENTRY = "tools/npm/node_library.ts";
const STAMP = `${ROOT}/dist/.npm.stamp`;

/** Writes the command line and the library with the node, both for Deno. */
async function writePrograms(): Promise<void> {
  for (const [entry, folder] of [["main.ts", "cli"], ["src/mod.ts", "deno"]] as const) {
    await Deno.mkdir(`${OUTPUT}/${folder}`, { recursive: true });
    const options = folder === "deno"
      ? { others: ["tools/npm/cluster_host.ts"] }
      : { defersModules: true };
    for (const [name, code] of await bundle(ROOT, entry, options)) {
      await Deno.writeFile(`${OUTPUT}/${folder}/${name}`, code);
    }
  }
}

async function writeTypes(): Promise<void> {
  const { code, stdout } = await new Deno.Command("node", {
    args: [`${ROOT}/node_modules/typescript/lib/tsc.js`]
      .concat("--declaration", "--emitDeclarationOnly", "--allowImportingTsExtensions")
      .concat("--target", "esnext", "--module", "nodenext", "--lib", "esnext,dom,dom.iterable")
      .concat("--strict", "--exactOptionalPropertyTypes", "--types", "node", "--noCheck")
      .concat("--rootDir", ROOT, "--outDir", `${OUTPUT}/types`, "src/mod.ts", NODE_ENTRY),
    cwd: ROOT,
  }).output();
  if (code !== 0) throw new Error(`Cannot write types: ${new TextDecoder().decode(stdout)}`);
}

/** Covers the output too, to notice files that were changed or deleted. */
function stamp(): string {
  return fingerprint([...BUNDLE_INPUTS, "tools/npm", "dist/npm"]);
}

skipRuntimeTeardown();
// `npm ci` in a clone also runs this script, but only packing needs the files. An installation from
// git runs it twice.
const isNeeded = Deno.env.get("npm_command") !== "ci" &&
  await Deno.readTextFile(STAMP).catch(() => "") !== stamp();
if (isNeeded) {
  restrictUmask();
  await Deno.remove(OUTPUT, { recursive: true }).catch(() => {});
  await writePrograms();
  await writeTypes();
  for (const [name, entry] of [["client", CLIENT_ENTRY], ["node", NODE_ENTRY]] as const) {
    for (const { path, content } of await libraryFiles(name, entry)) {
      await Deno.writeTextFile(`${OUTPUT}/${path}`, content);
    }
  }
  await Deno.writeTextFile(STAMP, stamp());
}
