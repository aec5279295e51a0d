/** Restores and lost disks make no second cluster. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import { firstKey, SimCluster, type SimClusterOptions } from "../../support/sim_cluster.ts";
import { StoredBackup } from "../../support/stored_backup.ts";

const LONG_MS = 30_000;

async function grown(options: SimClusterOptions, joiners: readonly string[]): Promise<SimCluster> {
  const cluster = await SimCluster.started(options);
  for (const id of joiners) await cluster.grow(id, "n1");
  assert.ok((await cluster.put("n1", "key", "saved")).ok);
  await cluster.converged();
  return cluster;
}

function remove(cluster: SimCluster, id: string) {
  return cluster.node("n1").memberOperations.remove(id, cluster.terms());
}

async function restore(cluster: SimCluster, backup: StoredBackup, id: string) {
  if (cluster.isRunning(id)) cluster.crash(id);
  cluster.wipe(id);
  return await backup.restoreTo(cluster, id);
}

/** Restores each node with its own configuration, and starts the founders last. */
async function restoreAll(cluster: SimCluster): Promise<string[]> {
  const backup = await StoredBackup.of(cluster, cluster.running[0] as string);
  for (const id of cluster.running) cluster.crash(id);
  const said = new Set<string>();
  for (const id of cluster.ids) {
    const { founders, returning } = await restore(cluster, backup, id);
    said.add(`${founders} + ${returning}`);
  }
  for (const id of cluster.ids.toReversed()) assert.ok((await cluster.start(id)).ok, id);
  return [...said];
}

async function assertOneCluster(cluster: SimCluster): Promise<void> {
  const { ids } = cluster;
  await cluster.clock.until(() =>
    ids.every((id) => cluster.node(id).membership.voters.length === ids.length)
  );
  await cluster.ready();
  assert.ok((await cluster.put(ids.at(-1) as string, "new", "x")).ok);
  for (const id of ids) {
    assert.deepEqual([await cluster.get(id, "key"), await cluster.get(id, "new")], ["saved", "x"]);
  }
}

async function refusal(cluster: SimCluster, id: string): Promise<string> {
  const started = await cluster.start(id);
  assert.ok(!started.ok, `${id} must not start`);
  return started.error.reason;
}

