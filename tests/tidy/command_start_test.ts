/** What a short command loads, which decides how long it takes. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { isSingleBinary } from "../../tools/build.ts";
import { bundle, MAIN_MODULE } from "../../tools/bundle.ts";
import { libraryOf } from "../../tools/launcher.ts";
import { ROOT } from "../../tools/paths.ts";

/** Each 20 KB take about a millisecond. */
const CODE_BYTES_MAX = 380_000;
const NODE_MODULES = ["node:buffer", "node:events", "node:os", "node:path", "node:timers"];
const SOURCES_OF_NODES = /^src\/(node\/|state\/|api\/|server\/(\w+\.ts|config\/schema))/;

/** The launcher adds these to the bundle. */
const CACHE_FILLERS = ["all.js", "fill_cache.js"];

const STATIC_IMPORT = /(?:from|import) ?"(?:\.\/|(?=node:))([^"]+)"/g;
/** Deno reads these files before it runs any of them. */
const NAMED_FILE = /(?:from|import) ?\(?"\.\/([^"]+)"/g;

/** Ends with 0 in place of the first request, unless `process` is used before. */
const PROBE = `
Object.defineProperty(globalThis, "process", { get: () => Deno.exit(9) });
globalThis.fetch = () => Deno.exit(0);
await import("./${MAIN_MODULE}");
Deno.exit(8);`;

/** Bundling takes ten seconds, so this reads the result of the build if that is a launcher. */
async function launcherBundle(): Promise<Map<string, Uint8Array>> {
  const library = libraryOf(`${ROOT}/dist/keva`);
  if (isSingleBinary() || !existsSync(library)) {
    return await bundle(ROOT, "main.ts", { shortNames: true, defersModules: true });
  }
  const names = [...Deno.readDirSync(library)].map(({ name }) => name)
    .filter((name) => /\.js(\.map)?$/.test(name) && !CACHE_FILLERS.includes(name));
  return new Map(names.map((name) => [name, Deno.readFileSync(`${library}/${name}`)]));
}

Deno.test("the bundle of the command line", async (test) => {
  const files = await launcherBundle();
  const textOf = (name: string) => new TextDecoder().decode(files.get(name));
  const modules = [...files.keys()].filter((name) => name.endsWith(".js"));
  const reachedBy = (command: string, pattern: RegExp): string[] => {
    const entry = modules.find((name) => name.startsWith(`${command}-`));
    const names = new Set([MAIN_MODULE, entry ?? assert.fail(`no module for ${command}`)]);
    for (const name of names) {
      for (const [, next = ""] of textOf(name).matchAll(pattern)) names.add(next);
    }
    return [...names].sort();
  };

  await test.step("lets Deno read little for get and put, and nothing of a node", () => {
    for (const command of ["get", "put"]) {
      const read = reachedBy(command, NAMED_FILE);
      const bytes = read.reduce((sum, name) => sum + textOf(name).length, 0);
      assert.ok(bytes <= CODE_BYTES_MAX, `${command} reads ${bytes} bytes`);
      const sources: string[] = read.flatMap((name) => JSON.parse(textOf(`${name}.map`)).sources);
      assert.deepEqual(sources.filter((path) => SOURCES_OF_NODES.test(path)), []);
      const builtIn = reachedBy(command, STATIC_IMPORT).filter((name) => name.startsWith("node:"));
      assert.deepEqual(builtIn.filter((name) => !NODE_MODULES.includes(name)), []);
    }
  });

  await test.step("lets Deno read all for commands that may outlive the files", () => {
    for (const command of ["serve", "init", "join", "replica", "run", "lock", "watch"]) {
      assert.deepEqual(reachedBy(command, NAMED_FILE), modules.toSorted(), command);
    }
  });

  await test.step("sends a request without loading node:process", async () => {
    const directory = await Deno.makeTempDir();
    try {
      for (const [name, content] of files) await Deno.writeFile(`${directory}/${name}`, content);
      await Deno.writeTextFile(`${directory}/probe.js`, PROBE);
      const { code, stderr } = await new Deno.Command(Deno.execPath(), {
        args: ["run", "-A", "--no-config", "probe.js", "get", "key", "-e", "127.0.0.1:1"],
        cwd: directory,
        clearEnv: true,
        env: { DENO_DIR: `${directory}/cache`, DENO_NO_UPDATE_CHECK: "1" },
      }).output();
      assert.equal(code, 0, new TextDecoder().decode(stderr));
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
});
