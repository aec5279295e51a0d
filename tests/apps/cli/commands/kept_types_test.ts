/** A key keeps its type through every interface that writes, and all readers agree on its value. */

import assert from "node:assert/strict";
import { parse as parseToml, stringify as tomlText } from "smol-toml";
import { parse as parseYaml, stringify as yamlText } from "yaml";
import { utf8 } from "../../../../src/base/mod.ts";
import { KevaError } from "../../../../src/client/mod.ts";
import { jsonOfStored, STRING_TYPE } from "../../../../src/model/mod.ts";
import { fc } from "../../../support/property.ts";
import { editor, type Setting, test } from "./settings_site.ts";

/** Resolves with whether the write was accepted. */
type Writer = (t: Setting, key: string, text: string) => Promise<boolean>;

const overHttp = (headers: HeadersInit): Writer => async (t, key, body) => {
  const path = `/v1/storage/key/${encodeURIComponent(key)}`;
  const response = await t.http(path, { method: "PUT", headers, body: utf8(body).slice() });
  await response.body?.cancel();
  return response.ok;
};

function accepted(write: Promise<unknown>): Promise<boolean> {
  return write.then(() => true, (error) => {
    assert.ok(error instanceof KevaError && error.code === "typeMismatch", error);
    return false;
  });
}

const succeeds = async (command: ReturnType<Setting["keva"]>) => (await command).exit === 0;
const hex = (key: string) => `--key-hex ${utf8(key).toHex()}`;

const WRITERS: Readonly<Record<string, Writer>> = {
  "put": (t, key, stdin) => succeeds(t.keva(`put ${hex(key)}`, { stdin })),
  "edit": (t, key, text) => succeeds(t.keva(`edit ${hex(key)}`, editor(() => text))),
  "client": (t, key, text) => accepted(t.client.put(key, text)),
  "txn": (t, key, value) => accepted(t.client.txn({ then: [{ op: "put", key, value }] })),
  "items": (t, key, value) =>
    succeeds(t.keva("import --encoding text", { stdin: JSON.stringify({ key, value }) })),
  "curl": overHttp({ "content-type": "application/x-www-form-urlencoded" }),
  "form": overHttp({ "content-type": "application/x-www-form-urlencoded;charset=UTF-8" }),
  "fetch": overHttp({ "content-type": "text/plain;charset=UTF-8" }),
  "no header": overHttp({}),
};

const importEnv: Writer = (t, key, text) =>
  succeeds(t.keva("import --prefix p --format docker", { stdin: `${key.slice(2)}=${text}` }));

/** What an import has stored, the new text, and what programs then get. Without that, it is refused. */
const CASES: readonly [yaml: string, text: string, value?: unknown][] = [
  ["true", "false", false],
  ["true", "flase"],
  ["true", "0"],
  ["true", '"false"'],
  ["True", "FALSE", false],
  ["True", "no"],
  ["5", "1.10", 1.1],
  ["5", "2o"],
  ["5", "null"],
  ["0x1F", "6", 6],
  ["[1]", '["a", 2]', ["a", 2]],
  ["[1]", "[1,,]"],
  ["[True]", "[€, ~]", ["€", null]],
  ["[True]", "[True, 2"],
  ["{a/b: 1}", '{"c/d": 2}', { "c/d": 2 }],
  ["~", "secret", "secret"],
  ["~", "007"],
  ["text", "5", "5"],
  ["2026-01-02", "30.04.2027"],
  ["2026-01-02", "2027-04-31"],
  ["2026-01-02", "2027-4-3"],
  ["2026-01-02", "2027-04-30T24:30:00Z"],
  [`[${"1, ".repeat(2_000)}True]`, "[2]", [2]],
  [`[${"1, ".repeat(2_000)}1]`, "2"],
  ["[True]", `[${"a, ".repeat(22_000)}a]`],
];

