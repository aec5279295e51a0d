/** The build on a machine that cannot reach Deno's download server, and the launcher that it writes. */

import assert from "node:assert/strict";
import manifest from "../../package.json" with { type: "json" };
import { isSingleBinary } from "../../tools/build.ts";
import { ROOT } from "../../tools/paths.ts";
import { LINUX, need, program, ROOT_USER, testWith } from "../support/needs.ts";
import { BINARY, clusterTest, SINGLE_BINARY } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { output, printed } from "./support/process.ts";
import { copyTree } from "./support/tree.ts";

const VERSION = `${manifest.version}\n`;
const NOBODY = 100_124;

/** The third-party runtime exists for this platform only. */
const LINUX_X64 = need("Linux on x64", () => Deno.build.target === "x86_64-unknown-linux-gnu");

/** A command that the test adds to main.ts. It shows how the program has run. */
const PROBE =
  `if (Deno.args[0] === "probe") onunload = () => console.log(JSON.stringify({ pid: Deno.pid, \
args: Deno.args, ffi: Deno.permissions.querySync({ name: "ffi" }).state, stack: Error().stack }));\n`;

type Build = (
  flags?: string[],
  env?: Record<string, string>,
) => Promise<{ code: number; text: string }>;

/** A copy of the project, in which the proxy refuses every download and npm only notes its call. */
async function withProject(run: (root: string, build: Build) => Promise<void>): Promise<void> {
  const root = await Deno.realPath(await Deno.makeTempDir({ prefix: "keva's build " }));
  const proxy = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const refusing = Array.fromAsync(proxy, (connection) => connection.close());
  const build: Build = async (flags = [], env = {}) => {
    const { code, stdout, stderr } = await output("sh", {
      args: ["-c", 'umask 0; exec "$0" run -A tools/build.ts "$@"', Deno.execPath(), ...flags],
      cwd: root,
      env: {
        DENORT_BIN: "",
        DENO_DIR: `${root}/deno`,
        HTTPS_PROXY: `http://127.0.0.1:${proxy.addr.port}`,
        NO_PROXY: "localhost",
        PATH: `${root}/bin:${Deno.env.get("PATH")}`,
        ...env,
      },
    });
    return { code, text: textOf(stdout) + stderr };
  };
  try {
    copyTree(ROOT, root);
    await Deno.symlink(`${ROOT}/node_modules`, `${root}/node_modules`);
    await Deno.mkdir(`${root}/bin`);
    await Deno.writeTextFile(`${root}/bin/npm`, "#!/bin/sh\n: > npm-was-called; exit 1\n", {
      mode: 0o755,
    });
    await run(root, build);
  } finally {
    proxy.close();
    await refusing;
    await Deno.remove(root, { recursive: true });
  }
}

function names(directory: string): string[] {
  return [...Deno.readDirSync(directory)].map(({ name }) => name);
}

