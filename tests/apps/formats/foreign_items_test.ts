/** Import of files from other programs and from other commands of Keva. */

import assert from "node:assert/strict";
import { ImportItemParser, type ItemEncoding } from "../../../src/apps/formats/foreign_items.ts";
import { formatItem } from "../../../src/apps/formats/item_line.ts";
import { utf8 } from "../../../src/base/mod.ts";
import { on, withCluster } from "../cli/machines.ts";

/** The items in the files below. */
const EXPECTED = { "app/name": "Café", "app/port": "8080" };
const [NAME, PORT] = Object.entries(EXPECTED).map(([key, value]) => ({
  key: utf8(key).toBase64(),
  value: utf8(value).toBase64(),
}));

function read(
  values: readonly unknown[],
  encoding?: ItemEncoding,
): Record<string, string> | string {
  const reader = new ImportItemParser(encoding, assert.fail);
  const found: Record<string, string> = {};
  for (const value of values) {
    const items = reader.read(value);
    if (!items.ok) return items.error;
    for (const { key, value } of items.value) {
      found[new TextDecoder().decode(key)] = new TextDecoder().decode(value);
    }
  }
  return found;
}

Deno.test("ItemReader decodes items in base64", () => {
  const about = { revision: 7, contentType: "text/plain; charset=utf-8" };
  const files: Record<string, unknown[]> = {
    "keva get --json": [NAME, PORT].map((item) => ({ ...item, ...about, consistency: "stale" })),
    "keva list --values --json": [
      { ...NAME, ...about, bytes: 5 },
      { ...PORT, ...about, bytes: 4 },
    ],
    "the same without some fields": [
      { ...NAME, keyText: "app/name", valueText: "Café" },
      { ...PORT, keyText: "app/port", valueText: "8080" },
    ],
    "the HTTP API": [{
      revision: 9,
      items: [
        { key: "app/name", value: "Café", ...about, bytes: 5 },
        { keyBase64: PORT?.key, value: "8080", ...about, bytes: 4 },
      ],
    }],
    "etcdctl get -w json": [{
      header: { revision: 5 },
      kvs: [{ ...NAME, create_revision: 2, mod_revision: 2, version: 1 }, { ...PORT, lease: 0 }],
      count: 2,
    }],
    "etcdctl get -w json | jq -c .kvs[]": [
      { ...NAME, mod_revision: 2 },
      { ...PORT, mod_revision: 3 },
    ],
    "consul kv export": [[
      { key: "app/name", flags: 0, value: NAME?.value },
      { key: "app/port", flags: 0, value: PORT?.value },
    ]],
    "Consul's HTTP API": [[
      { LockIndex: 0, Key: "app/name", Flags: 0, Value: NAME?.value, CreateIndex: 1 },
      { LockIndex: 0, Key: "app/port", Flags: 0, Value: PORT?.value, CreateIndex: 2 },
    ]],
    "a list of items": [[{ key: "app/name", value: "Café" }, { key: "app/port", value: "8080" }]],
  };
  for (const [name, values] of Object.entries(files)) {
    assert.deepEqual(read(values), EXPECTED, name);
  }
  assert.deepEqual(read([{ kvs: [] }]), {});
  assert.deepEqual(read([{ kvs: [{ key: "YQ==", value: "Yg==" }, { key: "Yw==" }] }]), {
    a: "b",
    c: "",
  });
  assert.deepEqual(read([[{ Key: "dir/", Flags: 0, Value: null }]]), { "dir/": "" });
});

