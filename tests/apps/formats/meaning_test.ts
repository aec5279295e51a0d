/** Values go through every pair of formats, and the parsers of other programs judge the result. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { EMPTY, utf8 } from "../../../src/base/mod.ts";
import { parseTypedValue } from "../../../src/model/mod.ts";
import { configurationText, readImportSource } from "../../../src/apps/formats/configuration.ts";
import { Losses } from "../../../src/apps/formats/losses.ts";
import { variableValue } from "../../../src/apps/formats/variable_value.ts";
import { program, testWith } from "../../support/needs.ts";
import { fc } from "../../support/property.ts";
import { world } from "../cli/fake_context.ts";
import { appOf } from "../../../src/apps/cli/io/app.ts";

const FORMATS = ["json", "yaml", "toml", "env"] as const;
type Format = typeof FORMATS[number];

const PYTHON = program(
  "Python 3.11 with PyYAML (Debian: python3-yaml)",
  "/usr/bin/python3",
  "-c",
  "import tomllib, yaml",
);
const NODE = program("Node", "node", "-e", "util.parseEnv('')");
const SHELL = program("sh", "sh", "-c", ":");

/** Its JSON tells 1 from 1.0 and from true, and has all digits. */
const READ_IN_PYTHON = `
import json, sys, tomllib, yaml
load = {"json": json.loads, "yaml": yaml.safe_load, "toml": tomllib.loads}[sys.argv[1]]
show = lambda value: json.dumps(value, sort_keys=True, default=lambda time: {"time": str(time)})
print(json.dumps({name: show(value) for name, value in load(sys.stdin.read()).items()}))`;
const READ_IN_NODE = "JSON.stringify(util.parseEnv(fs.readFileSync(0, 'utf8')))";

function output(input: string, command: string, ...args: string[]): Record<string, string> {
  return JSON.parse(execFileSync(command, args, { input, encoding: "utf8" }));
}

/** The members of a file, each as Python writes it in JSON. */
function judged(format: Format, file: string): Record<string, string> {
  if (format !== "env") {
    return output(file, "/usr/bin/python3", "-Xutf8", "-c", READ_IN_PYTHON, format);
  }
  return judged("json", JSON.stringify(output(file, "node", "-p", READ_IN_NODE)));
}

const text = fc.oneof(
  fc.string({ unit: fc.constantFrom(..."\"'`\\$#=:-,[]{}&*!|>%@? \t\n\rnaé0._") }),
  fc.string({ unit: fc.constantFrom(..."abe_./- 01é😀") }),
  fc.constantFrom("no", "null", "~", "<<", "=", "010", "1e3", "12:30", "2026-01-02", "__proto__"),
);
const SPELLINGS = {
  json: "null -0.0 1e3 1E-7 1.5e3 1.10 9007199254740993 99999999999999999999",
  yaml:
    "~ Null False TRUE no off y 010 007 08 12:30 10_000 0x1F -0x1F 0o17 0b11 +1 1. .5 -.5 1e3 " +
    "1.0e+3 e3 . .inf -.Inf .NaN 2026-01-02 2026-01-02t03:04:05Z 2026-1-2T3:04:05 0xFFFFFFFFFFFFFFF",
  toml: "10_000 +1 0xdead_BEEF 0o17 0b11 1e03 1_0.0_1 inf -inf -nan 2026-01-02 12:30:00 " +
    "2026-01-02t03:04:05z 2026-01-02T03:04:05.5+01:00 9_007_199_254_740_993",
};

/** Keva reads these as YAML 1.2 does, or as their digits suggest. PyYAML knows only YAML 1.1. */
const ONLY_YAML_1_2 = /[ [](12:30|0o17|-\.5)([\]},]|$)/;

