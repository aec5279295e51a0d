/** A secret that was stored by mistake is removed from the files of real nodes. */

import assert from "node:assert/strict";
import { latin1Text } from "../../src/base/mod.ts";
import { until } from "../support/wait.ts";
import { clusterTest } from "./support/cluster.ts";
import { bytesOf, textOf } from "./support/kv.ts";

const SECRET = "hunter2-is-secret";

function filesWithSecret(directory: string): string[] {
  return [...Deno.readDirSync(directory)].flatMap(({ name, isDirectory, isFile }) => {
    const path = `${directory}/${name}`;
    if (isDirectory) return filesWithSecret(path);
    return isFile && latin1Text(Deno.readFileSync(path)).includes(SECRET) ? [path] : [];
  });
}

clusterTest(
  "keva erase-history: no file has the secret, also after a kill half way",
  {},
  async ({ cluster }) => {
    await cluster.start();
    const keva = async (args: string[], stdin?: string) => {
      const ran = await cluster.keva(args, stdin === undefined ? undefined : bytesOf(stdin));
      assert.equal(ran.code, 0, ran.stderr);
      return textOf(ran.stdout);
    };
    const items = Array.from(
      { length: 2_000 },
      (_, at) => ({ key: `k${at}`, value: `${at} `.repeat(999) }),
    );
    await keva(["put", "password", SECRET]);
    await keva(["put", `token/${SECRET}`, "x"]);
    await keva(["import"], items.map((item) => `${JSON.stringify(item)}\n`).join(""));
    await keva(["put", "password", "new"]);
    await keva(["delete", `token/${SECRET}`]);
    await cluster.settled();
    const before = await keva(["export"]);
    for (const { data } of cluster.nodes) {
      assert.ok(filesWithSecret(data).some((path) => path.endsWith(".values")));
    }

    const [victim] = await cluster.followers();
    assert.ok(victim !== undefined);
    const name = (await victim.view())?.cluster as string;
    const erasing = cluster.keva(["erase-history", "--cluster-name", name]);
    await until("the erasure", async () => (await victim.status())?.erasure !== undefined);
    await victim.kill();
    const { code, stdout, stderr } = await erasing;
    assert.equal(code, 1, stderr);
    assert.ok(textOf(stdout).includes(`${victim.name} has not finished: it does not answer`));
    for (const { data } of cluster.running) assert.deepEqual(filesWithSecret(data), []);

    victim.start();
    await victim.ready();
    assert.match(await keva(["erase-history", "--check"]), /is erased on n1, n2 and n3\./);
    for (const node of cluster.nodes) await node.kill();
    for (const { data } of cluster.nodes) assert.deepEqual(filesWithSecret(data), []);
    await cluster.start();
    await cluster.settled();
    assert.equal(await keva(["export"]), before);
  },
);
