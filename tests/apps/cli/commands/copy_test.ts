/** `keva import --from` copies a prefix. */

import assert from "node:assert/strict";
import { type Setting, test } from "./settings_site.ts";

function itemsOf({ client }: Setting, prefix: string) {
  return Array.fromAsync(
    client.list({ prefix, values: true }),
    ({ key, value, contentType }) => [key.slice(prefix.length), value, contentType],
  );
}

test("a copy has the values and types of its source, at one revision", async (t) => {
  await t.keva("import --prefix a --format yaml", { stdin: 'v: "1.10"\nn: 0x1F\nl: [1]\nnone:' });
  await t.client.put("a/on", "false");
  await t.client.put("a/logo", Uint8Array.of(0xff, 0), { contentType: "image/png" });
  await t.client.putJson("a/object", { x: 1 });
  await t.http("/v1/storage/key/a/bytes", { method: "PUT", body: Uint8Array.of(1) });
  await t.client.put("ab/other", "no");
  assert.match((await t.keva("import --from a --prefix b")).stdout, /^b.: 8 added/);
  assert.deepEqual(await itemsOf(t, "b/"), await itemsOf(t, "a/"));
  const revisions = await Array.fromAsync(t.client.list("b/"), ({ revision }) => revision);
  assert.equal(new Set(revisions).size, 1);
  assert.equal((await t.client.getJson("b/on"))?.value, false);
  assert.match((await t.keva("import --from a --prefix b")).stdout, /8 unchanged/);
});

test("a copy can be previewed, and deletes only with --prune", async (t) => {
  for (const key of ["a/x", "b/y"]) await t.client.put(key, "1");
  const copy = (flags: string) => t.keva(`import --from a/ --prefix b/${flags}`);
  assert.match((await copy(" --prune --dry-run")).stdout, /1 added, 0 changed, 1 deleted/);
  await copy("");
  assert.deepEqual(Object.keys(await t.stored()), ["a/x", "b/x", "b/y"]);
  await copy(" --prune");
  assert.deepEqual(Object.keys(await t.stored()), ["a/x", "b/x"]);
});

test("a copy changes the kind of a stored value only with --lossy", async (t) => {
  const load = (prefix: string, stdin: string) =>
    t.keva(`import --prefix ${prefix} --format yaml`, { stdin });
  await load("a", "pw:\nempty: x");
  await t.client.put("a/debug", "false");
  await load("b", "pw: secret\ndebug: false\nempty:");
  const before = await t.stored();
  const { stderr } = await t.keva("import --from a --prefix b");
  assert.match(stderr, /b.debug would change from boolean to string\n.*string to null\n.*--lossy/);
  assert.deepEqual(await t.stored(), before);
  await t.keva("import --from a --prefix b --lossy");
  assert.deepEqual(await itemsOf(t, "b/"), await itemsOf(t, "a/"));
});

test("programs that could read a string read it alike after a copy", async (t) => {
  const writers = {
    plain: (key: string, text: string) => t.client.put(key, text),
    json: (key: string, text: string) => t.client.putJson(key, text),
    quoted: (key: string, text: string) =>
      t.keva(`import --prefix ${key.slice(0, -1)} --format json`, { stdin: `{"n": "${text}"}` }),
  };
  const readings = { plain: [6, "6"], json: ["6", "6"], quoted: ["refused", "6"] };
  for (const [from, write] of Object.entries(writers)) {
    await write(`${from}/n`, "6");
    for (const to of Object.keys(writers).filter((one) => one !== from) as "plain"[]) {
      const prefix = `${from}-${to}`;
      const expected = prefix === "json-quoted" ? readings.json : readings[to];
      await writers[to](`${prefix}/n`, "5");
      assert.match((await t.keva(`import --from ${from} --prefix ${prefix}`)).stdout, /1 changed/);
      const json = await t.client.getJson(`${prefix}/n`).then((one) => one?.value, () => "refused");
      assert.deepEqual([json, (await t.client.get(`${prefix}/n`))?.text()], expected, prefix);
      assert.match((await t.keva(`import --from ${from} --prefix ${prefix}`)).stdout, /1 unch/);
    }
  }
});

test("a copy drops a part of a value only with --lossy", async (t) => {
  const load = (prefix: string, stdin: string) =>
    t.keva(`import --prefix ${prefix} --format yaml`, { stdin });
  await load("a", "users:\n- name: ann\n  pw:\ntypes: {text/html: a}\nfewer: {a/b: 1}");
  await load("b", "users: [{name: ann, pw: x}]\ntypes: {text/html: b, text/css: c}");
  await load("b", "fewer: {a/b: 1, c/d: 2}");
  await load("a", "hosts: [{url: a}]");
  await load("b", "hosts: [{url: b, password: x}]");
  const before = await t.stored();
  const { stderr } = await t.keva("import --from a --prefix b");
  assert.match(stderr, /b.hosts would have no value for "password"/);
  assert.match(stderr, /b.fewer would have no value for "c.d"/);
  assert.match(stderr, /b.types would have no value for "text.css".*\n.*b.users .* for "pw"/);
  assert.deepEqual(await t.stored(), before);
  assert.match((await t.keva("import --from a --prefix b --lossy")).stdout, /4 changed/);
});

