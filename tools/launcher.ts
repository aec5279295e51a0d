/**
 * Writes the launcher, which replaces the binary where no runtime for `deno compile` can be had. It is
 * a shell script that becomes Deno by `exec`. Deno and the bundle are in a folder next to it.
 */

import { MAIN_MODULE } from "./bundle.ts";
import { FOREIGN_VARIABLES, FORMER_PREFIX, variablesFor, withV8Flag } from "./npm/deno_options.js";

const CACHE_FILLER = "fill_cache.js";

/** The folder that belongs to the launcher at `path`. */
export function libraryOf(path: string): string {
  return `${path}.lib`;
}

export async function writeLauncher(
  path: string,
  { files, flags }: { files: Map<string, Uint8Array>; flags: readonly string[] },
): Promise<void> {
  const library = libraryOf(path);
  await Deno.mkdir(`${library}/cache`, { recursive: true });
  for (const [name, content] of files) await Deno.writeFile(`${library}/${name}`, content);
  await writeCacheFiller(library, [...files.keys()].filter((name) => name.endsWith(".js")));
  // Otherwise the package.json of a folder further up would decide what kind of modules these are.
  await Deno.writeTextFile(`${library}/package.json`, `{ "type": "module" }\n`);
  // With its own Deno, the launcher survives `npm ci` and can be moved.
  const deno = `${library}/deno`;
  // Deno sets a given mode without regard to the umask.
  const mode = 0o777 & ~Deno.umask();
  const copy = async () => Deno.writeFile(deno, await Deno.readFile(Deno.execPath()), { mode });
  // A link has the mode of the original, which others may be able to change.
  if ((((await Deno.stat(Deno.execPath())).mode ?? 0) & 0o022) !== 0) await copy();
  else await Deno.link(Deno.execPath(), deno).catch(copy);
  await Deno.writeTextFile(path, script(flags), { mode });
}

/**
 * The program that fills the cache. None of our modules runs, because the first one throws.
 *
 * Deno caches the parts of its own runtime when they are first used, so this uses those that commands
 * and nodes need. Its caches are SQLite databases. Deno leaves new entries in their write-ahead logs,
 * and every start would read these megabytes again, so a checkpoint empties them.
 */
const FILLER_CODE = `await import("./all.js").catch(() => {});
await (await fetch("data:,")).text();
for (const name of ["crypto", "fs", "net", "tls", "worker_threads", "zlib"]) {
  process.getBuiltinModule(name);
}
const { DatabaseSync } = await import("node:sqlite");
await new Promise((resolve) => setTimeout(resolve));
const cache = Deno.env.get("DENO_DIR");
for (const { name } of Deno.readDirSync(cache)) {
  if (!name.endsWith("-wal")) continue;
  try {
    const database = new DatabaseSync(\`\${cache}/\${name.replace(/-wal$/, "")}\`);
    database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    database.close();
  } catch {
    // The cache works all the same.
  }
}
`;

async function writeCacheFiller(library: string, modules: readonly string[]): Promise<void> {
  const imports = ["data:text/javascript,throw 0", ...modules.map((name) => `./${name}`)]
    .map((specifier) => `import "${specifier}";\n`);
  await Deno.writeTextFile(`${library}/all.js`, imports.join(""));
  await Deno.writeTextFile(`${library}/${CACHE_FILLER}`, FILLER_CODE);
}

/**
 * Deno parses and compiles every module at each start, which doubles its time, unless it finds the
 * result in its cache. That is in the library, so that it serves all users, also a service that may not
 * write there. Its entries are valid for one path, so the first run at a path fills it if it may.
 *
 * The cache has only the functions that V8 compiled while it loaded a module, so it is told to compile
 * all of them. That saves a sixth of a node's start, for 5 MiB.
 */
function script(common: readonly string[]): string {
  const flags = withV8Flag(common, "--no-lazy");
  const variables = Object.entries(variablesFor(flags))
    .map(([name, value]) => `export ${name}='${value}'`);
  const former = ["DENO_DIR", ...Object.keys(variablesFor(flags))]
    .map((name) => `export ${FORMER_PREFIX}${name}="\${${name}+=$${name}}"`);
  return `#!/bin/sh
# Runs Keva on Deno. Both are in the folder ${libraryOf("keva")} next to this file.
keva_path=$0
case $0 in
  [!/]* | */../*) keva_path=$(command -p readlink -f -- "$0") ;;
  *) [ -L "$0" ] && keva_path=$(command -p readlink -f -- "$0") ;;
esac
keva_library=${libraryOf("$keva_path")}
if [ ! -x "$keva_library/deno" ]; then
  printf 'keva: this launcher cannot run %s; copy that folder with it, or use a symbolic link.\\n' \\
    "$keva_library/deno" >&2
  exit 1
fi
${former.join("\n")}
# A shell cannot list the names alone. A word of a value does no harm, as it names no variable.
set -f
for keva_word in $(export -p); do
  case $keva_word in ${FOREIGN_VARIABLES.map((name) => `${name}=*`).join(" | ")})
    keva_name=\${keva_word%%=*}
    case $keva_name in *[!A-Za-z0-9_]*) continue ;; esac
    eval "[ -z \\"\\\${$keva_name+set}\\" ] || export ${FORMER_PREFIX}$keva_name=\\"=\\$$keva_name\\""
    unset "$keva_name" ;;
  esac
done
set +f
# Some shells drop variables such as log.level, but the program of "keva run" must get them.
case " $* " in *" -- "*)
  export _KEVA_DROPPED="$(
    { LC_ALL=C command -p grep -azv '^[A-Za-z_][A-Za-z0-9_]*=' "/proc/$$/environ" |
      command -p base64; } 2> /dev/null
  )"
  # Linux starts no program with a longer variable.
  [ "\${#_KEVA_DROPPED}" -lt 130000 ] || unset _KEVA_DROPPED ;;
esac
export DENO_DIR="$keva_library/cache"
${variables.join("\n")}
keva_filled=$DENO_DIR/filled$keva_library
if [ ! -d "$keva_filled/done" ] && { [ -w "$DENO_DIR" ] || [ -w "$keva_library" ]; }; then (
  # The cache holds only compiled code, and a service of another user has to read it.
  umask 022
  command -p mkdir -p "$keva_filled" 2> /dev/null && [ -w "$keva_filled" ] &&
    "$keva_library/deno" run ${
      flags.join(" ")
    } "$keva_library/${CACHE_FILLER}" < /dev/null > /dev/null 2>&1 &&
    command -p mkdir -p "$keva_filled/done" 2> /dev/null
) fi
exec "$keva_library/deno" run ${flags.join(" ")} "$keva_library/${MAIN_MODULE}" "$@"
`;
}
