/** Which variables `keva run` makes of keys. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { keyVariables, type PrefixItems } from "../../../../src/apps/programs/key_variables.ts";

function under(prefix: string, values: Record<string, string | Uint8Array>): PrefixItems {
  const items = Object.entries(values).map(([name, value]) => ({
    key: utf8(prefix + name),
    value: typeof value === "string" ? utf8(value) : value,
    contentType: "",
  }));
  return { prefix: utf8(prefix), items };
}

Deno.test("keys become valid names, and later prefixes win", () => {
  const prefixes = [
    under("a/", { "db/url": "1", port: "1", "2x=": "1" }),
    under("b/", { DB_URL: "2" }),
  ];
  const made = (uppercase: boolean) =>
    Object.fromEntries(keyVariables(prefixes, { allow: [], uppercase }));
  assert.deepEqual(made(false), { DB_URL: "2", port: "1", _2X_: "1" });
  assert.deepEqual(made(true), { DB_URL: "2", PORT: "1", _2X_: "1" });
});

Deno.test("a later port does not leave an earlier PORT in force", () => {
  const [base, own] = [under("a/", { PORT: "1" }), under("b/", { port: "2" })];
  assert.throws(() => keyVariables([base, own], { allow: [] }), /a.PORT and b.port differ/);
  assert.throws(() => keyVariables([own, base], { allow: [] }), /b.port and a.PORT differ/);
  assert.equal(keyVariables([base, own], { allow: ["PORT", "port"] }).size, 2);
  assert.equal(keyVariables([base, own], { allow: [], uppercase: true }).get("PORT"), "2");
  assert.equal(keyVariables([base, under("b/", { port: "2", PORT: "3" })], { allow: [] }).size, 2);
});

Deno.test("the separator replaces only slashes", () => {
  const variables = keyVariables([under("a/", { "db/max-size": "1" })], {
    allow: [],
    separator: "__",
  });
  assert.deepEqual([...variables.keys()], ["DB__MAX_SIZE"]);
});

Deno.test("no spelling of a key sets an unsafe variable unless it is allowed", () => {
  const names = ["PATH", "ld/preload", "LD_AUDIT", "node-options", "https_proxy", "BASH_FUNC_ls%%"];
  const prefixes = [under("a/", Object.fromEntries(names.map((name) => [name, "x"])))];
  const others = "LD_PRELOAD,LD_AUDIT,NODE_OPTIONS,https_proxy,BASH_FUNC_LS__";
  assert.throws(() => keyVariables(prefixes, { allow: ["PATH"] }), RegExp(`--allow ${others}, `));
  assert.equal(
    keyVariables(prefixes, { allow: ["PATH", ...others.split(",")] }).size,
    names.length,
  );
});

const UNFIT = {
  A: "a\0",
  B: Uint8Array.of(255),
  C: "x".repeat(200_000),
  D_E: "1",
  "d/e": "2",
  "f-g": "1",
  "f/g": "2",
};

Deno.test("one refusal names every key that cannot become a variable", () => {
  const prefixes = [under("a/", { ...UNFIT, GOOD: "1", "": "1" }), under("b/", { HOME: "/" })];
  assert.throws(() => keyVariables(prefixes, { allow: [] }), {
    message: "not all keys can become variables: " + [
      "b/HOME can change what the program runs or trusts (add --allow HOME, or move out of the prefix)",
      "a/A and a/B would not be text (store as UTF-8 without zero bytes, or move out of the prefix)",
      "a/C would exceed the 128 KiB of a variable (shorten, or move out of the prefix)",
      "a/ would have no name (rename, or move out of the prefix)",
      "a/D_E and a/d/e would share the name D_E (keep one)",
      "a/f-g and a/f/g would share the name F_G (keep one)",
    ].join("; "),
  });
});

Deno.test("a key that a later prefix overrides is no loss, whatever it holds", () => {
  const good = { A: "1", B: "2", C: "3", D_E: "4", F_G: "5" };
  const made = (...prefixes: PrefixItems[]) => keyVariables(prefixes, { allow: [] });
  assert.deepEqual(Object.fromEntries(made(under("a/", UNFIT), under("b/", good))), good);
  assert.throws(() => made(under("b/", good), under("a/", UNFIT)), /a.A and a.B would not be text/);
  assert.throws(() => made(under("a/", { "": "1" }), under("b/", { "": "2" })), /a. and b. would/);
});

Deno.test("for .NET, a refusal names the item of a list, unless a later list replaces it", () => {
  const [bad, good] = [under("a/", { L: '["a", "\\u0000"]' }), under("b/", { L: '["c"]' })]
    .map(({ prefix, items }) => ({
      prefix,
      items: items.map((item) => ({ ...item, contentType: "application/json" })),
    }));
  const options = { allow: [], dotnet: true };
  assert.throws(() => keyVariables([bad!], options), /L__1 of a.L would not be text/);
  assert.deepEqual([...keyVariables([bad!, good!], options)], [["L__0", "c"]]);
});

Deno.test("for .NET, names keep their characters, and lists and objects are taken apart", () => {
  const { prefix, items } = under("a/", {
    "Logging/Microsoft.AspNetCore": "Warning",
    "Connections/orders-db": '"a=b"',
    "Cors/Origins": '["x", {"Port": 1.10, "On": true, "No": null}, []]',
    "a=b": "1",
  });
  const typed = items.map((item) => ({ ...item, contentType: "application/json" }));
  const made = keyVariables([{ prefix, items: typed }], { allow: [], dotnet: true });
  assert.deepEqual(Object.fromEntries(made), {
    "Logging__Microsoft.AspNetCore": "Warning",
    "Connections__orders-db": "a=b",
    Cors__Origins__0: "x",
    Cors__Origins__1__Port: "1.10",
    Cors__Origins__1__On: "true",
    Cors__Origins__1__No: "",
    a_b: "1",
  });
  const unsafe = { key: utf8("a/LD_"), value: utf8('{"X": "x"}'), contentType: "application/json" };
  assert.throws(
    () => keyVariables([{ prefix, items: [unsafe] }], { allow: [], dotnet: true }),
    /--allow LD___X/,
  );
});

Deno.test("a list is JSON whatever its items are, and other values keep their spelling", () => {
  const { prefix, items } = under("a/", { A: "[{admin: True}, ~, 2024-01-01]", B: "True" });
  const typed = items.map((item) => ({ ...item, contentType: "application/yaml" }));
  const variables = keyVariables([{ prefix, items: typed }], { allow: [] });
  assert.deepEqual([...variables.values()], ['[{"admin":true},null,"2024-01-01"]', "True"]);
});

Deno.test("for .NET, a later prefix replaces whole lists, and names in any letter case", () => {
  const prefixes = [
    under("a/", { "Log/Level": '"Info"', Hosts: '["a", "b"]', Users: '["a"]', Port: "1" }),
    under("b/", { LOG__LEVEL: '"Error"', hosts: '["c"]', Users: "[]" }),
  ].map(({ prefix, items }) => ({
    prefix,
    items: items.map((item) => ({ ...item, contentType: "application/json" })),
  }));
  const variables = keyVariables(prefixes, { allow: [], dotnet: true });
  assert.deepEqual(Object.fromEntries(variables), {
    Port: "1",
    LOG__LEVEL: "Error",
    hosts__0: "c",
  });
});

Deno.test("a name without a value in YAML overrides no default, unlike null", () => {
  const overriddenBy = (text: string, fallback = "secret") => {
    const item = { key: utf8("b/pw"), value: utf8(text), contentType: "application/yaml" };
    const layers = [under("a/", { pw: fallback }), { prefix: utf8("b/"), items: [item] }];
    return keyVariables(layers, { allow: [] }).get("pw");
  };
  assert.throws(() => overriddenBy(""), /b\/pw would override a value with none/);
  assert.deepEqual([overriddenBy("null"), overriddenBy("", "")], ["", ""]);
});

Deno.test("a name without a value is judged by the last prefix, and as .NET compares names", () => {
  const yaml = (prefix: string, name: string, text: string) => ({
    prefix: utf8(prefix),
    items: [{ key: utf8(prefix + name), value: utf8(text), contentType: "application/yaml" }],
  });
  const [given, blank] = [under("a/", { pw: "default" }), yaml("b/", "pw", "")];
  const variables = keyVariables([given, blank, under("c/", { pw: "real" })], { allow: [] });
  assert.equal(variables.get("pw"), "real");
  assert.equal(keyVariables([yaml("a/", "pw", "[]"), blank], { allow: [] }).get("pw"), "");
  for (const earlier of [yaml("a/", "PW", "1"), yaml("a/", "pw", "[1]")]) {
    assert.throws(() => keyVariables([earlier, blank], { allow: [], dotnet: true }), /with none/);
  }
});