test("a string stays a string for readers of JSON, whatever text replaces it", async (t) => {
  for (const [name, write] of Object.entries(WRITERS)) {
    const [quoted, updated] = [`${name}/quoted`, `${name}/updated`];
    await t.client.putJson(quoted, "1.9");
    await t.client.update(updated, () => "1.9");
    for (const key of [quoted, updated]) {
      for (const text of ["1.10", "word", "true"]) {
        assert.ok(await write(t, key, text), key);
        assert.equal((await t.client.getJson(key))?.value, text, key);
      }
    }
  }
});

test("getJson rounds no integer", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "id: 1234567890123456789" });
  assert.equal((await t.client.getJson("p/id"))?.value, 1234567890123456789n);
});

test("a date stays a date, and no export has a day that does not exist", async (t) => {
  await t.keva("import --prefix p --format toml", { stdin: "a = 2027-03-31" });
  const exported = async () => parseToml((await t.keva("export p --format toml")).stdout)["a"];
  assert.match((await t.keva("put p/a 2027-02-29")).stderr, /holds a date or time/);
  assert.match((await t.keva("put p/a 08:00:00Z")).stderr, /holds a date or time/);
  const typo = await t.keva("import --prefix p --format yaml", { stdin: "a: 2027-04-31" });
  assert.match(typo.stderr, /line 1.*a real date/);
  await t.keva("put p/a 2028-02-29");
  assert.equal(Number(await exported()), Date.parse("2028-02-29"));
  await t.keva("put p/a 2027-04-31 --content-type application/toml");
  assert.equal(await exported(), "2027-04-31");
});

test("a time is exported with its seconds, which TOML 1.0 requires", async (t) => {
  const stdin = "a = 06:00:00\nb = [2027-03-01 07:30+01:00]\n";
  await t.keva("import --prefix p --format toml", { stdin });
  await t.keva("put p/a 07:30");
  assert.equal(
    (await t.keva("export p --format toml")).stdout,
    "a = 07:30:00\nb = [2027-03-01 07:30:00+01:00]\n",
  );
});

test("a write that names no type keeps that of its key, or is refused", async (t) => {
  for (const [way, write] of Object.entries({ ...WRITERS, importEnv })) {
    for (const [yaml, text, value] of CASES) {
      await t.client.delete("p/a");
      await t.keva("import --prefix p --format yaml", { stdin: `a: ${yaml}` });
      const [before, what] = [await t.client.get("p/a"), `${way}: ${text} over ${yaml}`];
      assert.equal(await write(t, "p/a", text), value !== undefined, what);
      const after = await t.client.get("p/a");
      if (value === undefined) assert.deepEqual(after, before, what);
      else {
        await using live = await t.client.live("p/");
        const exported = JSON.parse((await t.keva("export p --format json")).stdout);
        assert.deepEqual(
          [after?.text(), live.value, exported],
          [text, { a: value }, { a: value }],
          what,
        );
      }
    }
  }
});

test("naming a type changes it, and any other type is kept", async (t) => {
  const typeOf = async (key: string) => (await t.client.get(key))?.contentType;
  await t.client.putJson("a", true);
  assert.match(
    (await t.keva("put a auto")).stderr,
    /a holds a boolean.* --content-type text.plain/,
  );
  assert.match(
    (await t.keva("put a flase --content-type application/json")).stderr,
    /not the JSON/,
  );
  await t.keva("put a auto --content-type text/html");
  await t.keva("put a <p>");
  assert.equal(await typeOf("a"), "text/html");
  await t.client.put("a", "x", { contentType: "application/x-www-form-urlencoded" });
  assert.equal(await typeOf("a"), "application/x-www-form-urlencoded");
  await t.client.put("a", "a: 1\n", { contentType: "application/yaml" });
  await t.keva("put a", { stdin: "b: 2\n" });
  assert.equal(await typeOf("a"), "application/yaml");
});

