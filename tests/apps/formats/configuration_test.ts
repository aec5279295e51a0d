/** Configuration files keep their meaning from import to export, or are refused with their line. */

import assert from "node:assert/strict";
import { parse as parseToml, stringify as tomlText } from "smol-toml";
import { parse as parseYaml, stringify as yamlText } from "yaml";
import { utf8 } from "../../../src/base/mod.ts";
import { configurationText, readImportSource } from "../../../src/apps/formats/configuration.ts";
import type { Entry } from "../../../src/apps/formats/entry.ts";
import { formatOfFile } from "../../../src/apps/formats/format_names.ts";
import { QUOTED_TYPE, TEXT_TYPE } from "../../../src/model/mod.ts";
import { Losses } from "../../../src/apps/formats/losses.ts";
import { need, testWith } from "../../support/needs.ts";
import { fc } from "../../support/property.ts";
import { world } from "../cli/fake_context.ts";
import { appOf } from "../../../src/apps/cli/io/app.ts";

type TextFormat = "env" | "docker" | "json" | "yaml" | "toml";
const TREE_FORMATS = ["json", "yaml", "toml"] as const;
const decoded = (bytes: Uint8Array) => new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);

async function read(format: TextFormat, content: string | Uint8Array) {
  const { context, stderr } = world();
  const bytes = typeof content === "string" ? utf8(content) : content;
  const options = {
    file: "f",
    read: () => Promise.resolve(bytes),
    format,
    prefix: utf8("p/"),
    losses: new Losses(),
  };
  const { items } = await readImportSource(appOf(context), options);
  options.losses.settle(appOf(context), { lossy: true });
  const entries = items.map(({ key, value, contentType }) => ({
    name: decoded(key).slice(2),
    value,
    contentType,
  })).sort((a, b) => a.name < b.name ? -1 : 1);
  return { entries, values: valuesOf(entries), warnings: stderr() };
}

function written(format: TextFormat, entries: readonly Entry[], lose = () => {}): string {
  return configurationText(format, entries, { lose });
}

function valuesOf(entries: readonly Entry[]): Record<string, string> {
  return Object.fromEntries(entries.map(({ name, value }) => [name, decoded(value)]));
}

function textEntries(values: ReadonlyMap<string, string>, contentType = TEXT_TYPE): Entry[] {
  return [...values.keys()].sort()
    .map((name) => ({ name, value: utf8(values.get(name) ?? ""), contentType }));
}

const PIECES = [..."\"'`\\$#=:-,[]{}&*!|>%@? \t\n\r\x7f\x85\u2028\ufeffnaé0."];
const text = fc.oneof(
  fc.string({ unit: "binary", maxLength: 8 }),
  fc.string({ unit: fc.constantFrom(...PIECES) }),
  fc.string({ unit: fc.constantFrom("a", "b", "\n", " ", "#") }),
  fc.constantFrom("007", "1.10", "no", "null", "~", "<<", "0x1F", "1e3", "12:30", "2026-01-02"),
);

Deno.test("any keys and text values survive an export and an import as JSON, YAML and TOML, or are a loss", async () => {
  const segment = fc.oneof(fc.constantFrom("a", "b", "", "__proto__", "x".repeat(1_100)), text);
  const name = fc.array(segment, { maxLength: 3 }).map((parts) => parts.join("/"));
  const values = fc.array(fc.tuple(name, text)).map((pairs) => new Map(pairs));
  const property = fc.property(
    fc.constantFrom(...TREE_FORMATS),
    values,
    async (format, map) => {
      const entries = textEntries(map, QUOTED_TYPE);
      const file = written(format, entries, () => fc.pre(false));
      assert.deepEqual((await read(format, file)).entries, entries);
    },
  );
  await fc.assert(property, { numRuns: 600 });
});