test("a copy never mixes two numbered lists", async (t) => {
  const load = (prefix: string, stdin: string) =>
    t.keva(`import --prefix ${prefix} --format yaml --numbered-lists --lossy`, { stdin });
  await load("a", 'servers: [{url: b}]\nports: {"80": x}');
  await load("b", 'servers: [{url: a, weight: 9}, {url: b}]\nports: {"443": y}');
  const before = await t.stored();
  const { stderr } = await t.keva("import --from a --prefix b");
  assert.match(stderr, /b.servers.0.weight would stay.*\n.*b.servers.1.url .* --numbered-lists/);
  assert.match((await t.keva("import --from a/servers --prefix b/servers")).stderr, /would stay/);
  assert.deepEqual(await t.stored(), before);
  await t.keva("import --from a --prefix b --numbered-lists");
  const keys = Object.keys(await t.stored()).filter((key) => key.startsWith("b/"));
  assert.deepEqual(keys, ["b/ports/443", "b/ports/80", "b/servers/0/url"]);
  await load("a", "allow: [x, y, z]");
  const plain = await t.keva("import --prefix a --format yaml", { stdin: "allow: [x]" });
  assert.match(plain.stderr, /a.allow.0 and the new a.allow .* with --numbered-lists/);
  await t.keva("import --from a --prefix b");
  await t.client.delete("a/allow/0");
  assert.match((await t.keva("import --from a --prefix b")).stderr, /b.allow.0 would stay/);
  for (const key of ["c/0", "d/name"]) await t.client.put(key, "x");
  assert.match((await t.keva("import --from c --prefix d --numbered-lists")).stdout, /0 deleted/);
});

test("a copy may change the order of a list", async (t) => {
  await t.client.putJson("a/users", [
    { name: "eve", pw: null },
    { name: "bob" },
    { name: "ann", pw: "x" },
  ]);
  await t.client.putJson("b/users", [{ name: "ann", pw: "x" }, { name: "bob" }]);
  assert.match((await t.keva("import --from a --prefix b")).stdout, /1 changed/);
});

test("a copy brings no key that stops the readers of a stored one", async (t) => {
  for (const key of ["a/db/pool", "b/db/pool"]) await t.client.put(key, "5");
  for (const slip of ["DB_POOL", "db"]) {
    await t.client.put(`a/${slip}`, "9");
    for (const flags of ["", " --prune"]) {
      const { stderr } = await t.keva(`import --from a --prefix b${flags}`);
      assert.match(stderr, new RegExp(`b.db.pool and the new b.${slip} .* keep only one`));
    }
    await t.client.delete(`a/${slip}`);
  }
  assert.deepEqual(Object.keys(await t.stored()), ["a/db/pool", "b/db/pool"]);
  for (const key of ["a/smtp/host", "a/SMTP_HOST"]) await t.client.put(key, "x");
  assert.match((await t.keva("import --from a --prefix b")).stderr, /SMTP_HOST .* keep only one/);
  const emptied = await t.keva("import --prefix b --format yaml", { stdin: "db:" });
  assert.match(emptied.stderr, /the latter has no value/);
});

test("a dry run refuses a copy that is too large with its content types", async (t) => {
  const contentType = `text/plain; note=${"x".repeat(200)}`;
  const lines = Array.from(
    { length: 4_000 },
    (_, at) => JSON.stringify({ key: `a/${at}`, value: "v".repeat(600), contentType }),
  );
  await t.keva("import", { stdin: lines.join("\n") });
  assert.match((await t.keva("import --from a --prefix b --dry-run")).stderr, /--in-parts/);
});

test("a copy leaves out locks, and makes nothing permanent", async (t) => {
  await t.client.put("a/x", "1");
  await t.client.withLock("a/job", () => t.keva("import --from a --prefix b"));
  await t.client.put("a/session", "1", { ttlMs: 3_600_000 });
  assert.match((await t.keva("import --from a --prefix b")).stderr, /a.session expires/);
  assert.deepEqual(Object.keys(await t.stored()), ["a/session", "a/x", "b/x"]);
});

test("a copy needs keys, and a place outside of them", async (t) => {
  await t.client.put("a/b/x", "1");
  const refusals = {
    "--from a --prefix a/c": /share keys/,
    "--from a/b --prefix a --prune": /share keys/,
    "--from typo --prefix a --prune": /no key begins with typo\//,
    "--from a": /say where the copy goes/,
    "file.yaml --from a --prefix c": /not both/,
  };
  for (const [flags, message] of Object.entries(refusals)) {
    assert.match((await t.keva(`import ${flags}`)).stderr, message);
  }
  assert.deepEqual(await t.stored(), { "a/b/x": "1" });
});
