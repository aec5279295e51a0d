/** Settings that leave as a file and come back harm neither their program nor its other files. */

import assert from "node:assert/strict";
import { keyVariables } from "../../../../src/apps/programs/key_variables.ts";
import { utf8 } from "../../../../src/base/mod.ts";
import { until } from "../../../support/wait.ts";
import { test } from "./settings_site.ts";

test("an edited .env file is not imported beside the nested keys that it came from", async (t) => {
  const nested = () => t.keva("import --prefix p --format yaml", { stdin: "db: {host: old}" });
  await nested();
  const stdin = (await t.keva("export p --format env")).stdout.replace("old", "new");
  const refused = await t.keva("import --prefix p --format env", { stdin });
  assert.match(refused.stderr, /p.db.host and the new p.DB_HOST become one variable.* --prune/);
  assert.deepEqual(await t.stored(), { "p/db/host": "old" });
  const pruned = await t.keva("import --prefix p --format env --prune", { stdin });
  assert.match(pruned.stderr, /other readers would lose the former.*\n.*nothing was written/);
  await t.keva("import --prefix p --format env --prune --lossy", { stdin });
  assert.equal((await nested()).exit, 1);
  assert.deepEqual(await t.stored(), { "p/DB_HOST": "new" });
});

test("a setting that is spelled anew is not imported beside its former self", async (t) => {
  const load = (stdin: string) => t.keva("import --prefix p --format yaml", { stdin });
  await load("db: {max-size: 5}");
  assert.match((await load("db: {max_size: 6}")).stderr, /become one variable/);
});

test("a file may have two keys with one variable, also if one of them is stored", async (t) => {
  for (const stdin of ["save: a", "save: a\nSave: b"]) {
    assert.equal((await t.keva("import --prefix p --format yaml", { stdin })).exit, 0);
  }
});

test("only --prune takes members out of a mapping that is stored whole", async (t) => {
  const load = async (members: string, flags = "") =>
    (await t.keva(`import --prefix p --format yaml${flags}`, { stdin: `notes: {${members}}` }))
      .stderr;
  await load("a.io/x: True, a.io/y: {b: 1, c: 2}");
  const before = await t.stored();
  assert.match(await load("a.io/z: new"), /p\/notes is one value, and would lose "a.io\/x"/);
  assert.match(await load("a.io/x: True, a.io/y: {c: 3}"), /would lose "b"/);
  assert.deepEqual(await t.stored(), before);
  await load("a.io/x: 1, a.io/y: 2, a.io/z: 3");
  assert.deepEqual(await t.stored(), { "p/notes": '{"a.io/x":1,"a.io/y":2,"a.io/z":3}' });
  await load("a.io/z: new", " --prune");
  assert.deepEqual(await t.stored(), { "p/notes": '{"a.io/z":"new"}' });
});

test("a later file fills a null with a mapping, however often both are imported", async (t) => {
  const exported = async (format: string) => (await t.keva(`export p --format ${format}`)).stdout;
  const load = async (stdin: string) =>
    assert.equal((await t.keva("import --prefix p --format yaml", { stdin })).exit, 0);
  for (const stdin of ["limits:\n", "limits: {cpu: 2}", "limits:\n", "limits: {cpu: 3}"]) {
    await load(stdin);
  }
  assert.equal(await exported("yaml"), "limits:\n  cpu: 3\n");
  assert.equal(await exported("toml"), "[limits]\ncpu = 3\n");
  await using live = await t.client.live<{ limits: unknown }>("p");
  assert.deepEqual(live.value, { limits: { cpu: 3 } });
  await t.keva("delete p/limits/cpu");
  assert.equal(await exported("yaml"), "limits:\n");
  await until("the null is back", () => live.value.limits === null);
});