const OTHER_PARSERS = {
  json: { write: (value: object) => JSON.stringify(value, null, 1), read: JSON.parse },
  yaml: {
    write: (value: object) =>
      yamlText(value, { compat: "yaml-1.1", defaultStringType: "QUOTE_DOUBLE" }),
    read: (text: string) => parseYaml(text),
  },
  toml: { write: tomlText, read: parseToml },
};

Deno.test("a document means the same to another parser after an import and an export", async () => {
  const name = fc.oneof(text.filter((one) => one !== "<<"), fc.constantFrom("text/html", ""));
  const { mapping } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(text, fc.integer(), fc.integer().map((n) => n / 8), fc.boolean()),
      fc.array(tie("value"), { maxLength: 3 }),
      tie("mapping"),
    ),
    mapping: fc.dictionary(name, tie("value"), { maxKeys: 4 }),
  }));
  const format = fc.constantFrom(...TREE_FORMATS);
  const plain = (value: unknown) => JSON.parse(JSON.stringify(value));
  const property = fc.property(format, format, mapping, async (from, to, document) => {
    const { entries, warnings } = await read(from, OTHER_PARSERS[from].write({ a: document }));
    const exported = written(to, entries, () => assert.fail("a loss"));
    assert.deepEqual([plain(OTHER_PARSERS[to].read(exported)).a, warnings], [plain(document), ""]);
  });
  await fc.assert(property, { numRuns: 600 });
});

const variables = fc.array(fc.tuple(fc.stringMatching(/^v_\w{0,4}$/), text))
  .map((pairs) => new Map(pairs));

Deno.test("any variables survive an export and an import as .env", async () => {
  const property = fc.property(variables, async (map) => {
    const entries = textEntries(map);
    assert.deepEqual((await read("env", written("env", entries))).entries, entries);
  });
  await fc.assert(property, { numRuns: 1_000 });
});

const shell = need("/bin/sh", () => Deno.build.os !== "windows");
testWith("a shell reads the same values from an exported .env", [shell], async () => {
  const values = (await fc.sample(text, { numRuns: 300 })).filter((one) => !/[\0\r]/.test(one));
  const entries = textEntries(new Map(values.map((value, at) => [`V${at}`, value])));
  const script = written("env", entries) +
    `printf '%s\\0' ${values.map((_, at) => `"$V${at}"`).join(" ")}`;
  const { stdout } = await new Deno.Command("/bin/sh", { args: ["-c", script] }).output();
  assert.deepEqual(decoded(stdout).split("\0").slice(0, -1), values);
});

Deno.test("values keep their spelling, and are written without quotes again", async () => {
  const files = {
    json: '{\n  "big": 9007199254740993,\n  "list": [1.10,null],\n  "s": "1",\n  "v": 1.10\n}\n',
    yaml: 'a: 007\nb: no\nc: "no"\nd: ~\ne:\nlist: [007, 1.10]\nv: 1.10\n',
    toml: "day = 2026-01-02\nhex = 0xFF\nlist = [1_000, {a = +inf}]\nv = 1.10\n",
  };
  for (const format of TREE_FORMATS) {
    const { entries, values } = await read(format, files[format]);
    assert.equal(values["v"], "1.10");
    assert.equal(written(format, entries), files[format]);
  }
  const { entries, values } = await read("yaml", files.yaml);
  assert.deepEqual([values["a"], values["b"], values["c"], values["e"]], ["007", "no", "no", ""]);
  assert.deepEqual(JSON.parse(written("json", entries))["list"], [7, 1.1]);
});