test("curl --json with a typo stores nothing, but an item is copied as it is", async (t) => {
  const put = overHttp({ "content-type": "application/json" });
  await t.client.putJson("a", 5);
  const results = [await put(t, "a", "7O"), await put(t, "new", "7O"), await put(t, "a", "true")];
  assert.deepEqual([results, await t.stored()], [[false, false, true], { a: "true" }]);
  const item = { key: "copy", value: "// comment", contentType: "application/json" };
  await t.keva("import --encoding text", { stdin: JSON.stringify(item) });
  assert.equal((await t.client.get("copy"))?.contentType, item.contentType);
});

test("a dry run of items fails for an item that the node would refuse", async (t) => {
  await t.client.putJson("a", true);
  for (
    const item of [
      { value: "flase" },
      { value: "1", contentType: "tëxt" },
      { key: "", value: "1" },
      { value: "true", expiresMs: 18e14 },
    ]
  ) {
    const stdin = JSON.stringify({ key: "a", ...item });
    assert.match(
      (await t.keva("import --encoding text --dry-run", { stdin })).stderr,
      /boolean|ASCII|0 bytes|milliseconds/,
    );
  }
});

test("the line end of echo is stored, and reaches no program", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "a: True\nb: 1" });
  await t.keva("put p/a", { stdin: "False\n" });
  await t.keva("put p/b", { stdin: "2\r\n" });
  await t.client.putJson("p/c", "a b");
  assert.deepEqual(await t.stored(), { "p/a": "False\n", "p/b": "2\r\n", "p/c": '"a b"' });
  const { stdout: stdin } = await t.keva("export p --format docker");
  assert.equal(stdin, "a=False\nb=2\nc=a b\n");
  assert.match(
    (await t.keva("import --prefix p --format docker", { stdin })).stdout,
    /3 unchanged/,
  );
  assert.equal((await t.client.getJson("p/a"))?.value, false);
});

test("dkv and distkv keep a type if they can, and are never refused", async (t) => {
  const post = (path: string, body: object) =>
    t.http(path, { method: "POST", body: JSON.stringify(body) });
  const writers = [
    (text: string) => post("/v0/kv", { key: btoa("a"), value: btoa(text) }),
    (text: string) => post("/key", { a: text }),
  ];
  for (const write of writers) {
    await t.client.putJson("a", true);
    for (const [text, isJson] of [["false", true], ["flase", false]] as const) {
      const response = await write(text);
      assert.equal(response.status, 200, await response.text());
      const item = await t.client.get("a");
      assert.deepEqual([item?.text(), item?.contentType === "application/json"], [text, isJson]);
    }
  }
});

test("an append breaks no typed value, and a transaction sees the types of its own steps", async (t) => {
  await t.client.putJson("a", [1]);
  assert.equal(
    await accepted(t.client.txn({ then: [{ op: "append", key: "a", value: ",2" }] })),
    false,
  );
  const number = { op: "put", key: "a", value: "1", contentType: "application/json" } as const;
  await t.client.txn({ then: [number, { op: "put", key: "a", value: "2" }] });
  assert.equal((await t.client.get("a"))?.contentType, "application/json");
  await t.client.putJson("a", "abc");
  await t.client.txn({ then: [{ op: "append", key: "a", value: "x" }] });
  assert.equal((await t.client.get("a"))?.contentType, STRING_TYPE);
});

test("a string of JSON stays a string, and a list a list, however long they are", async (t) => {
  const list = new Array(40_000).fill(1);
  await t.client.putJson("p/a", "x".repeat(5_000));
  await t.client.put("p/a", "false");
  await t.client.put("p/b", "[True]", { contentType: "application/yaml" });
  await t.client.put("p/b", JSON.stringify(list));
  await using live = await t.client.live("p/");
  assert.deepEqual(live.value, { a: "false", b: list });
});