for (const isKeyed of [false, true]) {
  const kind = isKeyed ? "with keys" : "without keys";

  Deno.test(`a cluster that grew from one node is restored as one, twice, ${kind}`, async () => {
    const cluster = await grown({ nodes: 1, isKeyed }, ["n2", "n3"]);
    for (const _ of [1, 2]) {
      assert.deepEqual(await restoreAll(cluster), ["n1 + n2,n3"]);
      await assertOneCluster(cluster);
    }
  });

  Deno.test(`a founder that was replaced returns after a restore, ${kind}`, async () => {
    const cluster = await grown({ nodes: 3, isKeyed }, ["n4"]);
    cluster.scrap("n3");
    await cluster.clock.advance(limits.linkSilenceMsMax);
    await cluster.grow("n3", "n1", "replace");
    assert.deepEqual(await restoreAll(cluster), ["n1,n2 + n3,n4"]);
    await assertOneCluster(cluster);
  });

  Deno.test(`a restored founder does not take the registry of a returning node, ${kind}`, async () => {
    const cluster = await grown({ nodes: 3, isKeyed }, []);
    cluster.scrap("n3");
    await cluster.clock.advance(limits.linkSilenceMsMax);
    await cluster.grow("n3", "n1", "replace");
    const backup = await StoredBackup.of(cluster, "n1");
    for (const id of cluster.ids) cluster.crash(id);
    for (const id of cluster.ids) await restore(cluster, backup, id);
    for (const id of ["n3", "n1"]) await cluster.start(id);
    await cluster.clock.advance(LONG_MS);
    assert.doesNotMatch(cluster.node("n1").status().trouble ?? "", /to admit it again/);
    await cluster.start("n2");
    await assertOneCluster(cluster);
  });

  Deno.test(`a cluster whose founders have all left is restored as one, ${kind}`, async () => {
    const cluster = await grown({ nodes: 1, isKeyed }, ["n2", "n3"]);
    const removal = cluster.node("n2").memberOperations.remove("n1", cluster.terms());
    assert.ok((await cluster.wait(removal)).ok);
    cluster.scrap("n1");
    assert.deepEqual(await restoreAll(cluster), ["n2 + n3"]);
    await assertOneCluster(cluster);
  });

  Deno.test(`old nodes that reach the restored cluster stop for good, ${kind}`, async () => {
    const cluster = await grown({ nodes: 3, isKeyed }, []);
    const backup = await StoredBackup.of(cluster, "n1");
    for (const id of cluster.ids) cluster.crash(id);
    cluster.listed.set("n1", ["n1"]);
    assert.deepEqual((await restore(cluster, backup, "n1")).leftOut, ["n2", "n3"]);
    await cluster.start("n1");
    await cluster.clock.until(() => cluster.node("n1").status().bookRevision !== undefined);
    for (const id of ["n2", "n3"]) await cluster.start(id);
    assert.ok(!(await cluster.put("n2", "key", "old")).ok);
    await cluster.clock.until(() => cluster.running.length === 1);
    cluster.kill("n1");
    for (const id of ["n2", "n3"]) {
      assert.match(await refusal(cluster, id), /restored or recovered/);
    }
  });

  Deno.test(`a node that is restored beside its running cluster does not start, ${kind}`, async () => {
    const cluster = await grown({ nodes: 1, isKeyed }, ["n2", "n3"]);
    await restore(cluster, await StoredBackup.of(cluster, "n1"), "n1");
    assert.match(await refusal(cluster, "n1"), /still runs on n2 and n3.*member replace n1/);
    for (const id of ["n2", "n3"]) cluster.kill(id);
    assert.match(await refusal(cluster, "n1"), /stopped for good/);
    cluster.disk("n1").remove("data/halted");
    assert.ok((await cluster.start("n1")).ok);
    assert.equal(await cluster.get("n1", "key"), "saved");
  });
}

Deno.test("a copy that is restored elsewhere leaves the running cluster alone", async () => {
  const cluster = await grown({ nodes: 3 }, []);
  cluster.names.set("copy", "n1");
  cluster.listed.set("n1", ["n1"]);
  await restore(cluster, await StoredBackup.of(cluster, "n1"), "copy");
  assert.ok((await cluster.start("copy")).ok);
  await cluster.clock.advance(LONG_MS);
  assert.deepEqual([...cluster.halted], []);
  assert.equal(await cluster.get("copy", "key"), "saved");
  assert.ok((await cluster.put("n2", "key", "later")).ok);
});

Deno.test("a node that joined after the backup founds a cluster only on request", async () => {
  const cluster = await grown({ nodes: 1 }, []);
  const backup = await StoredBackup.of(cluster, "n1");
  await cluster.grow("n2", "n1");
  for (const id of cluster.ids) cluster.crash(id);
  cluster.wipe("n2");
  const refused = await backup.tryRestore(cluster, "n2");
  assert.match(refused.ok ? "" : refused.error.reason, /n2 was no member.*--as-configured/);
  assert.ok((await backup.tryRestore(cluster, "n2", { asConfigured: true })).ok);
  await cluster.start("n2");
  assert.equal(await cluster.get("n2", "key"), "saved");
});

Deno.test("a restored node is admitted again only with its own key", async () => {
  const cluster = await grown({ nodes: 1, isKeyed: true }, ["n2", "n3"]);
  cluster.keys.set("n2", cluster.keys.get("n3") as Uint8Array);
  await restoreAll(cluster);
  const { trouble } = await cluster.clock.advance(LONG_MS).then(() => cluster.node("n2").status());
  assert.match(trouble ?? "", /does not expect n2 with this key/);
  assert.deepEqual(cluster.node("n1").membership.voters.map(({ id }) => id), ["n1", "n3"]);
});