testWith(
  "the build writes a launcher if it has no runtime",
  [LINUX_X64],
  (test) =>
    withProject(async (root, build) => {
      await Deno.writeTextFile(`${root}/main.ts`, PROBE + Deno.readTextFileSync(`${ROOT}/main.ts`));
      const { code, text } = await build();
      assert.equal(code, 0, text);
      const writable = ["dist", "-perm", "/022"];
      assert.equal(await printed("find", { args: writable, cwd: root }), "", "only by its owner");
      assert.match(text, /a launcher .*\n.*DENORT_BIN.*\n.* build --third-party-runtime\n/);
      assert.ok(!names(root).includes("npm-was-called"));
      const keva = `${root}/dist/keva`;
      assert.equal(isSingleBinary(keva), false);
      assert.equal((await build()).text, "dist/keva is up to date\n");

      await test.step("it becomes Deno, with the binary's permissions and source maps", async () => {
        const args = ["probe", "--", "", "a  b", "*", "$HOME", "--help"];
        const child = new Deno.Command(keva, { args, stdout: "piped", stderr: "null" }).spawn();
        const [line = ""] = textOf((await child.output()).stdout).split("\n");
        const { stack, ...probe } = JSON.parse(line);
        assert.deepEqual(probe, { pid: child.pid, args, ffi: "prompt" });
        assert.match(stack, /\/main\.ts:1:/);
      });

      await test.step("it ignores foreign settings, and leaves no files behind", async () => {
        const cwd = `${root}/foreign`;
        const files = [".npmrc", "deno.json", "deno.lock", "package.json", "tsconfig.json"];
        await Deno.mkdir(cwd);
        for (const name of files) await Deno.writeTextFile(`${cwd}/${name}`, "{");
        await Deno.writeTextFile(`${root}/dist/package.json`, `{ "type": "commonjs" }`);
        const env = { HOME: cwd, NODE_OPTIONS: "--require ./none.js", DENO_V8_FLAGS: "--none" };
        assert.equal(await printed(keva, { args: ["--version"], cwd, env }), VERSION);
        assert.deepEqual(names(cwd).sort(), files);
      });

      await test.step("it works through links and relative paths, and after a move", async () => {
        await Deno.rename(`${root}/dist`, `${root}/moved`);
        await Deno.symlink("../moved/keva", `${root}/bin/link`);
        await Deno.symlink(`${root}/bin/link`, `${root}/bin/keva`);
        await Deno.symlink(`${root}/moved/keva.lib`, `${root}/bin/lib`);
        const script = `PATH=$PWD/bin; keva -V; moved/keva -V; "$PWD/bin/lib/../keva" -V`;
        assert.equal(await printed("sh", { args: ["-ec", script], cwd: root }), VERSION.repeat(3));
        // A service may not write the cache, so the first command compiles its modules too.
        const cached = "grep -l moved/keva.lib/serve- moved/keva.lib/cache/v8_code_cache*";
        assert.match(await printed("sh", { args: ["-c", cached], cwd: root }), /v8_code_cache/);
      });

      await test.step("the cache has parts of the runtime, and short write-ahead logs", async () => {
        const script = `cd moved/keva.lib/cache; grep -l ext:deno_fetch/26_fetch.js v8_code_cache_v2
          find . -name '*-wal' -size +1000k`;
        assert.equal(
          await printed("sh", { args: ["-ec", script], cwd: root }),
          "v8_code_cache_v2\n",
        );
      });

      await test.step("other users can read a cache that was filled under a strict umask", async () => {
        const script = `cd moved/keva.lib; rm -r cache; umask 077; ../keva -V
          find cache ! -perm -o=r`;
        assert.equal(await printed("sh", { args: ["-ec", script], cwd: root }), VERSION);
      });

      await test.step("the next run fills the cache if the first one was interrupted", async () => {
        const script = `cd moved/keva.lib; rm -r cache/filled
          echo 'Deno.kill(Deno.pid, "SIGKILL")' > fill_cache.js; ../keva -V > /dev/null 2>&1
          echo 'Deno.writeTextFileSync("runs", "x", { append: true })' > fill_cache.js
          ../keva -V; ../keva -V; cat runs`;
        const text = await printed("sh", { args: ["-ec", script], cwd: root });
        assert.equal(text, `${VERSION.repeat(2)}x`);
      });

      await test.step("a copy without its folder says what is missing", async () => {
        await Deno.copyFile(`${root}/moved/keva`, `${root}/copy`);
        const { code, stderr } = await output(`${root}/copy`, { args: ["--version"] });
        assert.equal(code, 1);
        assert.match(
          stderr,
          /^keva: this launcher cannot run .*\/copy\.lib\/deno; copy that folder/,
        );
      });
    }),
);

