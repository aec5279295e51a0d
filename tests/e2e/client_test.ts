/** KevaClient under Deno and under Node, with a real cluster whose leader is killed. */

import assert from "node:assert/strict";
import { KevaClient } from "../../src/client/mod.ts";
import { bundle, MAIN_MODULE } from "../../tools/bundle.ts";
import { ROOT } from "../../tools/paths.ts";
import { freePorts } from "../support/ports.ts";
import { type Cluster, clusterTest } from "./support/cluster.ts";
import { output, RunningProcess } from "./support/process.ts";

const SUITE = "tests/e2e/client/suite.ts";
const CASES_MIN = 10;
/** Enough to reach every node. */
const READS = 30;

clusterTest("KevaClient works under Deno and under Node", {}, async ({ cluster }) => {
  await cluster.start();
  const underDeno = await run(cluster, Deno.execPath(), ["run", "-A", `${ROOT}/${SUITE}`]);

  const program = `${cluster.directory}/suite.mjs`;
  const files = await bundle(ROOT, SUITE);
  const modules = files.keys().filter((name) => name.endsWith(".js")).toArray();
  assert.deepEqual(modules, [MAIN_MODULE], "the program is one file");
  await Deno.writeFile(program, files.get(MAIN_MODULE) as Uint8Array);
  const version = new TextDecoder().decode((await output("node", { args: ["--version"] })).stdout);
  assert.ok(Number(/^v(\d+)/.exec(version)?.[1]) >= 20, `node is ${version}`);
  const underNode = await run(cluster, "node", [program]);

  assert.deepEqual(underNode, underDeno);
  console.log(
    `${underNode.length} cases under Deno ${Deno.version.deno} and Node ${version.trim()}`,
  );
});

clusterTest("KevaClient reads while a follower is frozen", {}, async ({ cluster }) => {
  await cluster.start();
  const keva = new KevaClient({ endpoints: cluster.endpoints.split(",") });
  try {
    await keva.put("k", "v");
    const [follower] = await cluster.followers();
    follower?.freeze();
    try {
      for (let i = 0; i < READS; i++) assert.notEqual(await keva.get("k"), null);
    } finally {
      follower?.thaw();
    }
  } finally {
    await keva.close();
  }
});

/** Returns the output. Fails if a case failed. */
async function run(cluster: Cluster, command: string, args: string[]): Promise<string[]> {
  const [closedPort] = freePorts(1);
  const endpoints = [`127.0.0.1:${closedPort}`, ...cluster.endpoints.split(",")];
  const suite = new RunningProcess(command, {
    args: [...args, ...endpoints],
    env: { NO_PROXY: "127.0.0.1", no_proxy: "127.0.0.1" },
  });
  try {
    await suite.line(/^ready for a kill$/);
    await (await cluster.leader()).kill();
    const { code } = await suite.end();
    const results = suite.lines.filter((line) => line.startsWith("ok "));
    assert.equal(code, 0, suite.text);
    assert.ok(results.length >= CASES_MIN, suite.text);
    await cluster.start();
    return results;
  } finally {
    await suite.kill();
  }
}