Deno.test("a first node that has lost its disk and its key founds nothing", async () => {
  const cluster = await grown({ nodes: 1, isKeyed: true }, ["n2", "n3"]);
  await cluster.clock.advance(LONG_MS);
  assert.match(`${cluster.logged.get("n1")}`, /set may_found = false/);
  cluster.crash("n1");
  cluster.wipe("n1");
  cluster.keys.set("n1", firstKey("a new key"));
  for (const _ of [1, 2]) assert.match(await refusal(cluster, "n1"), /n1 has another key/);
});

Deno.test("a first node without keys remembers that it has founded a second cluster", async () => {
  const cluster = await grown({ nodes: 1 }, ["n2", "n3"]);
  cluster.crash("n1");
  cluster.wipe("n1");
  await cluster.start("n1");
  await cluster.clock.until(() => cluster.node("n1").outage !== null, 2_000);
  for (const id of ["n2", "n3"]) cluster.kill(id);
  await cluster.clock.advance(LONG_MS);
  assert.ok(!(await cluster.put("n1", "key", "second")).ok);
  cluster.kill("n1");
  assert.match(await refusal(cluster, "n1"), /member of a running cluster/);
});

for (const isKeyed of [false, true]) {
  for (const founders of [["n1"], ["n1", "n2"]]) {
    const name = `${founders} with empty disks and ${isKeyed ? "their" : "no"} keys`;
    Deno.test(`${name} do not serve beside their grown cluster`, async () => {
      const joined = ["n3", "n4", "n5"];
      const cluster = await grown({ nodes: founders.length, isKeyed }, joined);
      await cluster.clock.advance(1_000);
      cluster.network.partition(founders, joined);
      for (const id of founders) cluster.crash(id);
      for (const id of founders) cluster.wipe(id);
      for (const id of founders) await cluster.start(id);
      assert.ok((await cluster.put("n1", "key", "second", LONG_MS)).ok);
      cluster.network.heal();
      await cluster.clock.advance(LONG_MS);
      for (const id of founders) assert.ok(!(await cluster.put(id, "key", "second")).ok, id);
      assert.equal(await cluster.get("n5", "key"), "saved");
    });
  }
}

for (const isKeyed of [false, true]) {
  Deno.test(`two emptied founders give way when the third calls from a grown cluster, keys: ${isKeyed}`, async () => {
    const cluster = await grown({ nodes: 3, bootstrap: "majority", isKeyed }, ["n4", "n5"]);
    const emptied = ["n1", "n3"];
    await cluster.clock.advance(1_000);
    cluster.network.partition(emptied, ["n2", "n4", "n5"]);
    for (const id of emptied) cluster.crash(id);
    for (const id of emptied) cluster.wipe(id);
    for (const id of emptied) await cluster.start(id);
    assert.ok((await cluster.put("n1", "key", "second", LONG_MS)).ok);
    cluster.network.heal();
    await cluster.clock.advance(LONG_MS);
    for (const id of emptied) assert.ok(!(await cluster.put(id, "key", "second")).ok, id);
    assert.equal(await cluster.get("n5", "key"), "saved");
  });
}

Deno.test("a founder that is restored beside its replaced co-founders does not start", async () => {
  const cluster = await grown({ nodes: 3 }, []);
  for (const id of ["n2", "n3"]) {
    cluster.scrap(id);
    await cluster.clock.advance(limits.linkSilenceMsMax);
    await cluster.grow(id, "n1", "replace");
  }
  await restore(cluster, await StoredBackup.of(cluster, "n1"), "n1");
  assert.match(await refusal(cluster, "n1"), /still runs on n2 and n3/);
});

