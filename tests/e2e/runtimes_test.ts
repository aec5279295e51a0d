/** The packed npm packages and `examples/shop` on Node, Deno and Bun, under Jest, and with their types. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import manifest from "../../package.json" with { type: "json" };
import { ROOT } from "../../tools/paths.ts";
import { writeNpmPackages } from "../../tools/release/npm_packages.ts";
import { withSite } from "../apps/cli/secure_site.ts";
import { LINUX, NPM_REGISTRY, testWith } from "../support/needs.ts";
import { freePort } from "../support/ports.ts";
import { installed, RUNTIMES, TOOLS } from "../support/runtimes.ts";
import { until } from "../support/wait.ts";
import { output, RunningProcess } from "./support/process.ts";

const PACKAGES = ["keva", "keva-client"].map((name) => `./${name}-${manifest.version}.tgz`);
const ENV = { NO_COLOR: "1", NO_PROXY: "127.0.0.1", DO_NOT_TRACK: "1", DENO_NO_UPDATE_CHECK: "1" };
const JEST = `${TOOLS}/jest/bin/jest.js`;

const cwd = Deno.makeTempDirSync({ prefix: "keva-runtimes-" });
addEventListener("unload", () => Deno.removeSync(cwd, { recursive: true }));
let installation: Promise<void> | undefined;

async function run([program = "", ...args]: readonly string[], env = {}): Promise<string> {
  const options = { args, cwd, env: { ...ENV, ...env }, timeoutMs: 180_000 };
  const { code, stdout, stderr } = await output(program, options);
  const text = new TextDecoder().decode(stdout) + stderr;
  assert.equal(code, 0, `${program} ${args.join(" ")}\n${text}`);
  return text;
}

async function install(): Promise<void> {
  await writeNpmPackages(cwd);
  for (const folder of ["examples/shop", "tests/e2e/testdata/runtimes"]) {
    cpSync(`${ROOT}/${folder}`, cwd, { recursive: true });
  }
  // Under its real name, our type check would look for the packages that it imports.
  cpSync(`${cwd}/forms.txt`, `${cwd}/forms.mjs`);
  await run(["npm", "init", "--yes"]);
  const zod = `zod@${manifest.devDependencies.zod}`;
  await run(
    ["npm", "install", "--prefer-offline", "--no-audit", zod, ...PACKAGES],
    Deno.env.toObject(),
  );
}

const packageTest: typeof testWith = (name, needs, fn) =>
  testWith(name, [...needs, NPM_REGISTRY], async (context) => {
    await (installation ??= install());
    await fn(context);
  });

/** Breaks the connection at the first request for `drop` and for `half`, and after each event. */
function breakingServer(): Server {
  const seen = new Set<string>();
  return createServer((request, response) => {
    const name = /(\w+)(\?|$)/.exec(request.url!)![1]!;
    const isFirst = !seen.has(name);
    seen.add(name);
    const hangUp = () => void request.socket.end();
    request.resume().on("end", () => {
      if (name === "watch") {
        const id = Number(request.headers["last-event-id"] ?? 0) + 1;
        response.writeHead(200, { "content-type": "text/event-stream" });
        response.write(`id: ${id}\nevent: delete\ndata: {"key":"a","revision":${id}}\n\n`, hangUp);
      } else if (name === "half") {
        response.writeHead(200, { "content-length": 10 });
        if (isFirst) response.write("01234", hangUp);
        else response.end("0123456789");
      } else if (name === "drop" && isFirst) hangUp();
      else response.end("{}");
    });
  });
}

async function runTests(...runner: string[]): Promise<void> {
  await run([...runner, "./service.test.js"]);
  await withSite(async ({ directory, endpoint, allow, issue }) => {
    await issue("shop");
    await allow("shop");
    const port = freePort();
    const server = breakingServer().listen(port, "127.0.0.1");
    try {
      const env = { SECURE: endpoint, BREAKING: `127.0.0.1:${port}`, TLS_FILES: directory };
      await run([...runner, "./packages.test.js"], env);
    } finally {
      server.closeAllConnections();
      await once(server.close(), "close");
    }
  });
}

function clusterProcesses(): string[] {
  return readdirSync("/proc").filter((pid) => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(`${cwd}/node_modules/keva/`);
    } catch {
      return false; // It has ended, or is no process.
    }
  });
}

for (const { name, program, needs, ...args } of RUNTIMES) {
  packageTest(`${name}: the packages and the example work`, needs, async () => {
    await run([program, ...args.run, "forms.mjs"]);
    await runTests(program, ...args.test);
  });

  if (name === "Node") {
    packageTest(
      `${name}: they work under Jest`,
      [...needs, installed(JEST)],
      () => runTests(program, JEST, "--testTimeout=60000", `--cacheDirectory=${cwd}/.jest`),
    );
  }

  if (name === "Deno") continue; // Its cluster has no process of its own.
  packageTest(`${name}: a test cluster leaves nothing behind`, [...needs, LINUX], async () => {
    const home = Deno.makeTempDirSync({ dir: cwd });
    const env = { ...ENV, HOME: home, TMPDIR: home, BUN_RUNTIME_TRANSPILER_CACHE_PATH: "0" };
    const before = readdirSync(cwd, { recursive: true });
    await run([program, "forgets.mjs"], env);
    await until("the end of the forgotten cluster", () => clusterProcesses().length === 0);
    const test = new RunningProcess(program, { args: ["forgets.mjs", "wait"], cwd, env });
    try {
      await test.line(/ready/);
      assert.equal(clusterProcesses().length, 1);
    } finally {
      await test.kill();
    }
    await until("the end of the killed test's cluster", () => clusterProcesses().length === 0);
    assert.deepEqual(readdirSync(cwd, { recursive: true }), before);
  });
}

packageTest("publint and attw find nothing", [installed(TOOLS)], async () => {
  for (const file of PACKAGES) {
    assert.match(await run([`${TOOLS}/.bin/publint`, "run", file, "--strict"]), /All good/);
    await run([`${TOOLS}/.bin/attw`, file, "--no-definitely-typed"]);
  }
});

packageTest(
  "the types need no lib, and infer from zod and valibot",
  [installed(TOOLS)],
  async () => {
    cpSync(`${TOOLS}/valibot`, `${cwd}/node_modules/valibot`, { recursive: true });
    for (const kind of ["ts", "mts"]) {
      cpSync(`${cwd}/types.txt`, `${cwd}/types.${kind}`);
    }
    const tsc = ["node", `${ROOT}/node_modules/typescript/lib/tsc.js`, "--noEmit", "--strict"];
    for (
      const rest of ["node16 types.mts", "preserve --skipLibCheck", "commonjs --skipLibCheck"]
    ) {
      await run([...tsc, "types.ts", "--target", "es2022", "--module", ...rest.split(" ")]);
    }
  },
);

Deno.test("on Node, a burst of calls shares its TLS connections", () =>
  withSite(async ({ directory, endpoint, allow, issue }) => {
    await issue("shop");
    await allow("shop");
    const program = `${import.meta.dirname}/testdata/burst.ts`;
    const connections = Number(
      await run(["node", program, endpoint, directory, `127.0.0.1:${freePort()}`]),
    );
    assert.ok(connections > 0 && connections < 1800, `${connections} connections for 2000 calls`);
  }));
