/** Pipes and devices as input. Their size is reported as 0. */

import assert from "node:assert/strict";
import { nativeDisk } from "../../../../src/server/platform/mod.ts";
import { world } from "../fake_context.ts";
import { on, withCluster } from "../machines.ts";

const overrides = { ports: { ...world().context.ports, disk: nativeDisk() } };

async function throughPipe<T>(text: string, use: (path: string) => Promise<T>): Promise<T> {
  const directory = Deno.makeTempDirSync();
  const path = `${directory}/pipe`;
  try {
    await new Deno.Command("mkfifo", { args: [path] }).output();
    const args = ["-c", 'printf %s "$1" > "$2"', "sh", text, path];
    const writer = new Deno.Command("sh", { args }).spawn();
    const result = await use(path);
    await writer.status;
    return result;
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

Deno.test("values, items, transactions and tokens can be read from pipes", () =>
  withCluster(async (cluster) => {
    const run = (args: string[]) => on(cluster, args, { overrides });
    const put = await throughPipe("piped", (path) => run(["put", "k", "--file", path]));
    assert.equal(put.exit, 0, put.stderr);
    assert.equal((await run(["get", "k"])).stdout, "piped");
    const item = '{"key":"a","value":"b"}';
    const imported = await throughPipe(item, (path) => run(["import", path]));
    assert.equal(imported.stdout, "stored 1 item\n");
    const steps = '{"then":[{"op":"delete","key":"a"}]}';
    const txn = await throughPipe(steps, (path) => run(["txn", path]));
    assert.match(txn.stdout, /"existed":true/);
    const token = await throughPipe("keva_x", (path) => run(["get", "k", "--token-file", path]));
    assert.match(token.stderr, /^keva: The field Authorization is not/, "it was sent");
  }));

Deno.test("an endless device is refused before anything is stored", () =>
  withCluster(async (cluster) => {
    const { exit, stderr } = await on(cluster, ["put", "k", "--file", "/dev/zero"], { overrides });
    assert.deepEqual(
      [exit, stderr],
      [1, "keva: /dev/zero is longer than 8388608 bytes, more than any node accepts\n"],
    );
    for (
      const args of [
        ["import", "/dev/zero"],
        ["txn", "/dev/zero"],
        ["get", "k", "--token-file", "/dev/zero"],
      ]
    ) {
      const refused = await on(cluster, args, { overrides });
      assert.notEqual(refused.exit, 0);
      assert.match(refused.stderr, /longer than|more than|zero byte/);
    }
    const settings = ["import", "/dev/zero", "--prefix", "a/", "--format", "env"];
    assert.match((await on(cluster, settings, { overrides })).stderr, /bytes; split it into /);
    const empty = await on(cluster, ["put", "k", "--file", "/dev/null"], { overrides });
    assert.match(empty.stderr, /null is empty/);
  }));

Deno.test("a node can read its configuration from a pipe several times", async () => {
  const disk = nativeDisk();
  const read = (path: string) => new TextDecoder().decode(disk.read(path, 1_000));
  const both = await throughPipe("[log]", (path) => Promise.resolve([read(path), read(path)]));
  assert.deepEqual(both, ["[log]", "[log]"]);
});
