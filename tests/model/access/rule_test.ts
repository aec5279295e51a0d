/** Rules and policies as text. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import {
  callerNameFromCommonName,
  isTokenOrRoleName,
  parsePolicy,
  parseRule,
  readPolicyFiles,
  ruleText,
} from "../../../src/model/access/mod.ts";
import { DiskError } from "../../../src/base/mod.ts";
import { fc } from "../../support/property.ts";
import { rules } from "./arbitraries.ts";

const anyBytes = fc.uint8Array({ maxLength: 20 }).map((bytes) => String.fromCharCode(...bytes));

Deno.test("ruleText() and parseRule() are inverse, byte by byte", async () => {
  await fc.assert(fc.property(rules(anyBytes), (rule) => {
    const text = ruleText(rule);
    assert.match(text, /^[\x20-\x7e]+$/);
    assert.deepEqual(parseRule(text), { ok: true, value: rule });
  }));
});

Deno.test("parseRule() accepts common variations, and ruleText() gives one form", () => {
  const cases: readonly [string, string][] = [
    ["p,ann,app/,read", "p, ann, app/, read"],
    ["p, role:ops , *, admin ,allow", "p, role:ops, *, admin"],
    ["p, ann, a b%2c%E2%82%AC%ff, write, deny", "p, ann, a%20b%2C%E2%82%AC%FF, write, deny"],
    ["p, ann, €, watch", "p, ann, %E2%82%AC, watch"],
    ["p, root, *, produce", "p, root, *, produce"],
    ["p, root, %2A, consume", "p, root, %2A, consume"],
    ["P, Ann, App/, READ, Deny", "p, Ann, App/, read, deny"],
    ["G, Ann, role:Ops", "g, Ann, role:Ops"],
    ["g, ann, role:ops", "g, ann, role:ops"],
    ["p, system:apiserver, *, read", "p, system:apiserver, *, read"],
    ["p, *.example.com, *, read", "p, *.example.com, *, read"],
    ['g, "Doe, Zo%C3%AB ""Z""", role:ops', "g, Doe%2C Zoë %22Z%22, role:ops"],
    ["p; Doe, Jane; *; read", "p, Doe%2C Jane, *, read"],
    // Saved by a spreadsheet.
    ["p,ci,app/,write,", "p, ci, app/, write"],
    ["p,ci,app/,write,deny,,", "p, ci, app/, write, deny"],
    ["g,ann,role:readers,,", "g, ann, role:readers"],
    ["p;ci;a,b;write;deny;", "p, ci, a%2Cb, write, deny"],
    ["p\tci\tapp/\twrite\t", "p, ci, app/, write"],
    ['"p","ci","app/","write",""', "p, ci, app/, write"],
    ['p,ci,"a,b;""c""",write', "p, ci, a%2Cb;%22c%22, write"],
    ["p, ci, a;b, write", "p, ci, a;b, write"],
  ];
  for (const [line, text] of cases) {
    const rule = parseRule(line);
    assert.ok(rule.ok, rule.ok ? "" : rule.error);
    assert.equal(ruleText(rule.value), text);
  }
});

Deno.test("parseRule() reports in one sentence what is wrong", () => {
  const cases: readonly [string, RegExp][] = [
    ["ann, app/, read", /^a rule begins with "p,"/],
    ["p, ann, app/", /^"p," is followed by a subject/],
    ["p, ann, app/, read, allow, x", /^"p," is followed by a subject/],
    ["p, role:a b, app/, read", /^"role:a b" is not a subject: write a name, or role:NAME$/],
    ["p, *, app/, read, deny", /^"\*" is not a subject: no rule applies to everybody/],
    ["p, Role :ops, app/, read, deny", /is not a subject: names that begin with "role:"/],
    ["p, role%3Aops, app/, read", /is not a subject: names that begin with "role:"/],
    ["g, operator of n1, role:ops", /is not a name: names that begin with .* are reserved$/],
    ["g, a%0Ab, role:ops", /is not a name: it has a line break/],
    ["g, 50%, role:ops", /is not a name: % begins an escape of UTF-8, so write %25/],
    ["g, a\u00a0b, role:ops", /invisible character; remove it, or write a%C2%A0b$/],
    ["g, Zoe\u0308, role:ops", /normal form C; write Zo\u00eb, or Zoe%CC%88 for exactly/],
    ["p, role:, app/, read", /^"role:" is not a subject/],
    ["p, role:role:x, app/, read", /^"role:role:x" is not a subject/],
    [
      "p, ann, app/, reed",
      /^"reed" is not an action: write read, write, watch, inspect, admin, consume/,
    ],
    ["p, ann, app/, toString", /^"toString" is not an action/],
    ["p, ann, app/, read, maybe", /^"maybe" is not allow, deny or exact$/],
    ["p, ann, , read", /^the key prefix is missing/],
    ["p, ann, app/*, read", /a prefix has no wildcards/],
    ["p, ann, app%2, read", /^% must be followed by two hexadecimal digits/],
    ["p, ann, app/, admin", /^admin does not apply to keys: write \* instead of "app\/"$/],
    ['p, ann, a"b"/, read', /^quotes must enclose a whole field: write %22 for a quote inside it$/],
    ['p, ann, "app/, read', /^a quote is open at the end of the line$/],
    ["g, ann, ops", /^"ops" is not a role: write role:NAME$/],
    ["g, role:ops, role:all", /^a role cannot have roles/],
    ["g, ann", /^"g," is followed by a name and a role$/],
    [`p, ann, ${"a".repeat(limits.policyRuleBytesMax)}, read`, /^a rule has at most 4096/],
    ["p, \u202eann, app/, read", /^"\\u\{202e\}ann" is not a subject/],
  ];
  for (const [line, complaint] of cases) {
    const rule = parseRule(line);
    assert.ok(!rule.ok, line);
    assert.match(rule.error, complaint);
  }
});

Deno.test("each common name has a spelling of its own, which a rule keeps", async () => {
  const parts = [...'aK*%2C,;" \t\n:ë\u0308\u212a\u00a0\u200c\ufeff\ud800', "😀", "role", "%2C"];
  const names = fc.array(fc.constantFrom(...parts), { maxLength: 5 }).map((all) => all.join(""));
  await fc.assert(
    fc.property(names, (commonName) => {
      const name = callerNameFromCommonName(commonName);
      if (!name.ok) return assert.match(commonName, /^$|^role *:|[\t\n\ud800]/u);
      assert.equal(decodeURIComponent(name.value), commonName);
      for (const line of [`p, ${name.value}, *, read`, `g, ${name.value}, role:ops`]) {
        const rule = parseRule(line);
        assert.equal(rule.ok ? ruleText(rule.value) : rule.error, line);
      }
    }),
    { numRuns: 3_000 },
  );
});

Deno.test("isTokenOrRoleName() accepts names that never need an escape", () => {
  const names = ["a", "A1", "ci", "ann@example.com", "x".repeat(64), "9-_."];
  const others = ["", "-a", ".a", "a b", "a:b", "a,b", "ä", "a\n", "x".repeat(65), "__proto__"];
  for (const name of names) assert.ok(isTokenOrRoleName(name), name);
  for (const name of others) assert.ok(!isTokenOrRoleName(name), JSON.stringify(name));
});

Deno.test("parsePolicy() reads one rule per line, and reports file and line of each error", () => {
  const text = "# who may do what\r\n\r\np, ann, app/, read\r\n  # more\np, ann, app/,read\n" +
    "g, ann, role:ops";
  const rules = parsePolicy("policy.csv", text);
  assert.ok(rules.ok);
  assert.deepEqual(rules.value.map(({ rule, source }) => [ruleText(rule), source]), [
    ["p, ann, app/, read", "policy.csv:5"],
    ["g, ann, role:ops", "policy.csv:6"],
  ]);
  const faulty = parsePolicy("policy.csv", "p, ann, app/, reed\np, ann, a, read\n\nx");
  assert.ok(!faulty.ok);
  const lines = faulty.error.split("\n");
  assert.deepEqual(lines.map((line) => line.split(": ")[0]), ["policy.csv:1", "policy.csv:4"]);
});

Deno.test("parsePolicy() reads files that spreadsheets and databases write", () => {
  const rows = [
    ["p", "ci", "app/", "write", ""],
    ["p", "ci", "app/secret/", "write", "deny"],
    ["g", "ann", "role:readers", "", ""],
  ];
  const table = (separator: string, rows: readonly string[][], end = "\r\n") =>
    rows.map((row) => row.join(separator) + end).join("");
  const utf16 = (text: string) =>
    new Uint8Array(Uint16Array.from(text, (c) => c.charCodeAt(0)).buffer);
  const quoted = rows.map((row) => row.map((field) => `"${field}"`));
  const files: Readonly<Record<string, string | Uint8Array>> = {
    "as saved by Excel": `\ufeff${table(",", rows)}`,
    "where a comma is part of numbers": table(";", rows),
    "Unicode text of Excel": utf16(`\ufeff${table("\t", rows)}`),
    "line ends of an old Mac": table(",", rows, "\r"),
    "with every field in quotes": table(",", quoted),
    "with the names of Casbin above": table(",", [["p", "sub", "obj", "act", "eft"], ...rows]),
    "with names of people above": table(";", [["type", "Subject", "prefix", "action"], ...rows]),
    "from a database": table(",", [["ptype", "v0", "v1", "v2", "v3"], ...rows]),
    "with the separator above": `sep=;\r\n${table(";", rows)}`,
    "with a comment in a cell": table(",", [['"# ours, for now"', "", "", "", ""], ...rows]),
  };
  for (const [name, content] of Object.entries(files)) {
    const bytes = typeof content === "string" ? new TextEncoder().encode(content) : content;
    const read = readPolicyFiles({ read: () => bytes }, ["policy.csv"]);
    assert.ok(read.ok, `${name}: ${read.ok ? "" : read.error}`);
    assert.deepEqual(read.value.map(({ rule }) => ruleText(rule)), [
      "p, ci, app/, write",
      "p, ci, app/secret/, write, deny",
      "g, ann, role:readers",
    ], name);
  }
});

Deno.test("parsePolicy() accepts column names only in the first line", () => {
  const read = (text: string) => {
    const rules = parsePolicy("policy.csv", text);
    return rules.ok ? rules.value.map(({ rule }) => ruleText(rule)) : rules.error;
  };
  assert.match(
    String(read("p, a, b/, read\np,sub,obj,act")),
    /^policy\.csv:2: "act" is not an action/,
  );
  assert.match(String(read("Wer;Was;Wo;Wie")), /^policy\.csv:1: a rule begins with "p,"/);
  assert.deepEqual(read("p, user, key, read"), ["p, user, key, read"]);
});

Deno.test("readPolicyFiles() combines files, and reports which one is wrong", () => {
  const files: Record<string, string | Uint8Array> = {
    "a.csv": "\ufeffp, ann, a/, read\r\n,,,,\r\n",
    "b.csv": "p, ann, b/, read",
    "binary.csv": Uint8Array.of(0xff),
    "long.csv": Array.from({ length: limits.policyRulesMax + 1 }, (_, i) => `p, ann, ${i}, read`)
      .join("\n"),
  };
  const disk = {
    read: (path: string) => {
      const content = files[path];
      if (content === undefined) throw new DiskError("missing", path, "read", "no such file");
      return typeof content === "string" ? new TextEncoder().encode(content) : content;
    },
  };
  const read = (...paths: string[]) => {
    const rules = readPolicyFiles(disk, paths);
    return rules.ok ? rules.value.map(({ source }) => source).join(" ") : rules.error;
  };
  assert.equal(read("a.csv", "b.csv"), "a.csv:1 b.csv:1");
  assert.match(
    read("a.csv", "none.csv"),
    /^none\.csv: the file does not exist, but access\.policy names/,
  );
  assert.equal(read("binary.csv"), "binary.csv: line 1 is not UTF-8 text; save it as UTF-8");
  assert.match(
    read("a.csv", "long.csv"),
    /^a\.csv, long\.csv: there are 5002 rules, but at most 5000/,
  );
});