const FILES: [TextFormat, string, Record<string, string>, RegExp?][] = [
  ["env", "# c\n\n export A=b # c\nB = 'x y'\nC=\nD: 007\n", { A: "b", B: "x y", C: "", D: "007" }],
  ["env", 'K="a\nb=c\n"\nL="a\\nb"\nM=\'a\\nb\'', { K: "a\nb=c\n", L: "a\nb", M: "a\\nb" }],
  ["env", 'J="{\\"a\\":1}"\nI=\'it\\\'s\'\nN= # none', { J: '{"a":1}', I: "it's", N: "" }],
  [
    "env",
    'W="C:\\dir\\"\nX="y"\n__proto__=a"b',
    { W: "C:\\dir\\", X: "y", ["__proto__"]: 'a"b' },
    /line 1: W needs escapes/,
  ],
  ["env", "A=1\nB=#fff\n", { A: "1", B: "#fff" }, /f, line 2: B has a #/],
  ["env", 'A="C:\\new"', { A: "C:\new" }, /f, line 1: A .* single quotes/],
  ["env", 'A=".\\node"', { A: ".\node" }, /f, line 1: A .* single quotes/],
  ["env", "A=pa$$word\n", { A: "pa$$word" }, /f, line 1: A .* not expanded/],
  ["env", "A=“b”\n", { A: "“b”" }, /f, line 1: A .* typographic quotes/],
  ["env", "A=${B}/x\n", { A: "${B}/x" }, /f, line 1: A .* not expanded/],
  ["env", "A='1\n'\nA=2\n", { A: "2" }],
  ["env", `A={"b":"c'd"}`, { A: `{"b":"c'd"}` }, /f, line 1: A needs escapes/],
  ["docker", `# c\n A="b" #'$C \n\nD=`, { A: `"b" #'$C `, D: "" }],
  [
    "json",
    '{ // c\n"a.b": {"c": {}}, "d/e": 1, }',
    { "a.b/c": "{}", "d/e": "1" },
    /line 2: the name "d\/e" would be nested/,
  ],
  ["json", '{"a":\n{"b/c": 1}}', { a: '{"b/c":1}' }],
  ["yaml", "---\na: &x\n  b: 1\n  c: 2\nd:\n  b: 3\n  <<: *x\n---\n", {
    "a/b": "1",
    "a/c": "2",
    "d/b": "3",
    "d/c": "2",
  }],
  ["yaml", "on: !!str 1\n007: |\n  a\n  b\n", { on: "1", "007": "a\nb\n" }, /line 1: the name on /],
  ["yaml", "a:\n  b: no\n", { "a/b": "no" }, /line 2: b has a value such as no/],
  ["yaml", "a: [1, [0644]]\n", { a: "[1, [0644]]" }, /line 1: a has a value such as/],
  ["yaml", "a: 12:30\nb: 1e-3\nc: 'no'\n", { a: "12:30", b: "1e-3", c: "no" }],
  ["yaml", "a: <%= b %>\n", { a: "<%= b %>" }, /line 1: a has a value such as/],
  ["yaml", "# nothing\n", {}],
  ["toml", 'a.b = 1\n"c.d" = """\nx\ny"""\n[[s]]\nh = 1\n[s.t]\nu = 2\n[[s]]\n[e]\n', {
    "a/b": "1",
    "c.d": "x\ny",
    s: '[{"h":1,"t":{"u":2}},{}]',
    e: "{}",
  }],
];

Deno.test("files are read alike in every encoding and with every line end", async () => {
  const utf16 = (text: string) =>
    new Uint8Array(Uint16Array.from(text, (c) => c.charCodeAt(0)).buffer);
  for (const [format, file, expected, warning = /^$/] of FILES) {
    const windows = `\ufeff${file.replaceAll("\n", "\r\n")}`;
    for (const content of [file, windows, utf16(windows)]) {
      const { values, warnings } = await read(format, content);
      assert.deepEqual(values, expected);
      assert.match(warnings, warning);
    }
  }
});

Deno.test("what cannot be read is refused with its line", async () => {
  const bomb = Array.from({ length: 30 }, (_, n) => `a${n + 1}: &a${n + 1} [*a${n}, *a${n}]\n`);
  const cases: [TextFormat, string | Uint8Array, RegExp][] = [
    ["env", "A=1\nwrong line\n", /^f, line 2: it is not NAME=VALUE/],
    ["env", 'A=1\nB="x\nC="y"\n', /^f, line 2: the value of B does not end/],
    ["env", Uint8Array.of(65, 61, 10, 66, 61, 0xe4), /^f: line 2 is not UTF-8/],
    ["env", `${"A".repeat(5_000)}=1`, /^f, line 1: the key has 5002 bytes/],
    ["json", '{"a": 1,\n"a": 2}', /^f, line 2: "a" is in line 1 already/],
    ["json", '{"a": {"b": 1},\n"a/b": 2}', /^f, line 2: line 1 has the key a\/b too/],
    ["json", '{"a":\n007}', /^f, line 2: it is not valid JSON/],
    ["json", '{"a": "\\ud800"}', /^f, line 1: .*half of a character/],
    ["json", "[1]", /^f: it is a list/],
    ["json", '{"a":'.repeat(100_000), /^f: it is nested too deeply/],
    ["yaml", `a: 1\nb: ${"[".repeat(1_000_000)}`, /^f, line 2: it is nested too deeply/],
    ["json", `{"a": [${"1,".repeat(600_000)}1]}`, /^the file has more than 1\S* MiB.*--in-parts/],
    ["docker", "A=1\nFROM_THE_HOST\n", /^f, line 2: it is not NAME=VALUE/],
    ["yaml", "a: 1\n---\nb: 2\n", /^f, line 3: a second document/],
    ["yaml", "a: 1\na: 2\n", /^f, line 2: "a" is in line 1 already/],
    ["yaml", "a: 1\nb: !Ref c\n", /^f, line 2: a tag \(!\) cannot/],
    ["yaml", "a: |secret\n", /^f, line 1: (?!.*secret)/],
    ["yaml", "a: !secret!\n", /^f, line 1: (?!.*secret)/],
    ["yaml", 'a: "\\Usecret99"\n', /^f, line 1: (?!.*secret)/],
    ["yaml", "a: &secret\n", /^f, line 1: an anchor \(&\) has no value/],
    ["yaml", "a: &x\n  b: *x\n", /^f, line 2: a \* refers to no earlier anchor/],
    ["yaml", "a: {{ name }}\n", /^f, line 1: a name must be text/],
    ["yaml", "a:\n\tb: 1\n", /^f, line 2: it is not valid YAML/],
    ["yaml", `a0: &a0 x\n${bomb.join("")}`, /^f, line \d+: the aliases expand/],
    ["toml", "a = 1\na = 2\n", /^f, line 2: it is not valid TOML/],
    ["toml", "a\u00a0= 1\n", /^f, line 1: .*has a no-break space/],
    ["toml", "a = 007\n", /^f, line 1: it is not valid TOML/],
  ];
  for (const [format, content, message] of cases) {
    await assert.rejects(read(format, content), { name: "CommandError", message });
  }
});

Deno.test("YAML that is indented with no-break spaces is a loss", async () => {
  const { warnings } = await read("yaml", "db:\n\u00a0\u00a0host: a\n");
  assert.match(warnings, /line 2: the name begins with a no-break space/);
});

Deno.test("an export to .env names variables, and refuses keys that get the same name", () => {
  const exported = (...names: string[]) =>
    written("env", textEntries(new Map(names.map((name) => [name, "1"]))));
  assert.equal(exported("db/url", "a.b", "port"), "A_B=1\nDB_URL=1\nport=1\n");
  assert.throws(() => exported("db/url", "DB_URL"), /db\/url: DB_URL becomes DB_URL too/);
});

Deno.test("formatOfFile() goes by the last ending that names a format", () => {
  const names = [".env", "a.json/.env.local", "A.YML", "a.toml.example", "a.env.json", "env"];
  assert.deepEqual(names.map(formatOfFile), ["env", "env", "yaml", "toml", "json", undefined]);
});
