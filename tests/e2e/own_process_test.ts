/** Neither the variables of the runtime nor its threads change what a command does. */

import assert from "node:assert/strict";
import { environmentFor } from "../../tools/npm/deno_options.js";
import { ROOT } from "../../tools/paths.ts";
import { LINUX, machineNeed, program } from "../support/needs.ts";
import { BINARY, clusterTest, SINGLE_BINARY } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { output, printed } from "./support/process.ts";

const HARMFUL = {
  COMPLETE: "bash",
  DENO_AUDIT_PERMISSIONS: "audit",
  DENO_CERT: "missing.pem",
  DENO_DIR: "cache",
  DENO_LOG: "debug",
  DENO_OF_A_LATER_RELEASE: "it's $HOME\nDENO_UNSET=* DENO_$(false)=1",
  NODE_CHANNEL_FD: "none",
  NODE_ENV: "",
  SSLKEYLOGFILE: "keys",
  TOKIO_WORKER_THREADS: "0",
};

/** A binary has no launcher, so its runtime reads the others before any code of Keva runs. */
const VARIABLES = SINGLE_BINARY() === undefined
  ? { COMPLETE: HARMFUL.COMPLETE, DENO_CERT: HARMFUL.DENO_CERT }
  : HARMFUL;

/** A command that makes an HTTP client for TLS, and fails at once if no node runs. */
async function failingOverTls(
  { directory, endpoints }: { directory: string; endpoints: string },
): Promise<string[]> {
  const args = [
    "req",
    "-x509",
    "-newkey",
    "ed25519",
    "-nodes",
    "-subj",
    "/CN=ca",
    "-out",
    "ca.pem",
  ];
  await printed("openssl", { args: [...args, "-keyout", "ca.key"], cwd: directory });
  return ["get", "a", "--cacert", "ca.pem", "--endpoints", endpoints];
}

const OPENSSL = program("openssl", "openssl", "version");

clusterTest("variables of Deno change no command, and reach its program", {
  nodes: 1,
}, async ({ cluster }) => {
  await cluster.start();
  const cwd = `${cluster.directory}/empty`;
  await Deno.mkdir(cwd);
  const { stdout, stderr } = await output(BINARY, {
    args: ["lock", "a", "--endpoints", cluster.endpoints, "--", "env", "-0"],
    cwd,
    env: VARIABLES,
  });
  assert.equal(stderr, "");
  const passed = textOf(stdout).split("\0");
  for (const pair of Object.entries(VARIABLES)) assert.ok(passed.includes(pair.join("=")), pair[0]);
  assert.deepEqual(passed.filter((one) => /^(_KEVA|DENO_UNSET)/.test(one)), []);
  assert.deepEqual([...Deno.readDirSync(cwd)], []);
});

clusterTest("without a launcher, DENO_CERT is not read either", {
  needs: [OPENSSL],
  nodes: 1,
}, async ({ cluster }) => {
  const { stderr } = await output("sh", {
    // Deno itself runs the sources with it, as the runtime of a binary does.
    args: ["-c", 'DENO_CERT=missing.pem "$@"', "", Deno.execPath(), "run", "-A", "--no-check"]
      .concat(`${ROOT}/main.ts`, await failingOverTls(cluster)),
    cwd: cluster.directory,
  });
  assert.match(stderr, /no node answers/);
});

Deno.test("the command of the npm package hides them too", () => {
  const env = environmentFor({ ...HARMFUL, HOME: "/home" }, []);
  assert.deepEqual(Object.keys(HARMFUL).filter((name) => name in env), []);
  assert.deepEqual([env["HOME"], env["_KEVA_FORMER_COMPLETE"]], ["/home", "=bash"]);
});

clusterTest("the exit code is true if the thread that seeds TLS is late", {
  needs: [
    LINUX,
    OPENSSL,
    program("gcc", "gcc", "--version"),
    machineNeed("two processors", () => navigator.hardwareConcurrency > 1),
  ],
  nodes: 1,
}, async ({ cluster }) => {
  // The main thread has to begin a handshake, so that there is a generator to free.
  await cluster.start();
  const cwd = cluster.directory;
  const source = `${ROOT}/tests/e2e/testdata/late_threads.c`;
  await printed("gcc", { args: ["-shared", "-fPIC", source, "-o", "late.so"], cwd });
  const env = { LD_PRELOAD: `${cwd}/late.so` };
  const { code, stderr } = await output(BINARY, { args: await failingOverTls(cluster), cwd, env });
  assert.match(stderr, /TLS/);
  assert.equal(code, 1);
});
