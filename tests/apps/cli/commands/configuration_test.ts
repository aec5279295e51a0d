/** `keva import --prefix`, `keva export --format` and `keva edit`, with a test cluster. */

import assert from "node:assert/strict";
import { err, limits, type RunEditor, utf8 } from "../../../../src/base/mod.ts";
import { nativeDisk } from "../../../../src/server/platform/mod.ts";
import { editor, test } from "./settings_site.ts";

test("import shows its changes, stores them at one revision, and prunes only its own", async (t) => {
  const { id } = await t.client.grantLease(600_000);
  for (const key of ["app/OLD", "app/SAME", "app/B", "apple"]) await t.client.put(key, "0");
  await t.client.put("app/lock", "", { lease: id });
  await Deno.writeTextFile(`${t.folder}/.env`, "A=1\nB=2\nSAME=0\n");
  const before = await t.stored();
  const dry = await t.keva("import @/.env --prefix app --prune --dry-run --values");
  assert.match(
    dry.stdout,
    /^\+ app\/A 1\n- app\/B 0\n\+ app\/B 2\n- app\/OLD 0\napp\/: 1 added, 1 changed, 1 deleted, 1 un/,
  );
  assert.deepEqual(await t.stored(), before);

  const { stdout, stderr } = await t.keva("import @/.env --prefix app --prune");
  assert.match(stderr, /not pruned, because of a lease: 1 item/);
  const after = { "app/A": "1", "app/B": "2", "app/SAME": "0", "app/lock": "", apple: "0" };
  assert.deepEqual(await t.stored(), after);
  for (const key of ["app/A", "app/B"]) {
    assert.ok(stdout.endsWith(`(revision ${(await t.client.get(key))?.revision})\n`));
  }
  const again = await t.keva("import @/.env --prefix app/");
  assert.equal(again.stdout, "app/: 0 added, 0 changed, 0 deleted, 3 unchanged\n");
});

test("import stores nothing from an empty, wrong or unplaced file", async (t) => {
  await t.client.put("app/A", "1");
  await Deno.writeTextFile(`${t.folder}/.env`, "B=1\n");
  const long = "x".repeat(limits.valueBytesMax + 1);
  const many = Array.from({ length: 200 }, (_, at) => `V${at}=1\n`).join("");
  const cases: [string, string, RegExp][] = [
    ["--prefix app/ --format env --prune", "# none\n", /has no keys; to delete all/],
    ["--prefix app/ --format env", "B=1\nwrong\n", /standard input, line 2/],
    [
      "--prefix app/ --format env --in-parts --dry-run",
      `${many}L=${long}`,
      /line 201: the value has/,
    ],
    [
      "--prefix app/ --format env --in-parts",
      `${many}L=${long}`,
      /line 201: [^]*nothing was stored/,
    ],
    ["--prefix app/", "B=1\n", /say the format/],
    ["items.jsonl --prune", "", /--prune is for configuration/],
    ["--prefix app/ --format env", "B=#fff\nC=$B\n", /line 1: B [^]*line 2: C [^]*--lossy/],
    ["--prefix app/ --format env", String.raw`B="a\\b"`, /line 1: B has .., which a shell/],
    ["--prefix app/ --format yaml", "b: no\n", /line 1: b has a value such as no[^]*--lossy/],
    ["--prefix app/ --format yaml", "A: {b: 1}\n", /app.A and the new app.A.b cannot be nested/],
    ["--prune", "", /say where the keys go/],
    ["@/.env", "", /add their prefix, as in --prefix/],
    ["@", "", /add their prefix/],
    ["@/none --prefix app/", "", /no such file/i],
  ];
  for (const [line, stdin, message] of cases) {
    const { exit, stderr } = await t.keva(`import ${line}`, { stdin });
    assert.notEqual(exit, 0);
    assert.match(stderr, message);
  }
  assert.deepEqual(await t.stored(), { "app/A": "1" });
});

