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

test("a copy changes only with --lossy whether programs parse a key", async (t) => {
  await t.client.put("a/n", "5");
  await t.keva("import --prefix b --format json", { stdin: '{"n": "5"}' });
  await t.client.putJson("c/n", "many");
  await t.client.update("d/n", () => "few");
  for (const [from, to] of ["ab", "ba", "ac", "ca", "bc", "cb", "bd"]) {
    const { stderr } = await t.keva(`import --from ${from} --prefix ${to}`);
    assert.match(stderr, /would change from/, `${from} to ${to}`);
  }
  assert.equal((await t.keva("import --from d --prefix c")).exit, 0);
  await t.keva("import --from a --prefix b --lossy");
  assert.equal(await t.client.update("b/n", (n = 0) => n + 1), 6);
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