test("a filled placeholder is no variable, and takes no other value", async (t) => {
  const load = (stdin: string) => t.keva("import --prefix p --format yaml", { stdin });
  for (const stdin of ["tls:\n", "tls: {cert: c}"]) await load(stdin);
  for (const stdin of ["tls: false", "tls: null", "tls: {a.io/b: c}"]) {
    assert.match(
      (await load(stdin)).stderr,
      /p.tls.cert and the new p.tls cannot be nested .*; delete the former, or give each file/,
    );
  }
  assert.equal((await t.keva("export p --format env")).stdout, "TLS_CERT=c\n");
  const [placeholder, cert] = await Array.fromAsync(t.client.list({ values: true }));
  const prefixes = [placeholder, cert].map((one) => ({
    prefix: utf8("p/"),
    items: [one as never],
  }));
  await t.keva("put p/tls/cert d");
  const reverted = await t.keva(`revert p/tls --to ${cert?.revision} --yes`);
  assert.match(reverted.stderr, /for the folder, write p.tls\//);
  assert.deepEqual([...keyVariables(prefixes, { allow: [] })], [["TLS_CERT", "c"]]);
});

test("a file with a part of a mapping that is stored whole leaves that alone", async (t) => {
  const load = (value: string) =>
    t.keva("import --prefix p --format yaml", { stdin: `m: ${value}` });
  await load("{/api: {auth: true}, /web: 1}");
  for (const part of ["{}", "", "{/web: 1}", "{/api: {}}", "{/api: null}"]) {
    assert.match((await load(part)).stdout, /1 unchanged/);
  }
  assert.match((await load("{/api: null, /web: 2}")).stderr, /would lose "auth"/);
  assert.deepEqual(await t.stored(), { "p/m": '{"/api":{"auth":true},"/web":1}' });
});

test("an import names the keys whose type it changes, and no unclear word changes one", async (t) => {
  const load = async (stdin: string, flags = "") =>
    (await t.keva(`import --prefix p --format yaml${flags}`, { stdin })).stderr;
  await load('debug: false\ntag: "1.10"\npool: 5');
  assert.match(await load("debug: off", " --lossy"), /holds a boolean/);
  for (const flags of [" --dry-run", ""]) {
    assert.match(
      await load("debug: 0\ntag: 1.21\npool: 6", flags),
      /type: p.debug \(boolean to number\) and p.tag \(string to number\)\n/,
    );
  }
});

test("a revert of a misspelled name fails, and a repeated one does not", async (t) => {
  const { revision } = await t.client.put("p/port", "1");
  await t.client.put("q/new", "1");
  const revert = (name: string) => t.keva(`revert ${name} --to ${revision} --yes`);
  for (const name of ["p/potr", "pp/"]) {
    assert.match((await revert(name)).stderr, /there is no key/);
  }
  assert.match((await revert("p")).stderr, /for the folder, write p\//);
  for (const name of ["p/port", "p/", "q/", "q/", "q/new"]) {
    assert.equal((await revert(name)).exit, 0);
  }
});

test("a value that begins with -V does not print the version in place of a write", async (t) => {
  for (const line of ["put p/a -Vq8x", "get p/a --version 2"]) {
    assert.match((await t.keva(line)).stderr, /unknown option/);
  }
});

test("Ruby's symbols are refused, and its templates get no backslashes", async (t) => {
  const load = (stdin: string) => t.keva("import --prefix p --format yaml", { stdin });
  for (const text of [":queue: a", "level: :debug"]) {
    assert.match((await load(text)).stderr, /line 1/);
  }
  const template = `pool: '<%= ENV.fetch("THREADS") %>'\n`;
  await load(template);
  assert.equal((await t.keva("export p --format yaml")).stdout, template);
});

test("texts that differ only in their signs are imported side by side", async (t) => {
  for (const name of ["Hello!", "Hello?"]) {
    const stdin = JSON.stringify({ [name]: "x" });
    assert.equal((await t.keva("import --prefix p --format json", { stdin })).exit, 0);
  }
});

test("without a format, items replace only an earlier export", async (t) => {
  await t.client.put("p/A", "2");
  for (const text of ["A=1\n", '{"keys":[]}']) {
    await Deno.writeTextFile(`${t.folder}/env.list`, text);
    assert.match((await t.keva("export p/ --file @/env.list")).stderr, /say its format/);
    assert.equal(await Deno.readTextFile(`${t.folder}/env.list`), text);
  }
  for (const flags of [" --format jsonl", ""]) {
    assert.equal((await t.keva(`export p/ --file @/env.list${flags}`)).exit, 0);
  }
});

test("a file of variables with a zero byte is refused, as its export would be", async (t) => {
  for (const format of ["env", "docker"]) {
    const { stderr } = await t.keva(`import --prefix p --format ${format}`, { stdin: "B=a\0b" });
    assert.match(stderr, /line 1: B has a zero byte/);
  }
});

test("settings in a folder named .done are no records of a job", async (t) => {
  const settings = { jobs: { ".done": { 2024: "x" } } };
  await t.keva("import --prefix p --format json", { stdin: JSON.stringify(settings) });
  assert.deepEqual(JSON.parse((await t.keva("export p --format json")).stdout), settings);
});

test("the undo of an import is written at one revision too", async (t) => {
  const stdin = Array.from({ length: 5_000 }, (_, at) => `V${at}=1\n`).join("");
  const { stderr } = await t.keva("import --prefix p --format env", { stdin });
  const undo = /keva (revert .*)/.exec(stderr)?.[1]?.replace(/ --endpoints \S+/, "");
  assert.match((await t.keva(`${undo} --yes`)).stdout, /Reverted 5000 keys at revision \d+\.\n/);
  assert.deepEqual(await t.stored(), {});
});

test("a forgotten -- before a command with options is named", async (t) => {
  assert.match((await t.keva("run p/ sh -c true")).stderr, /Write -- before a command/);
});

test("a variable that cannot fill a null is refused with advice that lasts", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "PORT:\n" });
  const { stderr } = await t.keva("import --prefix p --format env", { stdin: "PORT=1" });
  assert.match(stderr, /holds null.*; write "" in place of that null/);
});