function variables(
  count: number,
  value: string,
  name = "A_SETTING_WITH_A_RATHER_LONG_NAME",
): string {
  return Array.from({ length: count }, (_, at) => `${name}_${at}=${value}\n`).join("");
}

test("the largest file replaces another at one revision, and a larger one needs a flag", async (t) => {
  const load = (stdin: string, flag = "") =>
    t.keva(`import --prefix a/ --format env${flag}`, { stdin });
  await load(variables(limits.importSettingsMax, "1", "OLD"));
  const largest = variables(limits.importSettingsMax, "x".repeat(169));
  assert.ok(largest.length > 0.99 * limits.importFileBytesMax);
  assert.match(
    (await load(largest, " --prune")).stdout,
    /5000 added, 0 changed, 5000 deleted.*\(revision \d+\)/,
  );
  const revisions = await Array.fromAsync(t.client.list("a/"), ({ revision }) => revision);
  assert.deepEqual([revisions.length, new Set(revisions).size], [5_000, 1]);

  const larger = variables(limits.importSettingsMax + 1, "1");
  for (const flag of ["", " --dry-run"]) {
    assert.match((await load(larger, flag)).stderr, /more than 5000 settings.*--in-parts/);
  }
  assert.match((await load(larger, " --in-parts")).stdout, /5000 changed.* in 40 transactions/);
});

test("an import stores nothing if a key that it leaves alone changes meanwhile", async (t) => {
  await t.client.put("a/HOST", "one");
  const fetch: typeof globalThis.fetch = async (input, init) => {
    const { pathname, search } = new URL(String(input));
    if (pathname.endsWith("/txn")) await t.client.put("a/HOST", "two");
    return await t.http(pathname + search, init ?? {});
  };
  const stdin = "HOST=one\nPASSWORD=one";
  const { exit, stderr } = await t.keva("import --prefix a/ --format env", { stdin, fetch });
  assert.deepEqual([exit, await t.stored()], [1, { "a/HOST": "two" }]);
  assert.match(stderr, /a.HOST was changed during the import/);
});

test("a dry run shows its changes, and fails for a quota", async (t) => {
  await t.keva("quota set a/ 1KiB");
  const stdin = `A=${"x".repeat(2_000)}`;
  const { exit, stdout, stderr } = await t.keva("import --prefix a/ --format env --dry-run", {
    stdin,
  });
  assert.deepEqual([exit, stdout.split("\n")[0]], [1, "+ a/A"]);
  assert.match(stderr, /exceeds the quota/);
});

test("a failed import does not count the items that it has left out as stored", async (t) => {
  const stdin = '{"key":"a","value":"","expiresMs":1}\n{"key":""}\n';
  assert.match((await t.keva("import", { stdin })).stderr, /line 2: [^]*nothing was stored/);
});

test("a lock under the name of a new setting does not stop an import", async (t) => {
  await t.client.withLock("a/report", async () => {
    const { exit, stderr } = await t.keva("import --prefix a/ --format env", {
      stdin: "report=on",
    });
    assert.equal(exit, 0, stderr);
  });
});

test("an imported string is never read as a number or a boolean, also after a write", async (t) => {
  const stdin = JSON.stringify({ version: "v1", beta: "false", page: '{"a": 1}', name: "a" });
  await t.keva("import --prefix a/ --format json", { stdin });
  await t.keva("put a/version 1.10");
  const before = await t.stored();
  for (const key of ["a/version", "a/beta"]) {
    await assert.rejects(t.client.getJson(key), new RegExp(`${key} is a string since an import`));
    await assert.rejects(t.client.update(key, (old) => !old), { code: "notJson" });
  }
  assert.deepEqual(await t.stored(), before);
  assert.deepEqual((await t.client.getJson("a/page"))?.value, { a: 1 });
  assert.equal(await t.client.update("a/name", (name) => `${name}b`), "ab");
  await t.keva("import --prefix a/ --format yaml", { stdin: "beta: false" });
  assert.equal((await t.client.getJson("a/beta"))?.value, false);
});

