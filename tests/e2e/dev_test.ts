/** `keva dev` runs a cluster in one terminal, and the commands that it prints work. */

import assert from "node:assert/strict";
import { freeRange } from "../support/ports.ts";
import { BINARY } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { output, RunningProcess } from "./support/process.ts";
import { CURL, testWith } from "../support/needs.ts";
import { until } from "../support/wait.ts";

testWith(
  "keva dev: starts, prints commands that work, stops on Ctrl-C, and keeps its data",
  [CURL],
  () =>
    withDirectory(async (cwd, port) => {
      const first = await started(cwd, port);
      try {
        assert.equal(first.urls.length, 3);
        assert.equal(first.curls.length, 2);
        const [put, get] = first.curls as [string, string];
        assert.match(await paste(put), /"done":"true"/);
        assert.equal(await paste(get), "hello");
        for (const url of first.urls) {
          assert.equal(await paste(get.replace(/http:\/\/[^/]+/, url)), "hello");
        }
        const inside = { args: ["get", "greeting"], cwd: `${cwd}/keva-data/host1` };
        assert.match(textOf((await output(BINARY, inside)).stdout), /^hello/);
        await stopWithCtrlC(first.dev);

        const second = await started(cwd, port);
        assert.equal(await paste(second.curls[1] as string), "hello");
        await stopWithCtrlC(second.dev);
      } finally {
        await first.dev.kill();
      }
    }),
);

testWith(
  "keva dev: continues when a node dies, and prints how to restart it",
  [CURL],
  () =>
    withDirectory(async (cwd, port) => {
      const { dev, curls } = await started(cwd, port);
      const [child] = childrenOf(dev.pid) as [number];
      Deno.kill(child, "SIGKILL");
      await dev.line(/was ended by SIGKILL/);
      const [, again] = await dev.line(/start it again with: keva (.*)/);
      const node = new RunningProcess(BINARY, { args: (again as string).split(" "), cwd });
      try {
        await node.line(/serves http/);
        const url = /http:\/\/\S+/.exec(node.text)?.[0];
        await paste(curls[0] as string);
        await until("the restarted node serves", async () => {
          const { code } = await output("curl", { args: ["-fs", `${url}/readyz`] });
          return code === 0;
        });
        assert.equal(await paste(`curl -s ${url}/v1/storage/key/greeting`), "hello");
      } finally {
        await node.kill();
        await stopWithCtrlC(dev);
      }
    }),
);

Deno.test("keva dev: adds, removes, kills and cuts off nodes, and remembers its members", () =>
  withDirectory(async (cwd, port) => {
    const keva = async (line: string) => {
      const { stdout, stderr } = await output(BINARY, { args: line.split(" "), cwd });
      return textOf(stdout) + stderr;
    };
    const status = (pattern: RegExp) =>
      until(`a status like ${pattern}`, async () => pattern.test(await keva("status")));
    assert.match(await keva("dev heal"), /no "keva dev" runs/);
    let { dev } = await started(cwd, port);
    try {
      assert.match(await keva("dev add"), /^host4 is a voter .* 4 voters tolerate 1 failure;/);
      assert.match(await keva("dev remove host1"), /^host1 is removed/);
      assert.match(await keva("dev kill host1"), /no node host1, only host2, host3 and host4/);
      for (const [harm, cure] of [["kill host4", "start host4"], ["cut host4", "heal"]]) {
        await keva(`dev ${harm}`);
        await status(/no more may fail[^]*"keva member replace host4"/);
        await keva(`dev ${cure}`);
        await status(/All 3 nodes are up/);
      }
      await dev.line(/host1 ended/);
      await stopWithCtrlC(dev);
      ({ dev } = await started(cwd, port));
      await status(/^host4 [^]*All 3 nodes are up/m);
      assert.doesNotMatch(dev.text, /host1/);
      await stopWithCtrlC(dev);
    } finally {
      await dev.kill();
    }
  }));

Deno.test("keva dev: its nodes stop when it is killed", () =>
  withDirectory(async (cwd, port) => {
    const { dev } = await started(cwd, port);
    const children = childrenOf(dev.pid);
    assert.equal(children.length, 3);
    await dev.kill();
    await until("the nodes end", () => children.every((pid) => !exists(pid)));
  }));

Deno.test("keva dev: refuses a port in use and starts nothing", () =>
  withDirectory(async (cwd, port) => {
    const listener = Deno.listen({ hostname: "127.0.0.1", port: port + 1 });
    const dev = new RunningProcess(BINARY, { args: ["dev", "--port", String(port)], cwd });
    const { code } = await dev.end();
    listener.close();
    assert.equal(code, 1);
    assert.match(dev.text, new RegExp(`^keva: port ${port + 1} is in use; `));
  }));

type Started = {
  readonly dev: RunningProcess;
  readonly urls: readonly string[];
  readonly curls: readonly string[];
};

async function started(cwd: string, port: number): Promise<Started> {
  const args = ["dev", "--port", String(port)];
  const dev = new RunningProcess(BINARY, { args, cwd, ownGroup: true });
  try {
    await dev.line(/^ {2}curl http/);
  } catch (error) {
    await dev.kill();
    throw error;
  }
  const said = dev.lines.filter((line) => /^ {2}\S/.test(line)).map((line) => line.trim());
  return {
    dev,
    urls: said.flatMap((line) => /^host\S+ +(http:\/\/\S+)$/.exec(line)?.[1] ?? []),
    curls: said.filter((line) => line.startsWith("curl ")),
  };
}

/** Runs a printed command in a shell, unchanged. */
async function paste(command: string): Promise<string> {
  const { code, stdout, stderr } = await output("sh", { args: ["-c", command] });
  assert.equal(code, 0, stderr);
  return textOf(stdout);
}

async function stopWithCtrlC(dev: RunningProcess): Promise<void> {
  const children = childrenOf(dev.pid);
  dev.signalGroup("SIGINT");
  assert.deepEqual(await dev.end(), { code: 0, signal: null }, dev.text);
  assert.deepEqual(children.filter(exists), [], "nodes left behind");
}

function childrenOf(pid: number): number[] {
  const children = Deno.readTextFileSync(`/proc/${pid}/task/${pid}/children`);
  return children.split(" ").filter((text) => text !== "").map(Number);
}

/** False for zombies. */
function exists(pid: number): boolean {
  try {
    return !/^State:\s+Z/m.test(Deno.readTextFileSync(`/proc/${pid}/status`));
  } catch {
    return false;
  }
}

/** An empty directory, and the first of enough free ports for ten nodes. */
async function withDirectory(run: (cwd: string, port: number) => Promise<void>): Promise<void> {
  const cwd = await Deno.makeTempDir({ prefix: "keva-e2e-" });
  try {
    await run(cwd, freeRange(20));
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
}
