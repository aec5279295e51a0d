/** Live objects, against a cluster in memory. */

import assert from "node:assert/strict";
import * as fc from "fast-check";
import { z } from "zod";
import { NameTree } from "../../../src/model/mod.ts";
import { snapshotOf } from "../../../src/client/helpers/live_snapshots.ts";
import { type Fetch, KevaClient, type TestCluster } from "../../../src/mod.ts";
import { withCluster } from "../../apps/cli/machines.ts";
import { until } from "../../support/wait.ts";
import { withLimits } from "../../support/with_limits.ts";
import { clientOf } from "../real_client.ts";

const put = (key: string, value: string) => ({ op: "put", key, value } as const);

/** Its requests to watch go through `watch`. */
function watcher(
  cluster: TestCluster,
  watch: (headers: Headers, send: (signal?: AbortSignal) => Promise<Response>) => Promise<Response>,
): KevaClient {
  const fetch: Fetch = (url, init = {}) => {
    const headers = new Headers(init.headers);
    const send = (more?: AbortSignal) =>
      cluster.node("n1").fetch(url, {
        ...init,
        headers,
        signal: AbortSignal.any([init.signal ?? [], more ?? []].flat()),
      });
    return String(url).includes("/watch") ? watch(headers, send) : send();
  };
  return new KevaClient({ endpoints: ["n1:2"], fetch, discover: false, timeoutMs: 60_000 });
}

Deno.test("a live object nests names, keeps types, and leaves out locks", () =>
  withCluster(async (cluster) => {
    await using keva = clientOf(cluster);
    await keva.txn({
      then: ["a/b", "a/c", "__proto__/x", "constructor", "db/port"].map((name) =>
        put(`s/${name}`, "1")
      ),
    });
    await keva.putJson("s/db/hosts", [1, null]);
    await keva.put("sun", "other");
    const live = await keva.withLock("s/job", () => keva.live("s"));
    const first = live.value;
    const text =
      '{"__proto__":{"x":"1"},"a":{"b":"1","c":"1"},"constructor":"1","db":{"hosts":[1,null],"port":"1"}}';
    assert.equal(JSON.stringify(first), text);
    assert.equal(Object.getPrototypeOf(first), Object.prototype);
    const { revision } = await keva.delete("s/a/c");
    await until("the change", () => live.revision === revision);
    assert.deepEqual(live.value["a"], { b: "1" });
    assert.equal(live.value["db"], first["db"]);
    assert.equal(JSON.stringify(first), text);
    await assert.rejects(keva.live("sun"), /is a key/);
    assert.equal((await keva.live({ key: "su" })).value, undefined);
    assert.deepEqual((await keva.live({ key: "s/db/hosts" })).value, [1, null]);
  }));

Deno.test("a value under the name of a section does not hide it from a live object", () =>
  withCluster(async (cluster) => {
    await using keva = clientOf(cluster);
    await keva.txn({ then: [put("s/app/db/host", "h"), put("s/app/db/pool", "5")] });
    const live = await keva.live("s/", { onError() {} });
    await keva.putJson("s/app/db", { pool: 9 });
    await until("the error", () => live.error);
    assert.match(`${live.error?.message}`, /s.app.db would hide the keys under it/);
    assert.deepEqual(live.value, { app: { db: { host: "h", pool: "5" } } });
    await assert.rejects(keva.live("s/"), /s.app.db would hide the keys under it/);
    const { revision } = await keva.txn({ then: [{ op: "delete-range", prefix: "s/app/db/" }] });
    await until("the change", () => live.revision === revision);
    assert.deepEqual([live.value, live.error], [{ app: { db: { pool: 9 } } }, undefined]);
  }));

Deno.test("a live object changes once for each transaction", () =>
  withLimits(
    { watchChangesPerTurnMax: 3, watchProgressIntervalMs: 600_000 },
    () =>
      withCluster(async (cluster) => {
        await using keva = clientOf(cluster);
        const seen: string[] = [];
        await keva.live("s/", { onChange: (value) => seen.push(Object.values(value).join("")) });
        await Promise.all([..."01234"].map((digit) =>
          keva.txn({
            then: [..."abcdefgh"].flatMap((name) => [put(`s/${name}`, digit), put(name, "")]),
          })
        ));
        await until("all changes", () => seen.length >= 5);
        assert.deepEqual(seen.sort(), [..."01234"].map((digit) => digit.repeat(8)));
      }),
  ));

