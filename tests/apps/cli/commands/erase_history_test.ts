/** `keva erase-history`: what it asks, how long it waits, and what it says. */

import assert from "node:assert/strict";
import { fakeCluster } from "../../../client/fake_cluster.ts";
import { keva, world } from "../fake_context.ts";
import { on, withCluster } from "../machines.ts";

Deno.test("erase-history needs the cluster's name, and spares items and idle watches", () =>
  withCluster(async (cluster) => {
    const client = cluster.node("n1").client();
    const { revision } = await client.put("password", "old");
    await client.put("password", "new");
    const watch = client.watch({ prefix: "password", initial: true });
    while ((await watch.next()).value?.kind !== "synced");
    const silent = await on(cluster, ["erase-history"]);
    assert.deepEqual([silent.exit, /--cluster-name/.test(silent.stderr)], [2, true]);
    const other = await on(cluster, ["erase-history", "--cluster-name", "other"]);
    assert.equal(other.stderr, 'keva: the cluster is not called "other"; nothing was erased\n');
    assert.match((await on(cluster, ["erase-history", "--check"])).stderr, /knows of an erasure/);
    assert.ok(await client.get("password", { revision }));

    const name = (await client.status()).cluster;
    const { exit, stdout } = await on(cluster, ["erase-history", "--cluster-name", name]);
    assert.equal(exit, 0);
    assert.match(
      stdout,
      /^The history up to revision \d+ is erased on n1\.\nBackups .* still have/,
    );
    assert.equal((await on(cluster, ["erase-history", "--check"])).stdout, stdout);
    await assert.rejects(client.get("password", { revision }), { code: "revisionCompacted" });
    assert.equal((await on(cluster, ["get", "password"])).stdout, "new");
    await client.put("password", "newer");
    assert.equal((await watch.next()).value?.kind, "put");
    await watch.return();
  }));

Deno.test("erase-history names each member that has not finished, and why", async () => {
  const members = [
    { id: "n1", status: { erasure: { revision: 9, doneRevision: 9 } } },
    { id: "n2", status: { erasure: { revision: 9, doneRevision: 4, step: "it needs space" } } },
    { id: "n3", status: { erasure: { revision: 4, doneRevision: 4 } } },
    { id: "n4" },
  ];
  const status = () => Response.json({ cluster: "shop", answeredBy: "n1", members });
  const { exit, stdout, stderr } = await keva(["erase-history", "--check", "--wait", "0"], {
    cluster: fakeCluster(status(), status()),
  });
  assert.equal(exit, 1);
  assert.equal(
    stdout,
    `\
The history up to revision 9 is erased on n1.
n2 has not finished: it needs space.
n3 has not finished: it has not caught up yet.
n4 has not finished: it does not answer.
Backups and copies of data directories from before still have the old data.
`,
  );
  assert.match(
    stderr,
    /^keva: old data may still be on n2, n3 and n4; see later with .*--check"\n$/,
  );
});

Deno.test("erase-history says once what it is waiting for, when that takes long", async () => {
  const status = (doneRevision: number) => {
    const erasure = { revision: 9, doneRevision, step: "it needs space" };
    return Response.json({ cluster: "shop", members: [{ id: "n1", status: { erasure } }] });
  };
  const { context: { ports } } = world();
  const cluster = fakeCluster(status(4), status(4), status(4), status(4), status(9));
  const clock = { ...ports.clock, now: () => ports.clock.now() + 10_000 * cluster.calls.length };
  const { exit, stderr } = await keva(["erase-history", "--check"], {
    cluster,
    overrides: { ports: { ...ports, clock } },
  });
  assert.deepEqual([exit, stderr], [0, "keva: n1 has not finished: it needs space\n"]);
});
