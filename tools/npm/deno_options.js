/**
 * How Deno runs the program: in the binary, in the launcher and in the npm package. This is JavaScript,
 * because Node loads it too.
 */

/**
 * By default the heap limit depends on the memory of the machine (2 or 4 GiB). A fixed one makes Keva's
 * limits for data valid on every machine. Semi-spaces of 8 MiB save about 60 MiB of memory at the same
 * speed, because few young objects survive a collection. V8 compiles functions in batches; with larger
 * ones, a short command ends before most of them are compiled, which saves 2 ms. Without the last flag,
 * V8 learns from a burst of slow writes to create the objects of all requests in the old generation,
 * where only full collections free them.
 */
const HEAP_FLAGS = "--max-old-space-size=4096,--max-semi-space-size=8" +
  ",--baseline-batch-compilation-threshold=65536,--no-allocation-site-pretenuring";

/**
 * The garbage that may pile up between full collections grows with the square root of the rate at which
 * it is made. V8's default takes 30 MiB more for a node that writes small values. A fixed share of the
 * heap that saves as much makes writes of large values take up to twice the CPU time.
 */
const GARBAGE_FLAGS = "--sqrt-allocation-limits,--sqrt-allocation-limits-factor=30";

/**
 * A full collection begins when the buffers have grown by 4 %. By default 64 MiB are enough, so the time
 * to load would grow with the square of the data. Buffers then count towards a global limit, near which V8
 * does nothing but collect. It is raised from twice the heap limit to 4 TiB.
 */
const BUFFER_FLAGS = "--external-memory-max-growing-factor=1.04" +
  ",--enforce-global-heap-limit,--maximum-global-heap-limit-factor=1024";

/**
 * Without this, a function with a long loop can be deoptimised at each call while V8 compiles it again,
 * which takes long on a busy machine. Sorting the history then cost a twentieth of all CPU time.
 */
const COMPILER_FLAGS = "--osr-from-maglev=0";

/**
 * For `deno compile` and `deno run`. No file in the working directory configures Deno. The datagram
 * socket for systemd (src/server/platform/process/systemd.ts) needs `--unstable-net`, and a node near its
 * memory limit needs `--expose-gc`.
 */
export const FLAGS = ["--quiet", "--no-config", "--no-lock", "--no-check", "--no-prompt"]
  .concat(
    "--unstable-net",
    `--v8-flags=${HEAP_FLAGS},${GARBAGE_FLAGS},${COMPILER_FLAGS},${BUFFER_FLAGS},--expose-gc`,
  );

/**
 * Adapts the flags to Deno 2.7. Its V8 lacks `GARBAGE_FLAGS` and `COMPILER_FLAGS`, and has to be told to
 * count buffers.
 * @param {readonly string[]} flags
 */
export function forDeno27(flags) {
  const own = "--heap-growing-percent=100,--external-memory-accounted-in-global-limit";
  return flags.map((flag) => flag.replace(`${GARBAGE_FLAGS},${COMPILER_FLAGS}`, own));
}

/**
 * Adds a flag of V8 to the flags of Deno.
 * @param {readonly string[]} flags
 * @param {string} added
 */
export function withV8Flag(flags, added) {
  return flags.map((flag) => flag.startsWith("--v8-flags=") ? `${flag},${added}` : flag);
}

/**
 * Permissions cannot be limited to certain files, addresses and variables, because these depend on the
 * configuration, and only with all of them does Deno show the limits of the control group. Only a few
 * commands start child processes (see src/apps/cli/run.ts). For all others, `main.ts` begins by
 * revoking that permission, and those for native code and remote modules.
 */
export const PERMISSIONS = ["--allow-all"];

/**
 * The variables that Deno and its libraries obey, as patterns of the shell. Users set them for other
 * programs, so they are hidden from Deno. Whole families are named, because each release adds to them.
 */
export const FOREIGN_VARIABLES = [
  ...["DENO", "X_DENO", "NODE", "NPM_CONFIG", "JSR", "OTEL", "RUST", "TOKIO", "SSL_CERT"]
    .map((family) => `${family}_*`),
  "SSLKEYLOGFILE",
  "CDN_LOOP",
  "COMPLETE",
];

// The names of variables have no case on Windows.
const FOREIGN_NAME = new RegExp(`^(${FOREIGN_VARIABLES.join("|").replaceAll("*", ".*")})$`, "i");

/** @param {string} name */
export function isForeignVariable(name) {
  return FOREIGN_NAME.test(name);
}

/**
 * Programs under `keva lock` must get the variables of the user. So for each one that is changed or
 * removed, a variable with this prefix has "=" and its former value, or is empty if it was not set.
 */
export const FORMER_PREFIX = "_KEVA_FORMER_";

/**
 * The variables to set for `deno run` with these flags.
 * @param {readonly string[]} flags
 */
export function variablesFor(flags) {
  return {
    DENO_DISABLE_NODE_SHIM: "1", // Otherwise Deno adds itself as `node` to the PATH of programs.
    DENO_NO_UPDATE_CHECK: "1", // Otherwise Deno asks its download server for a newer version.
    _KEVA_DENO_FLAGS: flags.join(" "), // For child processes; see src/server/platform/process/launcher.ts.
  };
}

/**
 * The environment for `deno run` with these flags.
 * @param {Readonly<Record<string, string | undefined>>} given
 * @param {readonly string[]} flags
 * @returns {Record<string, string | undefined>}
 */
export function environmentFor(given, flags) {
  const own = variablesFor(flags);
  const env = { ...given };
  for (const name of [...Object.keys(given).filter(isForeignVariable), ...Object.keys(own)]) {
    env[FORMER_PREFIX + name] = name in given ? `=${given[name]}` : "";
    delete env[name];
  }
  return { ...env, ...own };
}