test("an export as variables, imported again, replaces no key by another spelling", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "port: 1\ndb: {pool: 20}" });
  const before = await t.stored();
  for (const stdin of ["port=1\nDB__POOL=21", "PORT=2"]) {
    const [name] = /[A-Z_]+/.exec(stdin) ?? [];
    for (const flags of ["", " --prune"]) {
      const { stderr } = await t.keva(`import --prefix p --format env${flags}`, { stdin });
      assert.match(stderr, new RegExp(`and the new p.${name} `));
    }
  }
  assert.deepEqual(await t.stored(), before);
});

test("a value of .env is not cut between its quotes", async (t) => {
  const load = (stdin: string) => t.keva("import --prefix p --format env", { stdin });
  assert.match((await load('J={"color": "a #fff"}')).stderr, /line 1: J would be cut at a #/);
  assert.match((await load("OPTS=-p'a #1' # why")).stderr, /OPTS would be cut at a #/);
  await load(`J={"a": 1} # a "note"\nSIZE=5" # inches\nNAME=O'Brien # it's her`);
  assert.deepEqual(await t.stored(), { "p/J": '{"a": 1}', "p/NAME": "O'Brien", "p/SIZE": '5"' });
});

test("update leaves an imported string readable", async (t) => {
  await t.keva("import --prefix p --format json", { stdin: '{"list": "[1]"}' });
  await t.client.update("p/list", () => "12");
  assert.equal((await t.client.getJson("p/list"))?.value, "12");
});

test("put names a byte order mark, which nobody sees", async (t) => {
  const { stderr } = await t.keva("put key --file -", { stdin: "\ufeffsecret" });
  assert.match(stderr, /stored with a byte order mark/);
});
