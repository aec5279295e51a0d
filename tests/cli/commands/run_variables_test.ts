/** Which variables `keva run` makes of keys. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { keyVariables, type PrefixItems } from "../../../src/cli/programs/key_variables.ts";

function under(prefix: string, values: Record<string, string | Uint8Array>): PrefixItems {
  const items = Object.entries(values).map(([name, value]) => ({
    key: utf8(prefix + name),
    value: typeof value === "string" ? utf8(value) : value,
  }));
  return { prefix: utf8(prefix), items };
}

Deno.test("keys become valid names, and later prefixes win", () => {
  const prefixes = [
    under("a/", { "db/url": "1", port: "1", "2x=": "1" }),
    under("b/", { DB_URL: "2" }),
  ];
  const made = (uppercase: boolean) =>
    Object.fromEntries(keyVariables(prefixes, { allow: [], uppercase }).variables);
  assert.deepEqual(made(false), { DB_URL: "2", port: "1", _2X_: "1" });
  assert.deepEqual(made(true), { DB_URL: "2", PORT: "1", _2X_: "1" });
});

Deno.test("the separator replaces only slashes", () => {
  const { variables } = keyVariables([under("a/", { "db/max-size": "1" })], {
    allow: [],
    separator: "__",
  });
  assert.deepEqual([...variables.keys()], ["DB__MAX_SIZE"]);
});

Deno.test("no spelling of a key sets an unsafe variable unless it is allowed", () => {
  const names = ["PATH", "ld/preload", "LD_AUDIT", "node-options", "https_proxy", "BASH_FUNC_ls%%"];
  const prefixes = [under("a/", Object.fromEntries(names.map((name) => [name, "x"])))];
  const { variables, warnings } = keyVariables(prefixes, { allow: ["PATH"] });
  assert.deepEqual([[...variables.keys()], warnings.length], [["PATH"], names.length - 1]);
  assert.match(warnings.join("\n"), /--allow LD_PRELOAD/);
});

Deno.test("values that no variable can hold are left out, and ambiguous names are refused", () => {
  const odd = under("a/", { A: "a\0", B: Uint8Array.of(255), C: "x".repeat(200_000), "": "1" });
  const { variables, warnings } = keyVariables([odd], { allow: [] });
  assert.deepEqual([variables.size, warnings.length], [0, 4]);
  const twice = under("a/", { "a-b": "1", "a/b": "2" });
  assert.throws(() => keyVariables([twice], { allow: [] }), /both become the variable A_B/);
});

Deno.test("a key that is spelled like its variable overrides a converted one", () => {
  for (const values of [{ A_B: "1", "a/b": "2" }, { "A/B": "2", A_B: "1" }]) {
    const { variables, warnings } = keyVariables([under("a/", values)], { allow: [] });
    assert.deepEqual([...variables], [["A_B", "1"]]);
    assert.match(warnings.join(), /is left out: a\/A_B overrides it/);
  }
});

Deno.test("a key that is left out overrides nothing", () => {
  for (const A_B of [Uint8Array.of(255), "x".repeat(200_000)]) {
    const { variables } = keyVariables([under("a/", { A_B, "a/b": "2" })], { allow: [] });
    assert.deepEqual([...variables], [["A_B", "2"]]);
  }
});

Deno.test("for .NET, names keep their characters, and lists and objects are taken apart", () => {
  const { prefix, items } = under("a/", {
    "Logging/Microsoft.AspNetCore": "Warning",
    "Connections/orders-db": '"a=b"',
    "Cors/Origins": '["x", {"Port": 1.10, "On": true, "No": null}, []]',
    "a=b": "1",
    "LD_": '{"PRELOAD": "x"}',
  });
  const typed = items.map((item) => ({ ...item, contentType: "application/json" }));
  const made = keyVariables([{ prefix, items: typed }], { allow: [], dotnet: true });
  assert.deepEqual(Object.fromEntries(made.variables), {
    "Logging__Microsoft.AspNetCore": "Warning",
    "Connections__orders-db": "a=b",
    Cors__Origins__0: "x",
    Cors__Origins__1__Port: "1.10",
    Cors__Origins__1__On: "true",
    Cors__Origins__1__No: "",
    a_b: "1",
  });
});

Deno.test("a list is JSON whatever its items are, and other values keep their spelling", () => {
  const { prefix, items } = under("a/", { A: "[{admin: True}, ~, 2024-01-01]", B: "True" });
  const typed = items.map((item) => ({ ...item, contentType: "application/yaml" }));
  const { variables } = keyVariables([{ prefix, items: typed }], { allow: [] });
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
  const { variables } = keyVariables(prefixes, { allow: [], dotnet: true });
  assert.deepEqual(Object.fromEntries(variables), {
    Port: "1",
    LOG__LEVEL: "Error",
    hosts__0: "c",
  });
});