test("in YAML, only quotes turn a setting into a string", async (t) => {
  const load = (stdin: string) => t.keva("import --prefix p --format yaml", { stdin });
  await load("a: true\nb:");
  assert.match((await load("a: flase")).stderr, /line 1: p.a holds a boolean.* put it in quotes/);
  await load("a: 'auto'\nb: word");
  assert.deepEqual(await t.stored(), { "p/a": "auto", "p/b": "word" });
});

test("in YAML, a forgotten value replaces no stored one", async (t) => {
  const load = (stdin: string, flags = "") =>
    t.keva(`import --prefix p --format yaml${flags}`, { stdin });
  await load("a: true\nb: secret\nc:\nlist: [{x: 1}]\nwhole: {a/b: 1}");
  const before = await t.stored();
  for (const text of ["a:", "b:", "list:\n- x:", "whole:\n  a/b:"]) {
    for (const flags of ["", " --prune", " --dry-run"]) {
      assert.match((await load(text, flags)).stderr, /line 1: p.\w+ would lose a value/, text);
    }
  }
  assert.deepEqual(await t.stored(), before);
  assert.equal((await load("a: null\nc:\nlist:\n- x: 1\n  y:")).exit, 0);
  assert.equal((await load("b:", " --lossy")).exit, 0);
  const { "p/a": a, "p/b": b, "p/list": list } = await t.stored();
  assert.deepEqual([a, b, list], ["null", "", '[{x: 1, "y": null}]']);
});

test("neither a word for a type nor an untyped number changes a boolean", async (t) => {
  await t.client.putJson("a", true);
  assert.match((await t.keva("put a true --content-type json")).stderr, /must have a slash/);
  await assert.rejects(t.client.put("a", 0 as never), { code: "typeMismatch" });
  await t.client.put("a", false as never);
  assert.equal((await t.client.getJson("a"))?.value, false);
});

test("a number given to put leaves a string a string, and an empty value is no null", async (t) => {
  await t.keva("put port 8080");
  await t.client.put("port", 9090 as never);
  await t.client.put("none", "~", { contentType: "application/yaml" });
  await t.client.put("none", "");
  const items = await Promise.all(["port", "none"].map((key) => t.client.get(key)));
  assert.deepEqual(items.map((item) => item && jsonOfStored(item)), [undefined, undefined]);
  assert.deepEqual(items.map((item) => item?.text()), ["9090", ""]);
  await t.client.put("new", false as never);
  assert.equal((await t.client.get("new"))?.contentType, "application/json");
});

test("an update that changes nothing respells nothing", async (t) => {
  await t.client.put("a", "[1.10, 2]", { contentType: "application/json" });
  await t.client.update<number[]>("a", (list) => list as number[]);
  assert.equal((await t.client.get("a"))?.text(), "[1.10, 2]");
  await t.client.update<number[]>("a", (list = []) => (list.push(3), list));
  assert.equal((await t.client.get("a"))?.text(), "[1.1,2,3]");
});

test("Keva-Keep-Type is true or false, in any case", async (t) => {
  await t.client.putJson("a", true);
  for (const [keeps, status] of [["True", 409], ["yes", 400], ["FALSE", 200]] as const) {
    const headers = { "content-type": "text/plain", "keva-keep-type": keeps };
    const response = await t.http("/v1/storage/key/a", { method: "PUT", headers, body: "flase" });
    assert.equal(response.status, status, await response.text());
  }
});

const PARSERS = {
  json: { write: (value: object) => JSON.stringify(value, null, 1), read: JSON.parse },
  yaml: {
    // This writer may fold a line in the middle of an emoji.
    write: (value: object) =>
      [80, 0].map((lineWidth) =>
        yamlText(value, { compat: "yaml-1.1", defaultStringType: "QUOTE_DOUBLE", lineWidth })
      ).find((text) => text.isWellFormed()) as string,
    read: (text: string) => parseYaml(text),
  },
  toml: { write: tomlText, read: parseToml },
};
const FORMATS = ["json", "yaml", "toml"] as const;