test("an imported version keeps its digits in a key that .env has made", async (t) => {
  await t.keva("import --prefix a/ --format env", { stdin: "V=1.9\nTAG=latest" });
  const stdin = 'V: "1.10"\nTAG: "1234e56"';
  const { stderr } = await t.keva("import --prefix a/ --format yaml", { stdin });
  assert.match(stderr, /a.V would become a string.*\n.*nothing was written/);
  await t.keva("import --prefix a/ --format yaml --lossy", { stdin });
  for (const key of ["a/V", "a/TAG"]) {
    await assert.rejects(t.client.getJson(key), { code: "notJson" });
  }
});

test("a string that a program has stored stays readable after an import", async (t) => {
  await t.client.update("a/v", () => "1.10");
  await t.client.putJson("a/mode", "red");
  await t.keva("import --prefix a/ --format yaml", { stdin: 'v: "1.20"\nmode: blue' });
  assert.equal((await t.client.getJson("a/v"))?.value, "1.20");
  assert.equal((await t.client.getJson("a/mode"))?.value, "blue");
});

test("an update of an imported string stores a number that can be read", async (t) => {
  await t.keva("import --prefix a/ --format yaml", { stdin: 'list: "[7]"' });
  await t.client.update("a/list", (list) => list.length);
  assert.equal((await t.client.getJson("a/list"))?.value, 1);
});