Deno.test("ItemReader refuses items that it cannot import correctly, and says what to do", () => {
  const cases: [unknown, RegExp][] = [
    [
      { "app/name": "Café", "app/port": 8080 },
      /as in \{"key":"a","value":"b"\}; .*--format json --prefix/,
    ],
    ["text", /an item is an object, as in/],
    [[1], /^item 1: an item is an object/],
    [null, /an item is an object/],
    [NAME, /look like base64; say by --encoding/],
    [[NAME, PORT], /^item 1: key and value look like base64/],
    [{ key: "YXBw", value: "", revision: 3, bytes: 0 }, /look like base64/],
    [{ key: "YXBw", revision: 3, bytes: 4 }, /no value; "keva export"/],
    [{ kind: "put", ...NAME, revision: 3 }, /event of "keva watch"/],
    [{ kind: "ConfigMap", data: { a: "b" } }, /to store each field as a key, add --format/],
    [{ items: [], next64: "YQ" }, /one page/],
    [{ kvs: [{ key: "YQ==" }, { key: "Yg==" }] }, /--keys-only/],
    [{ kvs: [{ ...NAME, lease: 75 }] }, /^item 1: it has a lease .*jq -c '\.kvs\[\]/],
    [[{ key: "a", flags: 42, value: "" }], /^item 1: it has flags .*jq -c '\.\[\]/],
    [{ key: "a", value: 8080 }, /^value: it must be text in quotes/],
  ];
  for (const [value, message] of cases) {
    const found = read([value]);
    assert.ok(typeof found === "string", JSON.stringify(value));
    assert.match(found, message);
  }
});

Deno.test("--encoding decides for files with an unclear encoding", () => {
  assert.deepEqual(read([NAME, PORT], "base64"), EXPECTED);
  assert.deepEqual(read([NAME], "text"), { [NAME?.key ?? ""]: NAME?.value });
  assert.deepEqual(read([{ key: "a", value: "b" }, NAME]), {
    a: "b",
    [NAME?.key ?? ""]: NAME?.value,
  });
});

Deno.test("import never takes the output of export for base64", () =>
  withCluster(async (cluster) => {
    const client = cluster.node("n1").client();
    for (const { key, value } of [NAME, PORT].filter((item) => item !== undefined)) {
      await client.put(key, value);
    }
    const exported = await on(cluster, ["export"]);
    assert.equal(
      (await on(cluster, ["import"], { stdin: exported.stdout })).stdout,
      "stored 2 items\n",
    );
    assert.equal((await on(cluster, ["export"])).stdout, exported.stdout);
    const item = { key: utf8("a"), value: utf8("b"), contentType: "t" };
    assert.equal(formatItem(item, true), '{"key":"a","value":"b","contentType":"t"}\n');
  }));

Deno.test("import stores an export of the first release as it is, and warns once", () =>
  withCluster(async (cluster) => {
    const items = [NAME, PORT].map((item) => ({ ...item, contentType: "text/plain" }));
    const stdin = items.map((item) => `${JSON.stringify(item)}\n`).join("");
    const { exit, stdout, stderr } = await on(cluster, ["import"], { stdin });
    assert.deepEqual([exit, stdout], [0, "stored 2 items\n"]);
    assert.match(
      stderr,
      /^keva: warning: the first key and value look like base64, .*\nto undo .*\n$/,
    );
    assert.equal((await on(cluster, ["get", NAME?.key ?? ""])).stdout, NAME?.value);
    const told = await on(cluster, ["import", "--encoding", "text"], { stdin });
    assert.doesNotMatch(told.stderr, /warning/);
  }));

Deno.test("import accepts the JSON of list and get, and names the item that fails", () =>
  withCluster(async (cluster) => {
    const client = cluster.node("n1").client();
    await client.put("größe", "5 €");
    await client.put(Uint8Array.of(255), Uint8Array.of(0, 254));
    const listed = await on(cluster, ["list", "--values", "--json"]);
    const got = await on(cluster, ["get", "größe", "--json"]);
    await on(cluster, ["delete", "--prefix", "", "--all"]);
    const back = await on(cluster, ["import"], { stdin: listed.stdout + got.stdout });
    assert.deepEqual([back.exit, back.stdout], [0, "stored 3 items\n"]);
    const again = await on(cluster, ["list", "--values", "--json"]);
    const keyAndValue = (text: string) =>
      text.trim().split("\n").map((line) => {
        const { key, value } = JSON.parse(line);
        return [key, value];
      });
    assert.deepEqual(keyAndValue(again.stdout), keyAndValue(listed.stdout));
    const long = [{ key: "ok", value: "" }, { key: "a", value: "a".repeat(2 ** 21) }];
    const refused = await on(cluster, ["import"], { stdin: JSON.stringify(long, null, 1) });
    assert.match(
      refused.stderr,
      /^keva: line 1, item 2: .* bytes.*\nkeva: stored 1 item;/,
    );
  }));