const awkward = fc.oneof(
  fc.string({ unit: fc.constantFrom(..."\"'`\\$#=:-,[]{}&*!|>%@? \t\n/aé😀0."), minLength: 1 }),
  fc.constantFrom("007", "no", "null", "true", "5", "[1]", "text/html", "a.b", "constructor"),
);
const leaf = fc.oneof(
  awkward,
  awkward.map((one) => one.repeat(Math.ceil(20_000 / one.length))),
  fc.integer(),
  fc.integer().map((one) => one / 8),
  fc.boolean(),
);
const { mapping } = fc.letrec((tie) => ({
  value: fc.oneof({ maxDepth: 3 }, leaf, fc.array(tie("value"), { maxLength: 3 }), tie("mapping")),
  mapping: fc.dictionary(awkward, tie("value"), { minKeys: 1, maxKeys: 4 }),
}));

const plain = (value: unknown) => JSON.parse(JSON.stringify(value));
const kindOf = (value: unknown) =>
  Array.isArray(value) ? "list" : value === null ? "null" : typeof value;

/** What a program should get for this text in place of `old`. Undefined if the write must be refused. */
function meant(text: string, old: unknown): unknown {
  if (typeof old === "string") return text;
  try {
    return kindOf(JSON.parse(text)) === kindOf(old) ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}

test("a document arrives whole through an import, writes, exports and a live object", async (t) => {
  const format = fc.constantFrom(...FORMATS);
  const change = fc.record({
    way: fc.constantFrom(...Object.keys(WRITERS).filter((way) => way !== "edit")),
    at: fc.nat(),
    text: fc.oneof(awkward, leaf.map((one) => JSON.stringify(one))).filter((one) =>
      one.trim() !== ""
    ),
  });
  const outcomes = new Set<string>();
  const property = fc.property(
    format,
    mapping,
    fc.array(change, { maxLength: 4 }),
    fc.boolean(),
    async (from, given, changes, isWindows) => {
      const document = plain(given);
      await t.client.txn({ then: [{ op: "delete-range", prefix: "p/" }] });
      const file = PARSERS[from].write(document);
      const stdin = isWindows ? `\ufeff${file.replaceAll("\n", "\r\n")}` : file;
      if (!await succeeds(t.keva(`import --prefix p --format ${from}`, { stdin }))) {
        assert.ok(Object.keys(document).some((name) => name.includes("/")), "an import is refused");
        return assert.deepEqual(await t.stored(), {});
      }
      const keys = Object.keys(await t.stored());
      for (const { way, at, text } of changes) {
        const key = keys[at % keys.length] as string;
        const path = key.split("/").slice(1);
        const [name, parent] = [
          path.pop() as string,
          path.reduce((one, step) => one[step], document),
        ];
        const value = meant(text, parent[name]);
        // Another object may be one that a file cannot hold in one key.
        if (kindOf(value) === "object") continue;
        assert.equal(await WRITERS[way]?.(t, key, text), value !== undefined, way);
        outcomes.add(value === undefined ? "refused" : kindOf(value));
        parent[name] = value ?? parent[name];
      }
      await using live = await t.client.live("p/");
      assert.deepEqual(plain(live.value), document);
      for (const to of FORMATS) {
        const { stdout, stderr } = await t.keva(`export p --format ${to}`);
        assert.deepEqual(plain(PARSERS[to].read(stdout)), document, stderr);
        const again = await t.keva(`import --prefix p --format ${to} --prune`, { stdin: stdout });
        assert.match(again.stdout, / 0 added, 0 changed, 0 deleted/, again.stderr);
      }
    },
  );
  await fc.assert(property, { numRuns: 150 });
  assert.ok(["refused", "string", "number"].every((one) => outcomes.has(one)));
});