test("a value of YAML that begins with # does not become null", async (t) => {
  const load = (stdin: string) => t.keva("import --prefix a/ --format yaml", { stdin });
  const { stderr } = await load("db:\n  password: #SECRET\n");
  assert.match(stderr, /line 2: there is no value, because # begins a comment/);
  assert.match((await load("channels:\n  - #general\n")).stderr, /line 2: there is no value/);
  assert.deepEqual([stderr.includes("SECRET"), await t.stored()], [false, {}]);
  assert.equal((await load("a: # later\nb: #section\n  c: 1 #one\nd:\n#e: 2\n")).exit, 0);
});

test("a counter in plain text counts on after its export was edited and imported", async (t) => {
  await t.client.put("a/n", "5");
  await t.client.put("a/price", "9.90");
  const stdin = (await t.keva("export a/ --format json")).stdout.replace("5", "6");
  await t.keva("import --prefix a/ --format json", { stdin });
  assert.equal((await t.client.getJson("a/price"))?.value, 9.9);
  assert.equal(await t.client.update("a/n", (n = 0) => n + 1), 7);
});

test("a version that has lost its quotes does not replace a string", async (t) => {
  const run = (stdin: string, flags = "") =>
    t.keva(`import --prefix a/ --format yaml${flags}`, { stdin });
  await run('node: "20.9"\nprice: 1.5');
  assert.match((await run("node: 20.10")).stderr, /line 1: a.node is a string.*in quotes/);
  assert.deepEqual(await t.stored(), { "a/node": "20.9", "a/price": "1.5" });
  assert.equal((await run('node: "20.10"\nprice: 1.50')).exit, 0);
  assert.equal((await run("node: 20.10", " --lossy")).exit, 0);
  await t.client.put("a/rate", "0.5");
  assert.equal((await run("rate: 1.0")).exit, 0);
});

test("a move from .env to YAML leaves no old value under a name in capitals", async (t) => {
  await t.keva("import --prefix a/ --format env", { stdin: "PORT=1" });
  const { stderr } = await t.keva("import --prefix a/ --format yaml", { stdin: "port: 2" });
  assert.match(stderr, /a.PORT and the new a.port differ only in letter case/);
  assert.deepEqual(await t.stored(), { "a/PORT": "1" });
  const pruned = await t.keva("import --prefix a/ --format yaml --prune", { stdin: "port: 2" });
  assert.match(pruned.stderr, /would lose the former.*--uppercase.*\n.*nothing was written/);
  await t.keva("import --prefix a/ --format yaml --prune --lossy", { stdin: "port: 2" });
  assert.deepEqual(await t.stored(), { "a/port": "2" });
  assert.equal((await t.keva("import --prefix a/ --format yaml", { stdin: "Port: x" })).exit, 0);
});

test("a clash is found also if the file has another name with the same capitals", async (t) => {
  await t.client.put("a/db-pool", "1");
  const stdin = "db: {pool: 2}\ndb_pool: 3";
  const { stderr } = await t.keva("import --prefix a/ --format yaml", { stdin });
  assert.match(stderr, /a.db-pool and the new a.db.pool become one variable/);
});

test("an import from a pipe asks for the same format on both sides", async (t) => {
  const { stderr } = await t.keva("import --prefix a/", { stdin: '{"key":"b/c","value":""}\n' });
  assert.match(stderr, /--format env.*give "keva export" the same/);
});

test("put names the line end that echo has added, and stores it", async (t) => {
  await Deno.writeTextFile(`${t.folder}/password`, "secret\n");
  for (const flags of ["", " --content-type text/plain", " --file @/password"]) {
    const { exit, stderr } = await t.keva(`put password${flags}`, { stdin: "secret\n" });
    assert.deepEqual([exit, (await t.client.get("password"))?.text()], [0, "secret\n"]);
    assert.match(stderr, /stored with the line end/);
  }
  for (const stdin of ["a", "a\nb\n", '{"a":1}\n']) {
    assert.equal((await t.keva("put other", { stdin })).stderr, "");
  }
  for (const flag of ["--file -", "--content-type application/json"]) {
    assert.equal((await t.keva(`put other ${flag}`, { stdin: "1\n" })).stderr, "");
  }
});

test("getJson rounds no integer in plain text, and gives an imported date as a string", async (t) => {
  await t.keva("import --prefix a/ --format env", { stdin: "ID=1234567890123456789" });
  await t.keva("import --prefix a/ --format yaml", { stdin: "day: 2026-01-02" });
  assert.equal((await t.client.getJson("a/ID"))?.value, 1234567890123456789n);
  assert.equal((await t.client.getJson("a/day"))?.value, "2026-01-02");
});

test("a .env file has the names that keva run gives, and one for Docker keeps its own", async (t) => {
  const stdin = "api-key=s\n";
  const { stderr } = await t.keva("import --prefix a/ --format env", { stdin });
  assert.match(stderr, /api-key is no name for a shell, and would be API_KEY/);
  assert.doesNotMatch(stderr, /docker/, "that format would store the quotes of the file");
  await t.keva("import --prefix a/ --format docker", { stdin });
  assert.match(
    (await t.keva("export a/ --format env")).stderr,
    /API_KEY.*--format docker keeps it/,
  );
  assert.equal((await t.keva("export a/ --format env --lossy")).stdout, "API_KEY=s\n");
  assert.equal((await t.keva("export a/ --format docker")).stdout, stdin);
});

test("null does not become the text of a file", async (t) => {
  await t.client.putJson("a/limit", null);
  const { exit, stderr } = await t.keva("export a/ --format dir --file @/out");
  assert.deepEqual([exit, nativeDisk().list(t.folder)], [1, []]);
  assert.match(stderr, /a.limit is null/);
  await t.client.put("a/limit/cpu", "2");
  assert.equal((await t.keva("export a/ --format dir --file @/out")).exit, 0);
  assert.equal(await Deno.readTextFile(`${t.folder}/out/limit/cpu`), "2");
});

test("the first import of an empty cluster knows the quota", async (t) => {
  const { quotas = [] } = await t.client.historyRoom({ prefix: "a/" });
  assert.ok(quotas.some(({ freeBytes, freeKeyBytes = 0 }) => freeBytes > 0 && freeKeyBytes > 0));
});

test("no lock and no item that expires becomes permanent", async (t) => {
  await t.client.put("a/PORT", "1");
  const lock = await t.client.lock("a/migration");
  assert.equal((await t.keva("export a/ --format env")).stdout, "PORT=1\n");
  await lock.release();
  await t.client.put("a/SESSION", "open", { ttlMs: 600_000 });
  for (const format of ["env", "json", "dir"]) {
    const { exit, stderr } = await t.keva(`export a/ --format ${format} --file @/out`);
    assert.deepEqual([exit, nativeDisk().list(t.folder)], [1, []]);
    assert.match(stderr, /a.SESSION expires/);
  }
  const { stdout: stdin } = await t.keva("export a/ --format env --lossy");
  assert.match(
    (await t.keva("import --prefix a/ --format env", { stdin })).stderr,
    /become permanent/,
  );
  assert.ok((await t.client.get("a/SESSION"))?.expiresMs);
});

test("after a restore from lines of JSON, a job has still run, and a lock is only taken", async (t) => {
  const run = () => t.client.oncePerPeriod("a/job", () => {}, { periodMs: 3_600_000 });
  await Promise.all([run(), t.client.put("a/PORT", "1")]);
  const lock = await t.client.lock("a/migration", { ttlMs: 600_000 });
  const { stdout: stdin } = await t.keva("export a/");
  await lock.release();
  await t.keva("delete --prefix a/");
  await t.keva("import", { stdin });
  assert.equal((await run()).ran, false);
  await assert.rejects(t.client.lock("a/migration", { waitMs: 0 }), { code: "lockBusy" });
  await t.keva("delete --prefix a/migration/");
  assert.equal((await t.keva("export a/ --format env")).stdout, "PORT=1\n");
});

test("the name of a file chooses the format of an export", async (t) => {
  await t.client.put("a/URL", "db?a=1&b='2'");
  await t.keva("export a/ --file @/a.yaml");
  assert.equal(await Deno.readTextFile(`${t.folder}/a.yaml`), `URL: "db?a=1&b='2'"\n`);
  assert.match((await t.keva("export --file @/all.json")).stderr, /or add --format jsonl/);
  assert.equal((await t.keva("export a/ --format docker")).stdout, "URL=db?a=1&b='2'\n");
  await t.client.put("a/KEY", "1\nPATH=2");
  assert.match((await t.keva("export a/ --format docker --lossy")).stderr, /cannot export KEY/);
});

test("numbered lists get a key for each item, shrink as a whole, and come back", async (t) => {
  const load = (stdin: string) =>
    t.keva("import --prefix t/ --format yaml --numbered-lists", { stdin });
  await t.client.put("t/other", "kept");
  const many = Array.from({ length: 12 }, (_, at) => ({ url: `u${at}`, ports: [at] }));
  await load(JSON.stringify({ servers: many }));
  const { stdout } = await t.keva("export t/ --format json --numbered-lists");
  assert.deepEqual(JSON.parse(stdout), { other: "kept", servers: many });
  await load("servers: [{url: a}]");
  assert.deepEqual(await t.stored(), { "t/other": "kept", "t/servers/0/url": "a" });
  assert.match(
    (await load("a: []\nb: {'0': x}")).stderr,
    /a is an empty list[^]*b would be exported as a list/,
  );
});

test("an export that is imported again changes nothing, but a changed type does", async (t) => {
  await t.keva("import --prefix a/ --format yaml", { stdin: "n: 1\ns: '1'\nl: [007]\n" });
  await t.client.putJson("a/object", { b: 1 });
  await t.client.put("a/n/bytes", utf8("1"));
  const { stdout: stdin } = await t.keva("export a --format yaml --lossy");
  assert.match(
    (await t.keva("import --prefix a --format yaml --lossy", { stdin })).stdout,
    /5 unchanged/,
  );
  const swapped = await t.keva("import --prefix a --format yaml", { stdin: "n: '1'\ns: 1\n" });
  assert.match(swapped.stdout, /2 changed/);
});

test("a directory survives import and export, without its hidden files", async (t) => {
  const bytes = Uint8Array.of(0xef, 0xbb, 0xbf, 255, 13, 10);
  // A mounted ConfigMap has links into a hidden directory.
  await Deno.mkdir(`${t.folder}/in/..data/sub`, { recursive: true });
  await Deno.writeFile(`${t.folder}/in/..data/sub/b.bin`, bytes);
  await Deno.symlink("..data/sub", `${t.folder}/in/sub`);
  await t.client.put("d/.kept", "1");
  const { stderr } = await t.keva("import @/in --prefix d/ --prune");
  assert.match(stderr, /\.\.data is hidden and left out/);
  assert.deepEqual(Object.keys(await t.stored()), ["d/.kept", "d/sub/b.bin"]);
  assert.equal((await t.keva("export d/ --format dir --file @/out/")).exit, 0);
  assert.deepEqual(await Deno.readFile(`${t.folder}/out/sub/b.bin`), bytes);
  assert.match((await t.keva("import @/out --prefix d/ --hidden")).stdout, /2 unchanged/);
  assert.match((await t.keva("export d/ --format dir --file @/out")).stderr, /exists already/);

  for (
    const [target, message] of [["../out/.kept", /which is outside/], [".", /above it/]] as const
  ) {
    await Deno.symlink(target, `${t.folder}/in/link`);
    assert.match((await t.keva("import @/in --prefix e/")).stderr, message);
    await Deno.remove(`${t.folder}/in/link`);
  }
});

test("export writes nothing if a key cannot be a file within the directory", async (t) => {
  await t.client.put("d/a", "1");
  for (const key of ["d/../x", "d//etc/x", "d/b/", "d/..\\x", "d/a/b", `d/${"x".repeat(256)}`]) {
    await t.client.put(key, "1");
    const { exit, stderr } = await t.keva("export d/ --format dir --file @/out");
    assert.deepEqual([exit, [...Deno.readDirSync(t.folder)]], [1, []]);
    assert.match(stderr, /^keva: cannot export /);
    await t.client.delete(key);
  }
});

test("export spares other files, and replaces none with an empty configuration", async (t) => {
  await t.client.put("a/l", "[1, 3,4]", { contentType: "application/json" });
  await Deno.writeTextFile(`${t.folder}/f.new`, "mine");
  assert.equal((await t.keva("export a/ --format toml --file @/f")).exit, 0);
  const { exit, stderr } = await t.keva("export b/ --format toml --file @/f");
  assert.deepEqual([exit, stderr], [1, "keva: no key begins with b/\n"]);
  assert.deepEqual(nativeDisk().list(t.folder), ["f", "f.new"]);
  assert.equal(await Deno.readTextFile(`${t.folder}/f`), "l = [1, 3, 4]\n");
});

test("import takes a list with leases, and leaves out those that have ended", async (t) => {
  const [kept, ended] = [await t.client.grantLease(600_000), await t.client.grantLease(600_000)];
  await t.client.put("s/a", "1", { lease: kept.id });
  await t.client.put("s/b", "2", { lease: ended.id });
  const { stdout: stdin } = await t.keva("list s/ --values --json --versions");
  await t.client.revokeLease(ended.id);
  await t.client.delete("s/a");
  const preview = await t.keva("import --dry-run --values", { stdin });
  assert.match(preview.stdout, /^\+ s\/a 1 \(with the lease \w+\)\n1 added/);
  assert.match(preview.stderr, /the lease has ended: 1 item/);
  assert.deepEqual(await t.stored(), {});
  const { exit, stderr } = await t.keva("import", { stdin });
  assert.deepEqual([exit, await t.stored()], [0, { "s/a": "1" }]);
  assert.match(stderr, /the lease has ended: 1 item/);
  assert.equal((await t.client.get("s/a"))?.lease, kept.id);
});

test("edit keeps type, lease and the end of the value, and leaves no draft", async (t) => {
  const { id: lease } = await t.client.grantLease(600_000);
  await t.client.put("a", "1", { lease, contentType: "a/b" });
  await t.client.put("file", "1\n");
  for (const key of ["a", "file", "new"]) {
    await t.keva(
      `edit ${key}`,
      editor((text) => `\ufeff${text}2\n`),
    );
  }
  assert.deepEqual(await t.stored(), { a: "12", file: "1\n2\n", new: "2" });
  const item = await t.client.get("a");
  assert.deepEqual([item?.lease, item?.contentType], [lease, "a/b"]);
  assert.equal(item?.value.length, 2, "the editor's byte order mark is not stored");
  const same = await t.keva("edit a", editor((text) => `${text}\n`));
  assert.equal(same.stdout, "the value was not changed\n");
  assert.deepEqual([...Deno.readDirSync(`${t.folder}/drafts`)], []);
});

test("edit overwrites no newer value, and keeps the draft", async (t) => {
  await t.client.put("a", "1", { contentType: "a/b" });
  const { exit, stderr } = await t.keva(
    "edit a",
    editor(() => t.client.put("a", "theirs").then(() => "mine\n")),
  );
  assert.deepEqual([exit, await t.stored()], [1, { a: "theirs" }]);
  await t.keva(/keva (put .*)\n$/.exec(stderr)?.[1] ?? "");
  assert.deepEqual(await t.stored(), { a: "mine" });

  const runEditor: RunEditor = (path) => Deno.writeTextFile(path, "half").then(() => err("failed"));
  const failed = await t.keva("edit a", { runEditor });
  const path = /your draft is in (\S+)/.exec(failed.stderr)?.[1] ?? "";
  assert.deepEqual([await Deno.readTextFile(path), await t.stored()], ["half", { a: "mine" }]);
  assert.equal((await Deno.stat(path)).mode! & 0o077, 0);
});

test("a document and a separator can be chosen, and an export fails for what it would change", async (t) => {
  const stdin = "a: 1\n---\ndb: {pool: ~}\n";
  const run = (flags: string) => t.keva(`import --prefix p --format yaml${flags}`, { stdin });
  assert.match((await run("")).stderr, /--document 1 to 2/);
  assert.match((await run(" --document 3")).stderr, /no document 3; it has 2/);
  await run(" --document 2");
  assert.equal(
    (await t.keva("export p --format env --separator __ --lossy")).stdout,
    "DB__POOL=\n",
  );
  await t.client.putJson("p/db", { a: 1 });
  const { exit, stdout, stderr } = await t.keva("export p --format toml");
  assert.deepEqual([exit, stdout], [1, ""]);
  assert.match(stderr, /p\/db is both[^]*p\/db is an object in one key[^]*p\/db\/pool has null/);
});

test("an empty mapping takes members", async (t) => {
  const run = (stdin: string) => t.keva("import --prefix p --format yaml", { stdin });
  await run("flags: {}\nlabels: {}");
  assert.equal((await run("flags: {beta: true}")).exit, 0);
  await t.client.delete("p/flags");
  assert.equal((await run("flags: {}")).exit, 0);
  await using live = await t.client.live("p/");
  for (const value of [live.value, JSON.parse((await t.keva("export p --format json")).stdout)]) {
    assert.deepEqual(value, { flags: { beta: true }, labels: {} });
  }
  assert.equal((await t.keva("export p --format dir --file @/out")).exit, 0);
  assert.equal(await Deno.readTextFile(`${t.folder}/out/flags/beta`), "true");
  assert.equal(await Deno.readTextFile(`${t.folder}/out/labels`), "{}");
});

test("the command that stores a draft goes to the same cluster", async (t) => {
  await t.client.putJson("p/a", { a: 1 });
  const { stderr } = await t.keva("edit p/a -e n1:2", editor(() => "{"));
  assert.match(stderr, /keva put p.a .* --endpoints n1:2/);
});