testWith(
  "the build takes the third-party runtime only on request",
  [LINUX_X64],
  () =>
    withProject(async (root, build) => {
      const allowed = { KEVA_THIRD_PARTY_RUNTIME: "1" };
      const refusals = [
        [["--official-only"], allowed, /Cannot get the official runtime/],
        [["--target", "aarch64-apple-darwin"], allowed, /Cannot get the official runtime/],
        [["--official-only", "--third-party-runtime"], {}, /exclude each other/],
        [[], { KEVA_THIRD_PARTY_RUNTIME: "no" }, /is "no"; allowed: 1, 0/],
      ] as const;
      for (const [flags, env, message] of refusals) {
        const { code, text } = await build([...flags], env);
        assert.equal(code, 1, text);
        assert.match(text, message);
      }
      assert.ok(!names(root).includes("npm-was-called"));

      // A changed copy in the cache does not count.
      await Deno.mkdir(`${root}/dist/.cache`, { recursive: true });
      await Deno.writeTextFile(`${root}/dist/.cache/denort-2.7.14`, "changed");
      for (const ask of [() => build(["--third-party-runtime"]), () => build([], allowed)]) {
        assert.match((await ask()).text, /Cannot download \S+ from the npm registry/);
        await Deno.remove(`${root}/npm-was-called`);
      }
    }),
);

testWith(
  "the build fails if its result is not Keva",
  [LINUX],
  () =>
    withProject(async (root, build) => {
      await Deno.writeTextFile(`${root}/main.ts`, ""); // Saves the time for the bundle.
      const { code, text } = await build([], { DENORT_BIN: Deno.execPath() });
      assert.equal(code, 1, text);
      assert.match(text, /--version" gave "deno .*DENORT_BIN must name denort/);
      assert.deepEqual(names(`${root}/dist`), []);
    }),
);

// CI runs this file twice, because other tests in it need a single binary. So both kinds are compared.
testWith(
  "equal sources give equal programs",
  [program("diff", "diff", "--version")],
  () =>
    withProject(async (root) => {
      // Through a link, the packages would have other paths in the source maps.
      await Deno.remove(`${root}/node_modules`);
      await printed("cp", { args: ["-RP", `${ROOT}/node_modules/`, `${root}/node_modules`] });
      await Deno.mkdir(`${root}/dist`);
      await Deno.mkdir(`${ROOT}/dist/.cache`, { recursive: true });
      await Deno.symlink(`${ROOT}/dist/.cache`, `${root}/dist/.cache`); // Saves a download.
      const env = { KEVA_THIRD_PARTY_RUNTIME: Deno.env.get("KEVA_THIRD_PARTY_RUNTIME") ?? "" };
      await printed(Deno.execPath(), { args: ["run", "-A", "tools/build.ts"], cwd: root, env });
      for (const name of isSingleBinary() ? ["keva"] : ["keva", "keva.lib"]) {
        const args = ["-rq", "-x", "cache", `${ROOT}/dist/${name}`, `${root}/dist/${name}`];
        const { code, stdout, stderr } = await output("diff", { args });
        assert.equal(code, 0, textOf(stdout) + stderr);
      }
    }),
);

clusterTest("the program runs as a user without a name, a home directory or variables", {
  needs: [ROOT_USER],
  nodes: 1,
}, async ({ cluster: { directory: cwd } }) => {
  // That user may not be able to reach the program in its place.
  const files = isSingleBinary(BINARY) ? [BINARY] : [BINARY, `${BINARY}.lib`];
  await printed("sh", { args: ["-ec", `cp -R "$@" .; chmod -R a+rX .`, "sh", ...files], cwd });
  const args = ["-i", `./${BINARY.split("/").at(-1)}`, "--version"];
  const { code, stdout, stderr } = await output("env", { args, cwd, user: NOBODY });
  assert.deepEqual([code, textOf(stdout), stderr], [0, VERSION, ""]);
});

clusterTest("a single binary serves when it is copied alone", {
  needs: [SINGLE_BINARY],
  nodes: 1,
}, async ({ cluster }) => {
  const node = cluster.node("n1");
  await Deno.copyFile(BINARY, node.binary = `${cluster.directory}/copy`);
  node.launcher = ["env", "-i"];
  await cluster.start();
  assert.equal((await cluster.keva(["put", "greeting", "hello"])).code, 0);
  assert.equal(textOf((await cluster.keva(["get", "greeting"])).stdout), "hello");
});