/** A file with random values under the names V0, V1 and so on. */
async function randomFile(format: Format): Promise<string> {
  if (format === "env") {
    const values = await fc.sample(text.filter((one) => !/['\r]/.test(one)), { numRuns: 300 });
    return values.map((value, at) => `V${at}='${value}'\n`).join("");
  }
  const [sign, spellings] = [format === "toml" ? " = " : ": ", SPELLINGS[format].split(" ")];
  const string = text.map((one) => JSON.stringify(one));
  const { value } = fc.letrec<{ value: string }>((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(fc.constantFrom(...spellings), fc.oneof(fc.integer(), fc.boolean()).map(String)),
      string,
      fc.array(tie("value"), { maxLength: 3 }).map((items) => `[${items.join(", ")}]`),
      fc.uniqueArray(fc.tuple(string, tie("value")), {
        maxLength: 2,
        selector: ([name]) => name.replace(/\/.*|"$/, ""),
      })
        .map((pairs) => `{${pairs.map((pair) => pair.join(sign)).join(", ")}}`),
    ),
  }));
  const lines = [...spellings, ...await fc.sample(value, { numRuns: 300 })].map((one, at) =>
    `"V${at}"${sign}${one}`
  );
  return format === "json" ? `{${lines.join(",\n")}}` : lines.join("\n");
}

async function imported(format: Format, file: string) {
  const { context, stderr } = world();
  const losses = new Losses();
  const { items } = await readImportSource(appOf(context), {
    file: "f",
    read: () => Promise.resolve(utf8(file)),
    format,
    prefix: EMPTY,
    losses,
  });
  losses.settle(appOf(context), { lossy: true });
  const decoder = new TextDecoder();
  const entries = items.map((item) => ({
    ...item,
    name: decoder.decode(item.key),
    text: decoder.decode(item.value),
  }));
  // Each value has a line of its own.
  const lines = file.split("\n");
  const refused = Array.from(
    stderr().matchAll(/f, line (\d+)/g),
    ([, line]) => lines[Number(line) - 1],
  );
  const doubted = format === "env"
    ? []
    : [...refused, ...lines.filter((line) => ONLY_YAML_1_2.test(line))];
  return { entries, doubted: doubted.map((line) => /V\d+/.exec(line ?? "")?.[0]) };
}

testWith("a value that Node misreads does not cost it the next variable", [NODE], async () => {
  const { entries } = await imported("json", JSON.stringify({ A: "'\"\nb='", B: "x y" }));
  const env = configurationText("env", entries, { lose() {} });
  assert.equal(output(env, "node", "-p", READ_IN_NODE)["B"], "x y");
});

for (const from of FORMATS) {
  testWith(`values of ${from} mean the same in every format, or are named as a loss`, [
    PYTHON,
    NODE,
    SHELL,
  ], async () => {
    const file = await randomFile(from);
    const [expected, { entries, doubted }] = [judged(from, file), await imported(from, file)];
    for (const to of ["json", "yaml", "toml"] as const) {
      const warned = new Set<string | undefined>(doubted);
      const got = judged(
        to,
        configurationText(to, entries, { lose: (name) => warned.add(name.split("/")[0]) }),
      );
      assert.ok(warned.size < Object.keys(expected).length / 2);
      for (const [name, value] of Object.entries(expected)) {
        if (!warned.has(name)) assert.deepEqual([to, got[name]], [to, value]);
      }
    }

    const variables = entries.map((entry, at) => ({ ...entry, name: `V${at}` }));
    const warned = new Set<string>();
    const env = configurationText("env", variables, { lose: (name) => warned.add(name) });
    assert.ok(warned.size < variables.length / 2);
    const inNode = output(env, "node", "-p", READ_IN_NODE);
    const inShell = output(`set -a\n${env}node -p 'JSON.stringify(process.env)'`, "sh");
    for (const { name, ...stored } of variables) {
      const text = new TextDecoder().decode(variableValue(stored));
      if (!warned.has(name)) assert.deepEqual([inNode[name], inShell[name]], [text, text]);
    }
  });

  Deno.test(`a program gets from values of ${from} what their export as JSON has`, async () => {
    for (const entry of (await imported(from, await randomFile(from))).entries) {
      const json = configurationText("json", [{ ...entry, name: "a" }], { lose() {} });
      assert.deepEqual(
        { a: parseTypedValue(entry.text, entry.contentType) },
        parseTypedValue(json, "application/json"),
      );
    }
  });
}
