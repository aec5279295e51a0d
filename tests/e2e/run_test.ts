/** keva run and keva edit with real programs, and keva import with the limits of a real node. */

import assert from "node:assert/strict";
import { limits } from "../../src/base/mod.ts";
import { KevaClient } from "../../src/mod.ts";
import { until } from "../support/wait.ts";
import { BINARY, type Cluster, clusterTest } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { RunningProcess } from "./support/process.ts";

const WAIT = "until [ -e over ]; do sleep 0.05; done";

function setting({ nodes, directory }: Cluster) {
  const endpoints = nodes.map(({ endpoint }) => endpoint);
  const processes: RunningProcess[] = [];
  return {
    client: new KevaClient({ endpoints, discover: false, timeoutMs: 120_000 }),
    keva(args: readonly string[], variables: Record<string, string> = {}): RunningProcess {
      const process = new RunningProcess(BINARY, {
        args: ["--endpoints", endpoints.join(), "--timeout", "120", ...args],
        cwd: directory,
        env: { XDG_STATE_HOME: directory, ...variables },
      });
      processes.push(process);
      return process;
    },
    async [Symbol.asyncDispose]() {
      Deno.writeTextFileSync(`${directory}/over`, "");
      await Promise.all(processes.map((process) => process.kill()));
    },
  };
}

function starts({ lines }: RunningProcess): string[] {
  return lines.filter((line) => line.startsWith("start"));
}

clusterTest("keva run passes on variables and the exit code", { nodes: 1 }, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  await t.client.put("app/db/url", "a b\n$(c)");
  await t.client.put("app/PATH", "/nowhere");
  const script = 'printf "start %s %s\\n" "$DB_URL" "$1"; ls > /dev/null && exit 7';
  const process = t.keva(["run", "app", "--", "sh", "-c", script, "sh", "--ttl"], {
    DB_URL: "old",
  });
  assert.equal((await process.end()).code, 7, process.text);
  assert.match(process.text, /start a b\n\$\(c\) --ttl/);
  assert.match(process.text, /app\/PATH is left out/);
  assert.equal((await t.keva(["run", "app/", "--", "no-such-program"]).end()).code, 127);

  const editor = t.keva(["edit", "app/PATH"], { VISUAL: "", EDITOR: "sed -i 's/no/some/'" });
  assert.equal((await editor.end()).code, 0, editor.text);
  assert.equal(textOf((await t.client.get("app/PATH"))!.value), "/somewhere");
});

clusterTest("keva run --restart restarts once for a batch", { nodes: 1 }, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  const putAll = (value: string) =>
    t.client.txn({ then: ["a/A", "a/B", "b/C"].map((key) => ({ op: "put", key, value })) });
  await putAll("1");
  const script = `trap 'echo stop $A; exit 3' TERM; echo start $A $B $C; ${WAIT}`;
  const process = t.keva([
    "run",
    "a/",
    "b/",
    "--restart",
    "--grace",
    "600",
    "--",
    "sh",
    "-c",
    script,
  ]);
  await until("the start", () => starts(process).length === 1);
  await putAll("1");
  await t.client.put("a/b", "x");
  await t.client.delete("a/b");
  await putAll("2");
  await until("the restart", () => starts(process).includes("start 2 2 2"));
  const count = starts(process).length;

  // Neither an ambiguous name nor an outage ends the program.
  await t.client.txn({ then: ["a/X_Y", "a/x/y"].map((key) => ({ op: "put", key, value: "" })) });
  await until("a warning", () => /keeps its variables: .* X_Y/.test(process.text));
  await cluster.nodes[0]!.kill();
  await cluster.nodes[0]!.start();
  await t.client.txn({
    then: [{ op: "delete-range", prefix: "a/x" }, { op: "put", key: "b/C", value: "3" }],
  });
  await until("the next restart", () => starts(process).length > count);
  Deno.kill(process.pid, "SIGTERM");
  assert.equal((await process.end()).code, 3);
  assert.deepEqual(process.lines.filter((line) => /^st(art|op)/.test(line)).slice(-5), [
    "stop 1",
    "start 2 2 2",
    "stop 2",
    "start 2 2 3",
    "stop 2",
  ]);
});

clusterTest("keva run --register holds a key as long as the program runs", { nodes: 1 }, async (
  { cluster },
) => {
  await cluster.start();
  await using t = setting(cluster);
  const register = (key: string, ttl: string) =>
    t.keva([
      "run",
      "--register",
      `${key}=h:1`,
      "--ttl",
      ttl,
      "--",
      "sh",
      "-c",
      `echo start $$; ${WAIT}`,
    ]);
  const lease = async (key: string) => (await t.client.get(key))?.lease;

  await t.client.put("data", "1");
  const refused = register("data", "600");
  assert.deepEqual([(await refused.end()).code, starts(refused)], [1, []]);

  const [stopped, killed] = [register("s/a", "600"), register("s/b", "2")];
  await until("both starts", () => starts(stopped).length + starts(killed).length === 2);
  await t.client.revokeLease((await lease("s/a"))!);
  await until("a new registration", async () => await lease("s/a") !== undefined);
  Deno.kill(stopped.pid, "SIGTERM");
  assert.deepEqual([(await stopped.end()).code, await lease("s/a")], [143, undefined]);

  // The output ends only when the program has ended too.
  Deno.kill(killed.pid, "SIGKILL");
  await killed.end();
  await until("the expiry", async () => await lease("s/b") === undefined);
});

clusterTest(
  "keva import splits what one request cannot hold",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    await using t = setting(cluster);
    const lengths = [limits.valueBytesMax, 1, limits.valueBytesMax, 1e6, 1];
    const lines = lengths.map((length, at) => `V${at}=${"x".repeat(length)}\n`);
    await Deno.writeTextFile(`${cluster.directory}/.env`, lines.join(""));
    const process = t.keva(["import", ".env", "--prefix", "a/"]);
    assert.equal((await process.end()).code, 0, process.text);
    assert.match(process.text, /5 added.* transactions/);
    assert.deepEqual(await Array.fromAsync(t.client.list(), ({ bytes }) => bytes), lengths);
  },
);