Deno.test("a founder that was removed does not serve with one that has lost its disk", async () => {
  const cluster = await grown({ nodes: 2, isKeyed: true }, ["n3", "n4", "n5"]);
  assert.ok((await cluster.wait(remove(cluster, "n2"))).ok);
  await cluster.clock.advance(LONG_MS);
  for (const id of ["n1", "n2"]) cluster.crash(id);
  for (const id of ["n1", "n2"]) cluster.wipe(id);
  cluster.network.partition(["n1", "n2"], ["n3", "n4", "n5"]);
  for (const id of ["n1", "n2"]) await cluster.start(id);
  assert.ok((await cluster.put("n2", "key", "second", LONG_MS)).ok);
  cluster.network.heal();
  await cluster.clock.advance(LONG_MS);
  for (const id of ["n1", "n2"]) assert.ok(!(await cluster.put(id, "key", "second")).ok, id);
});

for (const isKeyed of [false, true]) {
  for (const when of ["was removed before", "joined after"]) {
    const name = `a node that ${when} the backup stops no restored cluster, keys: ${isKeyed}`;
    Deno.test(name, async () => {
      const founders = ["n1", "n2", "n3"];
      const cluster = await grown({ nodes: 3, isKeyed }, []);
      let backup = await StoredBackup.of(cluster, "n1");
      await cluster.grow("n4", "n1");
      await cluster.clock.advance(1_000);
      cluster.crash("n4");
      if (when === "was removed before") {
        assert.ok((await cluster.wait(remove(cluster, "n4"))).ok);
        await cluster.clock.advance(1_000);
        backup = await StoredBackup.of(cluster, "n1");
      }
      for (const id of founders) cluster.crash(id);
      for (const id of founders) await restore(cluster, backup, id);
      for (const id of cluster.ids) await cluster.start(id);
      await cluster.clock.advance(LONG_MS);
      for (const id of founders) assert.equal(await cluster.get(id, "key"), "saved");
    });
  }
}

Deno.test("a node that is restored from before its cluster grew gives way to that cluster", async () => {
  const cluster = await grown({ nodes: 1 }, []);
  const backup = await StoredBackup.of(cluster, "n1");
  for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
  assert.ok((await cluster.put("n1", "key", "later")).ok);
  await restore(cluster, backup, "n1");
  await cluster.start("n1");
  await cluster.clock.advance(LONG_MS);
  assert.match(cluster.node("n1").outage?.reason ?? "", /member of a running cluster/);
  assert.equal(await cluster.get("n2", "key"), "later");
});

for (const isKeyed of [false, true]) {
  Deno.test(`one node that joined after the backup stops itself, keys: ${isKeyed}`, async () => {
    const cluster = await grown({ nodes: 1, isKeyed }, []);
    const backup = await StoredBackup.of(cluster, "n1");
    for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
    await cluster.clock.advance(1_000);
    for (const id of cluster.ids) cluster.crash(id);
    await restore(cluster, backup, "n1");
    for (const id of ["n1", "n2"]) await cluster.start(id);
    await cluster.clock.advance(LONG_MS);
    assert.equal(await cluster.get("n1", "key"), "saved");
    assert.deepEqual(cluster.running, ["n1"]);
  });

  Deno.test(`an emptied founder of a restored cluster stops serving, keys: ${isKeyed}`, async () => {
    const cluster = await grown({ nodes: 1, isKeyed }, []);
    await restoreAll(cluster);
    await cluster.ready();
    for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
    await cluster.clock.advance(1_000);
    cluster.crash("n1");
    cluster.wipe("n1");
    await cluster.start("n1");
    await cluster.clock.advance(LONG_MS);
    assert.match(cluster.node("n1").outage?.reason ?? "", /member of a running cluster/);
    assert.equal(await cluster.get("n2", "key"), "saved");
  });
}

