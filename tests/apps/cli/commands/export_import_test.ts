/** keva export and keva import, with a test cluster or prepared responses. */

import assert from "node:assert/strict";
import { bytesEqual, utf8 } from "../../../../src/base/mod.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { nativeDisk, systemClock } from "../../../../src/server/platform/mod.ts";
import { type Context, run } from "../../../../src/apps/cli/mod.ts";
import { formatItem, parseItem } from "../../../../src/apps/formats/item_line.ts";
import { fc } from "../../../support/property.ts";
import { until } from "../../../support/wait.ts";
import { keva, world } from "../fake_context.ts";
import { on, withCluster } from "../machines.ts";
import { fakeCluster, problem } from "../../../client/fake_cluster.ts";

const BINARY = Uint8Array.from({ length: 256 }, (_, i) => i);

Deno.test("formatItem() and parseItem() preserve all bytes", async () => {
  const bytes = fc.oneof(fc.uint8Array(), fc.string({ unit: "binary" }).map(utf8));
  const expires = fc.oneof(fc.constant({}), fc.nat().map((ms) => ({ expiresMs: ms + 1 })));
  await fc.assert(
    fc.property(bytes.filter(({ length }) => length > 0), bytes, expires, (key, value, expires) => {
      const line = formatItem({ key, value, contentType: "a/b", ...expires }, false);
      assert.match(line, /^[^\n]*\n$/);
      const item = parseItem(JSON.parse(line));
      assert.ok(item.ok && bytesEqual(item.value.key, key) && bytesEqual(item.value.value, value));
      const { key: _, value: __, ...about } = item.value;
      assert.deepEqual(about, { contentType: "a/b", ...expires });
    }),
  );
});

Deno.test("parseItem() refuses lines that it cannot import completely", () => {
  const cases: [string, RegExp][] = [
    ["[1]", /expected object/],
    ['{"value":"v"}', /either key or key64/],
    ['{"key":"k"}', /either value or value64/],
    ['{"key":"k","key64":"aw==","value":"v"}', /either key or key64/],
    ['{"key":"k","value64":"%"}', /^value64: /],
    ['{"key":"k","value":1}', /^value: /],
    ['{"key":"k","value":"v","expiresAt":7}', /expiresAt/],
    ['{"key":"\\ud800","value":"v"}', /key is not valid text/],
  ];
  for (const [text, says] of cases) {
    const item = parseItem(JSON.parse(text));
    assert.ok(!item.ok, text);
    assert.match(item.error, says);
  }
});

Deno.test("import stores the items that export wrote", () =>
  withCluster(async (cluster) => {
    const client = cluster.node("n1").client();
    await client.put("a/text", "häßlich\n");
    await client.put(Uint8Array.of(97, 47, 255), BINARY, { contentType: "image/x" });
    await client.put("b", "");
    const all = await on(cluster, ["export"]);
    assert.equal(all.exit, 0);
    assert.deepEqual(all.stdout.trim().split("\n").map((line) => JSON.parse(line)), [
      { key: "a/text", value: "häßlich\n", contentType: "text/plain; charset=utf-8" },
      { key64: "YS//", value64: BINARY.toBase64(), contentType: "image/x" },
      { key: "b", value: "", contentType: "text/plain; charset=utf-8" },
    ]);
    assert.match(all.stderr, /^exported 3 items as of revision \d+\n$/);

    const disk = new MemoryDisk(systemClock());
    const some = await on(cluster, ["export", "a/", "--file", "/some.jsonl"], { disk });
    assert.deepEqual([some.exit, some.stdout, disk.list("/")], [0, "", ["some.jsonl"]]);
    for (const key of ["a/text", Uint8Array.of(97, 47, 255), "b"]) await client.delete(key);
    for (let times = 0; times < 2; times++) { // it is safe to repeat
      const back = await on(cluster, ["import", "--file", "/some.jsonl"], { disk });
      assert.deepEqual([back.exit, back.stdout], [0, "stored 2 items\n"]);
    }
    assert.deepEqual((await client.get(Uint8Array.of(97, 47, 255)))?.value, BINARY);
    assert.equal(await client.get("b"), null);
    const piped = await on(cluster, ["import"], { stdin: all.stdout });
    assert.equal(piped.stdout, "stored 3 items\n");
    assert.equal((await on(cluster, ["export"])).stdout, all.stdout);
  }));