Deno.test("a live object keeps its last good value, and outlasts its callbacks", () =>
  withCluster(async (cluster) => {
    await using keva = clientOf(cluster);
    const schema = z.object({ db: z.object({ pool: z.number() }) });
    await assert.rejects(keva.live("s/", { schema }), { code: "valueInvalid" });
    await keva.putJson("s/db/pool", 1);
    const errors: string[] = [];
    const live = await keva.live("s/", {
      schema,
      onChange: ({ db }) =>
        db.pool === 2 ? new Promise(() => {}) : Promise.reject(new Error(`at ${db.pool}`)),
      onError: ({ message }) => errors.push(message),
    });
    await keva.put("s/db/pool", "many", { contentType: "text/plain" });
    await keva.put("s/db/pool", "2,", { contentType: "application/json" });
    await until("both are reported", () => errors.length === 2);
    assert.deepEqual([live.value.db.pool, live.error?.code], [1, "notJson"]);
    assert.match(errors[0]!, /keeps its last good value.*db.pool: .*expected number/);
    for (const pool of [2, 3]) await keva.putJson("s/db/pool", pool);
    const { revision } = await keva.put("s/unrelated", "");
    await until("the change", () => live.revision === revision);
    assert.deepEqual([live.value.db.pool, live.error, errors.slice(2)], [3, undefined, ["at 3"]]);
  }));

Deno.test("a live object goes on after an outage, a reset and a refused token", () =>
  withCluster(async (cluster) => {
    for (const trouble of ["outage", "reset", "token"]) {
      const cut = new AbortController();
      let isDown = false;
      await using keva = watcher(cluster, (headers, send) => {
        if (isDown && trouble === "token") headers.set("authorization", "Bearer revoked");
        else if (isDown) throw new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } });
        if (cut.signal.aborted && trouble === "reset") headers.set("last-event-id", "999999");
        return send(cut.signal.aborted ? undefined : cut.signal);
      });
      await keva.txn({ then: [put("s/a", "1"), put("s/b", "1")] });
      const seen: unknown[] = [];
      const live = await keva.live("s/", {
        onChange: (value) => seen.push(value),
        onError: () => seen.push("error"),
      });
      isDown = true;
      cut.abort();
      await until(trouble, () => live.error !== undefined);
      await keva.delete("s/a");
      assert.deepEqual(live.value, { a: "1", b: "1" });
      isDown = false;
      await until("the change", () => seen.length > 1);
      assert.deepEqual([seen, live.error], [["error", { b: "1" }], undefined]);
    }
  }));

Deno.test("the object does not depend on the order of the changes, and has every name", async () => {
  const name = fc.string({ unit: fc.constantFrom("a", "b", "/", "a/"), maxLength: 4 });
  const flat = (value: unknown, path: string): unknown[][] =>
    typeof value === "object"
      ? Object.entries(value!).flatMap(([name, one]) => flat(one, `${path}/${name}`))
      : [[path.slice(1), value]];
  const objectOf = (tree: NameTree<unknown>) => {
    try {
      return snapshotOf(tree, "");
    } catch (error) {
      return void assert.match(`${error}`, /would hide/);
    }
  };
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(name, fc.option(fc.nat(9), { freq: 2 })), { maxLength: 30, size: "max" }),
      (changes) => {
        const isEmptyFolder = (value: unknown) => Number(value) % 3 === 0;
        const newTree = () => new NameTree(isEmptyFolder);
        const values = (all: unknown[][]) =>
          all.filter(([, value]) => !isEmptyFolder(value)).sort();
        const [tree, model] = [newTree(), new Map<string, number>()];
        for (const [name, value] of changes) {
          if (value === null) assert.equal(tree.delete(name), model.delete(name));
          else for (const one of [tree, model]) one.set(name, value);
          const fresh = newTree();
          for (const entry of [...model].sort()) fresh.set(...entry);
          const object = objectOf(tree);
          assert.deepEqual(object, objectOf(fresh));
          if (object) assert.deepEqual(values(flat(object, "")), values([...model]));
        }
      },
    ),
    { seed: 72, numRuns: 500 },
  );
});

Deno.test("a change in a folder of 100,000 names reads only the changed ones", () => {
  const tree = new NameTree();
  for (let at = 0; at < 100_000; at++) tree.set(`k${at}`, at);
  const before = snapshotOf(tree, "") as Record<string, unknown>;
  tree.set("k1", null);
  tree.delete("k2");
  tree.members.keys = () => assert.fail("all names were read");
  const after = snapshotOf(tree, "") as Record<string, unknown>;
  assert.deepEqual(
    [before["k1"], before["k2"], after["k1"], "k2" in after, after["k3"]],
    [1, 2, null, false, 3],
  );
  assert.equal(
    Object.keys(z.record(z.string(), z.number().nullable()).parse(after)).length,
    99_999,
  );
  assert.throws(() => after["k1"] = 5, TypeError);
});
