/** If a command cannot remove what it has written, its error names that, and never "nothing". */

import assert from "node:assert/strict";
import { type Disk, DiskError } from "../../../../src/base/mod.ts";
import { type Context, run } from "../../../../src/apps/cli/mod.ts";
import type { TestCluster } from "../../../../src/mod.ts";
import { fakeCluster, problem } from "../../../client/fake_cluster.ts";
import { failure, ObjectStore } from "../../../support/object_store.ts";
import { RESTORE, withBackup } from "../backup_on_disk.ts";
import { world } from "../fake_context.ts";
import { on } from "../machines.ts";

function changed<T extends Disk>(disk: T, calls: Partial<Disk>): T {
  return new Proxy(disk, {
    get(target, name) {
      const found = Reflect.get(calls, name) ?? Reflect.get(target, name);
      return typeof found === "function" ? found.bind(target) : found;
    },
  });
}

function broken(path: string): never {
  throw new DiskError("io", path, "use", "input/output error");
}

/** Standard error of a command that fails. `make` gets a function that interrupts it. */
async function interrupted(
  cluster: TestCluster,
  args: readonly string[],
  make: (interrupt: () => void) => Partial<Context> & { readonly disk?: Disk },
): Promise<string> {
  const given = world({ args });
  let isRaised = false;
  const { disk, ...overrides } = make(() => {
    if (!isRaised) given.raise("SIGTERM");
    isRaised = true;
  });
  const ports = { ...given.context.ports, ...disk && { disk } };
  const exit = await run({
    ...given.context,
    fetch: cluster.node("n1").fetch,
    ports,
    ...overrides,
  });
  assert.equal(exit, 1);
  return given.stderr();
}

Deno.test("backup names the file that a store does not let it delete", () =>
  withBackup(async (cluster) => {
    const objects = new ObjectStore("shop");
    const outside = { web: objects.fetch, variables: objects.variables("http://store.test") };
    const whenRead = (act: () => void) => {
      objects.fault = ({ method, headers }) => {
        if (headers.has("range")) act();
        return method === "DELETE" || headers.has("range")
          ? failure(403, "AccessDenied")
          : undefined;
      };
    };
    whenRead(() => {});
    const denied = await on(cluster, ["backup", "s3://shop/a.snap"], { overrides: { outside } });
    assert.match(denied.stderr, /denies access .*; s3:\/\/shop\/a\.snap is left .* delete it\n$/);
    const said = await interrupted(cluster, ["backup", "s3://shop/b.snap"], (interrupt) => {
      whenRead(interrupt);
      return { outside };
    });
    assert.match(said, /^keva: interrupted; s3:\/\/shop\/b\.snap is left .* delete it\n$/);
    assert.deepEqual([...objects.buckets.get("shop")?.keys() ?? []], ["a.snap", "b.snap"]);
  }));

Deno.test("backup removes a file whose directory cannot be synced, or names it", () =>
  withBackup(async (cluster, disk) => {
    const syncDirectory = broken;
    const gone = await on(cluster, ["backup", "/b.snap"], {
      disk: changed(disk, { syncDirectory }),
    });
    assert.match(gone.stderr, /; nothing is left of the backup\n$/);
    assert.deepEqual(disk.list("/"), ["a.snap", "keva.toml"]);
    const stuck = changed(disk, { syncDirectory, remove: broken });
    const left = await on(cluster, ["backup", "/b.snap"], { disk: stuck });
    assert.match(left.stderr, /; \/b\.snap may be left: input\/output error\n$/);
    assert.ok(disk.exists("/b.snap"));
  }));

Deno.test("restore names the files that it cannot remove, also after a signal", () =>
  withBackup(async (cluster, disk) => {
    const remove = (path: string) => disk.exists(path) ? broken(path) : undefined;
    const failed = await on(cluster, RESTORE, { disk: changed(disk, { remove, rename: broken }) });
    const [name] = disk.list("/data/snapshots");
    assert.ok(failed.stderr.includes(`\nkeva: /data/snapshots/${name} could not be removed;`));

    const said = await interrupted(cluster, [...RESTORE.slice(0, -1), "/other"], (interrupt) => {
      const open: Disk["open"] = (path, mode) => {
        if (mode === "create") interrupt();
        return disk.open(path, mode);
      };
      return { disk: changed(disk, { remove, open }) };
    });
    assert.ok(
      said.startsWith(`keva: interrupted; /other/snapshots/${name} could not be rem`),
      said,
    );
  }));

Deno.test("import does not say that nothing was stored if a write may have happened", async () => {
  const unknown = () => problem(500, { code: "internal", effect: "unknown", detail: "It broke." });
  const cluster = fakeCluster(...Array.from({ length: 20 }, unknown));
  const stdin = new TextEncoder().encode('{"key":"a","value":"1"}\n');
  const { context, stderr } = world({ args: ["import", "--timeout", "1"], stdin, cluster });
  assert.equal(await run(context), 1);
  assert.match(stderr(), /\nkeva: stored 0 items, and maybe 1 more; run it again/);
});