Deno.test("only export --stale works without a majority", () =>
  withCluster(async (cluster) => {
    await cluster.client().put("a", "1");
    await until("a on n1", async () => {
      const item = await cluster.node("n1").client().get("a", { consistency: "stale" });
      return item !== null;
    });
    await Promise.all(["n2", "n3"].map((name) => cluster.stop(name)));
    const refused = await on(cluster, ["export", "--timeout", "0.5"]);
    assert.deepEqual([refused.exit, refused.stdout], [1, ""]);
    const stale = await on(cluster, ["export", "--stale", "--timeout", "0.5"]);
    const line = '{"key":"a","value":"1","contentType":"text/plain; charset=utf-8"}\n';
    assert.deepEqual([stale.exit, stale.stdout], [0, line]);
  }, 3));

Deno.test("import stores two lines with the same key in their order", () =>
  withCluster(async (cluster) => {
    const lines = Array.from({ length: 50 }, (_, i) =>
      formatItem({
        key: utf8("k"),
        value: utf8(`${i}`),
        contentType: "",
      }, false));
    await on(cluster, ["import"], { stdin: lines.join("") });
    const item = await cluster.node("n1").client().get("k");
    assert.deepEqual(item?.value, utf8("49"));
  }));

Deno.test("import stops at the first line that fails, and reports how many items were stored", () =>
  withCluster(async (cluster) => {
    const good = (key: string) =>
      formatItem({ key: utf8(key), value: utf8("v"), contentType: "" }, false);
    const stdin = `${good("1")}\n${good("2")}no JSON\n${good("3")}`;
    const { exit, stderr } = await on(cluster, ["import"], { stdin });
    assert.equal(exit, 1);
    assert.match(
      stderr,
      /^keva: line 4: it is not valid JSON: unexpected "n" in .*\nkeva: stored 2 items; correct/,
    );
    assert.equal(await cluster.node("n1").client().get("3"), null);
    const long = formatItem({
      key: new Uint8Array(4097).fill(97),
      value: utf8(""),
      contentType: "",
    }, false);
    const refused = await on(cluster, ["import"], { stdin: good("4") + long });
    assert.match(refused.stderr, /^keva: line 2: the key has 4097 bytes/);
    const binary = await keva(["import"], { stdin: Uint8Array.of(255, 10) });
    assert.deepEqual(
      [binary.exit, binary.stderr],
      [1, "keva: line 1 is not UTF-8 text; save it as UTF-8\nkeva: nothing was stored\n"],
    );
  }));

Deno.test("import does not read from a terminal, and reports files that it cannot read", async () => {
  assert.equal((await keva(["import"], { stdin: "terminal" })).exit, 2);
  const missing = await keva(["import", "--file", "none"]);
  assert.deepEqual([missing.exit, missing.stderr], [1, "keva: cannot read none: no such file\n"]);
});

Deno.test("export without matches succeeds, unless the prefix looks like a file", () =>
  withCluster(async (cluster) => {
    const plain = await on(cluster, ["export", "app/"]);
    assert.deepEqual([plain.exit, plain.stdout], [0, ""]);
    assert.match(plain.stderr, /^exported 0 items /);
    const { exit, stdout, stderr } = await on(cluster, ["export", "app.log"]);
    assert.deepEqual([exit, stdout], [2, ""]);
    assert.match(stderr, /^keva: app\.log looks like a file; .*--file/);
  }));

Deno.test("export makes no leased item permanent if the leases cannot be read", () =>
  withCluster(async (cluster) => {
    const [node, client] = [cluster.node("n1"), cluster.node("n1").client()];
    await client.put("lock", "held", { lease: (await client.grantLease(600_000)).id });
    const fetch: typeof node.fetch = (url, init) =>
      String(url).includes("/leases")
        ? Promise.resolve(problem(418, { detail: "No." }))
        : node.fetch(url, init);
    const failed = await keva(["export"], { cluster: { fetch } });
    assert.deepEqual([failed.exit, failed.stdout], [1, ""]);
    const { stdout } = await keva(["export", "--stale"], { cluster: { fetch } });
    assert.ok(JSON.parse(stdout).expiresMs <= Date.now());
  }));