for (const isKeyed of [false, true]) {
  Deno.test(`an emptied founder of a restored cluster without a leader stops, keys: ${isKeyed}`, async () => {
    const cluster = await grown({ nodes: 1, isKeyed }, []);
    await restoreAll(cluster);
    await cluster.ready();
    for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
    await cluster.clock.advance(1_000);
    for (const id of ["n1", "n3"]) cluster.crash(id);
    cluster.wipe("n1");
    await cluster.clock.advance(LONG_MS);
    await cluster.start("n1");
    await cluster.clock.advance(LONG_MS);
    assert.match(cluster.node("n1").outage?.reason ?? "", /member of a running cluster/);
  });

  for (const restores of [1, 2]) {
    const name = `a backup from before restore ${restores} gives way to the running cluster`;
    Deno.test(`${name}, keys: ${isKeyed}`, async () => {
      const cluster = await grown({ nodes: 1, isKeyed }, []);
      let backup = await StoredBackup.of(cluster, "n1");
      for (let round = 0; round < restores; round++) {
        backup = await StoredBackup.of(cluster, "n1");
        assert.ok((await cluster.put("n1", "key", "later")).ok);
        await restoreAll(cluster);
        await cluster.ready();
        await cluster.clock.advance(1_000);
      }
      for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
      await cluster.clock.advance(1_000);
      await restore(cluster, backup, "n1");
      await cluster.start("n1");
      await cluster.clock.advance(LONG_MS);
      assert.match(cluster.node("n1").outage?.reason ?? "", /member of a running cluster/);
      assert.equal(await cluster.get("n2", "key"), "later");
    });
  }
}

for (const isKeyed of [false, true]) {
  /** Leaves n1 stopped, and n2 and n3 stopped with the data of a cluster that was restored on it. */
  const restoredAndGrown = async (cluster: SimCluster) => {
    await restoreAll(cluster);
    await cluster.ready();
    for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
    await cluster.clock.advance(1_000);
    for (const id of cluster.ids) cluster.crash(id);
  };

  Deno.test(`one node of a restore that was given up stops nobody, keys: ${isKeyed}`, async () => {
    const cluster = await grown({ nodes: 1, isKeyed }, []);
    await cluster.clock.advance(1_000);
    const original = cluster.disk("n1").afterCrash("drop");
    await restoredAndGrown(cluster);
    cluster.copyTo("n1", original);
    for (const id of ["n1", "n2"]) await cluster.start(id);
    await cluster.clock.advance(LONG_MS);
    assert.equal(await cluster.get("n1", "key"), "saved");
  });

  Deno.test(`two restores of a cluster do not both go on serving, keys: ${isKeyed}`, async () => {
    const cluster = await grown({ nodes: 1, isKeyed }, []);
    const backup = await StoredBackup.of(cluster, "n1");
    assert.ok((await cluster.put("n1", "key", "later")).ok);
    await restoredAndGrown(cluster);
    await restore(cluster, backup, "n1");
    for (const id of ["n1", "n2"]) await cluster.start(id);
    await cluster.clock.advance(LONG_MS);
    assert.equal(await cluster.get("n1", "key"), "saved");
    await cluster.start("n3");
    await cluster.clock.advance(LONG_MS);
    assert.match(cluster.node("n1").outage?.reason ?? "", /member of a running cluster/);
    assert.equal(await cluster.get("n2", "key"), "later");
  });
}

Deno.test("one node of an earlier restore of the same backup stops nobody later", async () => {
  const cluster = await grown({ nodes: 1 }, []);
  const backup = await StoredBackup.of(cluster, "n1");
  await restore(cluster, backup, "n1");
  await cluster.start("n1");
  await cluster.ready();
  for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
  for (const id of cluster.ids) cluster.crash(id);
  await restore(cluster, backup, "n1");
  for (const id of ["n1", "n2"]) {
    await cluster.start(id);
    await cluster.clock.advance(LONG_MS);
  }
  assert.equal(await cluster.get("n1", "key"), "saved");
});