Deno.test("an export goes on with the same state after its node has restarted", () =>
  withCluster(async (cluster) => {
    const [node, client] = [cluster.node("n1"), cluster.node("n1").client()];
    const keys = Array.from({ length: 1_500 }, (_, at) => `k/${1_000 + at}`);
    for (const part of [keys.slice(0, 750), keys.slice(750)]) {
      await client.txn({ then: part.map((key) => ({ op: "put", key, value: "v" })) });
    }
    let refusals = 0;
    const fetch: typeof node.fetch = async (url, init) => {
      if (refusals === 2 || !String(url).includes("after")) return await node.fetch(url, init);
      refusals++;
      await client.delete(keys.at(-1)!);
      throw new TypeError("error sending request: client error (Connect): refused");
    };
    const { exit, stdout } = await keva(["export"], { cluster: { fetch } });
    const exported = stdout.trim().split("\n").map((line) => JSON.parse(line).key);
    assert.deepEqual([refusals, exit, exported], [2, 0, keys]);
  }));

/** The answers to the first two requests of an export: its revision, and a page with one item. */
function firstPage(more = {}): Response[] {
  const items = [{ key: "a", value: "v", contentType: "text/plain", revision: 1 }];
  return [{ items: [] }, { items, ...more }].map((page) => Response.json({ revision: 2, ...page }));
}

Deno.test("a page of an export gets more time after it has failed, as over a slow link", async () => {
  const [revision, page] = firstPage() as [Response, Response];
  const cluster = fakeCluster(revision, "refused", page);
  assert.equal((await keva(["export"], { cluster })).exit, 0);
  const seconds = cluster.calls.map(({ url }) => Number(new URL(url).searchParams.get("timeout")));
  assert.deepEqual(seconds.map((one) => one > 20), [false, false, true]);
});

Deno.test("an export does not go back to an endpoint that has failed", () =>
  withCluster(async (cluster) => {
    let refusals = 0;
    const fetch: typeof globalThis.fetch = (url, init) => {
      if (new URL(String(url)).port !== "1") return cluster.node("n1").fetch(url, init);
      if (String(url).includes("/storage/")) refusals++;
      return Promise.reject(
        new TypeError("error sending request: client error (Connect): refused"),
      );
    };
    const args = ["export", "--endpoints", "localhost:1,localhost:2"];
    const { exit, stderr } = await keva(args, { cluster: { fetch } });
    assert.deepEqual([exit, refusals], [0, 1], stderr);
  }));

Deno.test("export that fails creates no file and does not change an existing one", async () => {
  const disk = new MemoryDisk(systemClock());
  disk.open("/f", "create").close();
  const cluster = fakeCluster(...firstPage({ next64: "YQ" }), problem(403, { detail: "No." }));
  const given = world({ args: ["export", "--file", "/f"], cluster });
  const exit = await run({ ...given.context, ports: { ...given.context.ports, disk } });
  assert.deepEqual([exit, disk.list("/"), disk.read("/f", 9).length], [1, ["f"], 0]);
});

Deno.test("export reports a path that it cannot write to, and does not change it", async () => {
  const directory = Deno.makeTempDirSync();
  const ports = { ...world().context.ports, disk: nativeDisk() };
  const exported = (file: string) => {
    const cluster = fakeCluster(...firstPage());
    return keva(["export", "--file", file], { cluster, overrides: { ports } });
  };
  const cases = {
    [directory]: /^keva: cannot write [^:]*: it is not a regular file\n$/,
    [`${directory}/none/f`]: /^keva: cannot write [^:]*f: No such file or directory\n$/,
    "/dev/null": /^keva: --file needs a regular file, and \/dev\/null is not one; write > \/dev/,
  };
  for (const [file, complaint] of Object.entries(cases)) {
    const { exit, stderr } = await exported(file);
    assert.notEqual(exit, 0, file);
    assert.match(stderr, complaint);
  }
  assert.deepEqual([...Deno.readDirSync(directory)], []);
  assert.ok(!Deno.statSync("/dev/null").isFile);
  for (const file of ["-", "/dev/stdout"]) assert.match((await exported(file)).stdout, /"key":"a"/);
  Deno.removeSync(directory);
});

Deno.test("export and import show their progress on a terminal, and remove it at the end", () =>
  withCluster(async (cluster) => {
    await cluster.node("n1").client().put("k", "v");
    const fetch: Context["fetch"] = (input, init) => cluster.node("n1").fetch(input, init);
    const given = world({ args: ["export"] });
    const { stderr } = given.context;
    await run({ ...given.context, fetch, stderr: { ...stderr, isTerminal: true } });
    const counted = "\r\x1b[Kexported 1 item, N B\r\x1b[Kexported 1 item as of revision";
    assert.ok(given.stderr().replace(/\d+ B/, "N B").startsWith(counted), given.stderr());
  }));
