/** `keva import --prefix`, `keva export --format` and `keva edit`, with a test cluster. */

import assert from "node:assert/strict";
import { err, limits, ok, type RunEditor, utf8 } from "../../../src/base/mod.ts";
import type { KevaClient } from "../../../src/client/mod.ts";
import { nativeDisk } from "../../../src/platform/mod.ts";
import { on, withCluster } from "../machines.ts";

type Setting = {
  readonly client: KevaClient;
  readonly folder: string;
  /** Runs a command with the real disk. `@` in an argument stands for `folder`. */
  keva(line: string, options?: { stdin?: string; runEditor?: RunEditor }): ReturnType<typeof on>;
  stored(): Promise<Record<string, string>>;
};

function test(name: string, body: (setting: Setting) => Promise<void>): void {
  Deno.test(name, () =>
    withCluster(async (cluster) => {
      const [client, folder] = [cluster.node("n1").client(), await Deno.makeTempDir()];
      const text = (bytes?: Uint8Array) => new TextDecoder().decode(bytes);
      await body({
        client,
        folder,
        keva: (line, { stdin = "", ...overrides } = {}) =>
          on(cluster, line.split(" ").map((word) => word.replace("@", folder)), {
            disk: nativeDisk(),
            stdin,
            overrides: { stateDirectory: folder, ...overrides },
          }),
        stored: async () =>
          Object.fromEntries(
            await Array.fromAsync(
              client.list({ values: true }),
              ({ key, value }) => [text(key), text(value)],
            ),
          ),
      }).finally(() => Deno.remove(folder, { recursive: true }));
    }));
}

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
    ["--prefix app/ --format env", `${many}L=${long}`, /line 201: [^]*nothing was stored/],
    ["--prefix app/", "B=1\n", /say the format/],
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

test("import uses several transactions for many values, and says so", async (t) => {
  const lines = Array.from({ length: 300 }, (_, at) => `V${at}=${at}\n`);
  const { stdout } = await t.keva("import --prefix a/ --format env", { stdin: lines.join("") });
  assert.match(stdout, /300 added.* in 3 transactions/);
  assert.equal(Object.keys(await t.stored()).length, 300);
});

test("an export that is imported again changes nothing, but a changed type does", async (t) => {
  await t.keva("import --prefix a/ --format yaml", { stdin: "n: 1\ns: '1'\nl: [007]\n" });
  await t.client.putJson("a/object", { b: 1 });
  await t.client.put("a/n/bytes", utf8("1"));
  const { stdout: stdin } = await t.keva("export a --format yaml");
  assert.match((await t.keva("import --prefix a --format yaml", { stdin })).stdout, /5 unchanged/);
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
  assert.deepEqual([exit, stderr], [
    1,
    "keva: no key begins with b/\n",
  ]);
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

function editor(change: (text: string) => string | Promise<string>): { runEditor: RunEditor } {
  return {
    async runEditor(path) {
      await Deno.writeTextFile(path, await change(await Deno.readTextFile(path)));
      return ok();
    },
  };
}

test("edit keeps type, lease and the end of the value, and leaves no draft", async (t) => {
  const { id: lease } = await t.client.grantLease(600_000);
  await t.client.put("a", "1", { lease, contentType: "a/b" });
  await t.client.put("file", "1\n");
  for (const key of ["a", "file", "new"]) {
    await t.keva(
      `edit ${key}`,
      editor((text) => `${text}2\n`),
    );
  }
  assert.deepEqual(await t.stored(), { a: "12", file: "1\n2\n", new: "2" });
  const item = await t.client.get("a");
  assert.deepEqual([item?.lease, item?.contentType], [lease, "a/b"]);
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

test("edit refuses to break JSON, and warns if a value becomes a string", async (t) => {
  await t.keva("import --prefix a --format yaml", { stdin: "list: [1]\nflag: False" });
  const { exit, stderr } = await t.keva("edit a/list", editor(() => "[1,,]"));
  assert.deepEqual([exit, (await t.stored())["a/list"]], [1, "[1]"]);
  assert.match(stderr, /a\/list is not JSON.* line 1, column 4/);
  assert.equal(await Deno.readTextFile(/draft is in (\S+);/.exec(stderr)?.[1] ?? ""), "[1,,]");
  assert.match((await t.keva("edit a/flag", editor(() => "Flase"))).stderr, /a\/flag .* string/);
  await t.keva("put a/flag False");
  assert.equal((await t.client.get("a/flag"))?.json(), false);
});

test("put and an import of .env keep types, in the export and in a live object", async (t) => {
  const stdin = "a: true\nb: False\nc: 1\nd: 1\ne: '1'\nf:\ng: [~, 0x1F, .inf]\nh: 1\n";
  await t.keva("import --prefix p --format yaml", { stdin });
  await t.client.putJson("p/i", "text");
  for (const line of ["p/a false", "p/b", "p/e 2"]) {
    assert.equal((await t.keva(`put ${line}`, { stdin: "True\n" })).stderr, "");
  }
  assert.equal((await t.stored())["p/b"], "True");
  assert.match((await t.keva("put p/d many")).stderr, /warning: p\/d had the type/);
  const { stderr } = await t.keva("import --prefix p --format env", { stdin: "c=2\nh=x" });
  assert.match(stderr, /^keva: warning: standard input, line 2: p\/h had the type/);
  const expected = {
    a: false,
    b: true,
    c: 2,
    d: "many",
    e: "2",
    f: null,
    g: [null, 31, ".inf"],
    h: "x",
    i: "text",
  };
  const { stdout } = await t.keva("export p --format json");
  await using live = await t.client.live("p/");
  assert.deepEqual([JSON.parse(stdout), live.value], [expected, expected]);
  assert.match(
    (await t.keva("import --prefix p --format json", { stdin: stdout })).stdout,
    /9 unch/,
  );
});

test("put can be repeated with its idempotency key after the type has changed", async (t) => {
  await t.client.putJson("a", 1);
  const first = await t.keva("put a --idempotency-key k", { stdin: "2\n" });
  await t.client.put("a", "text");
  assert.deepEqual(await t.keva("put a --idempotency-key k", { stdin: "2\n" }), first);
  assert.equal((await t.keva("put a 3 --idempotency-key k")).exit, 1);
  assert.deepEqual(await t.stored(), { a: "text" });
});

for (const [code, status] of [["forbidden", 403], ["dataWrong", 503]] as const) {
  Deno.test(`put works if the read fails with ${code}, and warns of the type`, () =>
    withCluster(async (cluster) => {
      const node = cluster.node("n1");
      const headers = { "content-type": "application/problem+json" };
      const fetch: typeof globalThis.fetch = (input, init) =>
        init?.method === "PUT"
          ? node.fetch(input, init)
          : Promise.resolve(Response.json({ code, effect: "none" }, { status, headers }));
      const { exit, stderr } = await on(cluster, ["put", "a", "false"], { overrides: { fetch } });
      assert.deepEqual([exit, (await node.client().get("a"))?.text()], [0, "false"]);
      assert.match(stderr, /a is stored as a string/);
    }));
}

test("a document and a separator can be chosen, and an export names what it changes", async (t) => {
  const stdin = "a: 1\n---\ndb: {pool: ~}\n";
  const run = (flags: string) => t.keva(`import --prefix p --format yaml${flags}`, { stdin });
  assert.match((await run("")).stderr, /--document 1 to 2/);
  assert.match((await run(" --document 3")).stderr, /no document 3; it has 2/);
  await run(" --document 2");
  assert.equal((await t.keva("export p --format env --separator __")).stdout, "DB__POOL='~'\n");
  await t.client.putJson("p/db", { a: 1 });
  await t.client.put("p/a.b", "12:30", { contentType: "application/toml" });
  const { stdout, stderr } = await t.keva("export p --format toml");
  assert.match(stdout, /= 12:30:00\n/);
  assert.match(stderr, /p\/db is a JSON document[^]*p\/db\/pool has null[^]*p\/db is both/);
  assert.match((await t.keva("export p --format env")).stderr, /p\/a.b keeps its name/);
});

test("digits that fill an empty placeholder stay as they are", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "pin:\nport:\n" });
  for (const line of ["put p/pin 007", "put p/port 80"]) await t.keva(line);
  assert.deepEqual(JSON.parse((await t.keva("export p --format json")).stdout), {
    pin: "007",
    port: 80,
  });
  await t.keva("import --prefix q --format yaml", { stdin: "pin:" });
  await t.keva("put q/pin 0189");
  assert.equal((await t.keva("export q --format yaml")).stdout, 'pin: "0189"\n');
});

test("the correction of a typing mistake has its type again", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "a: 1\nb: true\nc: true\nd: [x]" });
  await t.client.putJson("p/e", { a: 1 });
  for (
    const line of ["a 2O", "a 2o", "a 20", "b flase", "c False", "d [a,b]", 'e {"a":', 'e {"a":2}']
  ) await t.keva(`put p/${line}`);
  await t.keva("edit p/b", editor(() => "false"));
  await using live = await t.client.live("p/");
  assert.deepEqual(live.value, { a: 20, b: false, c: false, d: ["a", "b"], e: { a: 2 } });
});

test("an import names the old keys that are in the way of new ones", async (t) => {
  const run = (stdin: string) => t.keva("import --prefix p --format yaml", { stdin });
  await run("db: {pool: 1}\nlimits: none");
  assert.match(
    (await run("DB_POOL: 2\nlimits: {cpu: 1}")).stderr,
    /db.pool and the new p.DB_POOL become[^]*limits and the new p.limits.cpu cannot/,
  );
});

test("each mistake warns, and edit can make and correct one", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "a: 1" });
  await t.client.putJson("p/b", { a: 1 });
  assert.match((await t.keva("edit p/a", editor(() => "auto"))).stderr, /warning.*string/);
  assert.match((await t.keva("put p/a", { stdin: "1.9.1\n" })).stderr, /string/);
  assert.equal((await t.stored())["p/a"], "1.9.1");
  assert.match((await t.keva("put p/a 1.10")).stderr, /now the number 1.1;/);
  for (const stdin of ['{"a":2,}', '{\n"a":2,\n}']) {
    assert.match((await t.keva("put p/b", { stdin })).stderr, /string/);
  }
  await t.keva("edit p/b", editor(() => '{"a":2}'));
  await using live = await t.client.live("p/");
  assert.deepEqual(live.value["b"], { a: 2 });
});

test("whole files and placeholders change without a warning, and edit corrects like put", async (t) => {
  for (
    const [contentType, stdin] of [["application/toml", "[db]\na = 1\n"], [
      "application/yaml",
      "a: 1\n",
    ]] as const
  ) {
    await t.client.put("file", stdin, { contentType });
    const [{ stderr }, item] = [await t.keva("put file", { stdin }), await t.client.get("file")];
    assert.deepEqual([stderr, item?.text(), item?.contentType], ["", stdin, contentType]);
  }
  await t.keva("import --prefix p --format yaml", { stdin: "a:\nb: 5\nc: [1]" });
  assert.equal((await t.keva("put p/a 10.0.0.5")).stderr, "");
  assert.match((await t.keva("put p/b  --empty")).stderr, /get as null/);
  await t.keva("edit p/b", editor(() => "6"));
  await t.keva("put p/c", { stdin: "[\n1,\n]" });
  await t.keva("edit p/c", editor(() => "[\n2\n]"));
  assert.deepEqual(JSON.parse((await t.keva("export p --format json")).stdout), {
    a: "10.0.0.5",
    b: 6,
    c: [2],
  });
});

test("a typing mistake in an imported YAML file warns, and the file corrects it", async (t) => {
  const run = (stdin: string) => t.keva("import --prefix p --format yaml", { stdin });
  await run("a: 20\nb: true\nc: x\nd:");
  const stdin = "a: -3o\nb: auto\nc: 'z'\nd: word";
  assert.deepEqual((await run(stdin)).stderr.match(/p\/\w becomes/g), [
    "p/a becomes",
    "p/b becomes",
  ]);
  assert.match((await run(stdin)).stdout, /4 unchanged/);
  await run("a: 30");
  assert.deepEqual(JSON.parse((await t.keva("export p --format json")).stdout), {
    a: 30,
    b: "auto",
    c: "z",
    d: "word",
  });
});

test("an empty mapping takes members, and a boolean warns if it becomes a number", async (t) => {
  const run = (stdin: string) => t.keva("import --prefix p --format yaml", { stdin });
  await run("flags: {}\nlabels: {}");
  assert.doesNotMatch((await run("flags: {beta: true}")).stderr, /warning/);
  await t.client.delete("p/flags");
  assert.doesNotMatch((await run("flags: {}")).stderr, /warning/);
  assert.match((await t.keva("put p/flags/beta 0")).stderr, /was a boolean/);
  await using live = await t.client.live("p/");
  for (const value of [live.value, JSON.parse((await t.keva("export p --format json")).stdout)]) {
    assert.deepEqual(value, { flags: { beta: 0 }, labels: {} });
  }
  assert.equal((await t.keva("export p --format dir --file @/out")).exit, 0);
  assert.equal(await Deno.readTextFile(`${t.folder}/out/flags/beta`), "0");
  assert.equal(await Deno.readTextFile(`${t.folder}/out/labels`), "{}");
});

test("no value changes its kind without a warning", async (t) => {
  const run = (value: string) =>
    t.keva("import --prefix p --format yaml", { stdin: `a: ${value}` });
  const kinds = ["5", "true", "[1]"];
  for (const change of [run, (value: string) => t.keva(`put p/a ${value}`)]) {
    for (const before of kinds) {
      for (const after of [...kinds, "null", "word"]) {
        await run(before);
        assert.equal(
          /warning/.test((await change(after)).stderr),
          before !== after,
          before + after,
        );
      }
    }
  }
  await run("flase");
  assert.match((await t.keva("put p/a false")).stderr, /stays a string/);
  assert.equal((await t.keva("put p/a true")).stderr, "");
  await run("2o");
  assert.match((await t.keva("put p/a 25")).stderr, /stays a string; .* makes it a number/);
  for (const value of ["26", "1.2.3", "1.10", "3fa9c1d", "123456", "v1", "007"]) {
    assert.equal((await t.keva(`put p/a ${value}`)).stderr, "", value);
  }
});

test("put warns of a new key that becomes the same variable as another", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "db:\n  host: a" });
  assert.match(
    (await t.keva("put p/DB_HOST b --content-type text/plain")).stderr,
    /p\/DB_HOST and p\/db\/host become one variable/,
  );
  assert.equal((await t.keva("put p/DB_USER b")).stderr, "");
});

test("a new flag beside imported ones warns that it is a string", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "a: true" });
  for (const key of ["p/b", "p/features/new/b"]) {
    assert.match((await t.keva(`put ${key} false`)).stderr, /is new, so it is a string/);
  }
  for (const line of ["p/c word", "q/a 1", "q/b 2"]) {
    assert.equal((await t.keva(`put ${line}`)).stderr, "");
  }
});

test("digits warn when they become a number in place of null or a string", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "pin:\ndebug: true" });
  assert.match((await t.keva("put p/pin 1234")).stderr, /was null, and is now the number 1234/);
  assert.equal((await t.keva("put p/pin 1235")).stderr, "");
  await t.keva("put p/debug flase");
  assert.match((await t.keva("put p/debug 0")).stderr, /was a string, and is now the number 0/);
});

test("put, edit and import warn when they change a key that another overrides", async (t) => {
  const load = (stdin: string) => t.keva("import --prefix p/q --format yaml", { stdin });
  await load("db: {host: a, h: a}");
  await t.keva("put p/q/DB_HOST b");
  const warning = /"keva run p.q." uses only p.q.DB_HOST/;
  assert.match((await t.keva("put p/q/db/host c")).stderr, warning);
  assert.match((await t.keva("edit p/q/db/host", editor(() => "d"))).stderr, warning);
  assert.match((await load("db: {host: e}")).stderr, /DB_HOST and the changed p.q.db.host become/);
  assert.equal((await t.keva("put p/q/db/h c")).stderr, "");
});

test("names that would keep a program from starting warn, and other scripts do not", async (t) => {
  const load = (stdin: string) => t.keva("import --prefix p --format yaml --prune", { stdin });
  assert.match((await load("db: {a-b: x, a_b: x}")).stderr, /"keva run p." cannot start/);
  assert.doesNotMatch((await load("db: {a-b: z}\n首页: x")).stderr, /warning/);
  for (const name of ["db/a_b", "db.a.b"]) {
    assert.match((await t.keva(`put p/${name} x`)).stderr, /and p.db.a-b .* cannot start/);
  }
  assert.equal((await t.keva("put p/关于 x")).stderr, "");
});

test("the command that stores a draft goes to the same cluster", async (t) => {
  await t.client.putJson("p/a", { a: 1 });
  const { stderr } = await t.keva("edit p/a -e n1:2", editor(() => "{"));
  assert.match(stderr, /keva put p.a .* --endpoints n1:2/);
});

test("a version, an id or a hash warns if it is read as a number", async (t) => {
  await t.client.putJson("p/version", 1.9);
  for (const text of ["1.10", "0007", "12e4567"]) {
    assert.match((await t.keva(`put p/version ${text}`)).stderr, /is read as the number/, text);
  }
  for (const text of ["1.5", "2.0", "100"]) {
    assert.equal((await t.keva(`put p/version ${text}`)).stderr, "", text);
  }
  assert.match((await t.keva("put p/version 01234")).stderr, /exports in YAML keep its spelling/);
});

test("edit warns if valid JSON is of another kind", async (t) => {
  await t.client.putJson("p/flag", true);
  const runEditor: RunEditor = async (path) => ok(await Deno.writeTextFile(path, '"false"'));
  const { stderr } = await t.keva("edit p/flag", { runEditor });
  assert.match(stderr, /p\/flag becomes a string, but was a boolean/);
});

test("an export names a value that some readers of .env would expand", async (t) => {
  await t.client.put("p/PASSWORD", "pa$word");
  assert.match((await t.keva("export p --format env")).stderr, /p\/PASSWORD has a \$/);
});

test("words that YAML disputes stay strings without a warning", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "LAND: NO\n" });
  assert.equal((await t.keva("put p/LAND SE")).stderr, "");
});

test("edit warns if the correction of an imported typing mistake stays a string", async (t) => {
  await t.keva("import --prefix p --format yaml", { stdin: "n: 2o\n" });
  const runEditor: RunEditor = async (path) => ok(await Deno.writeTextFile(path, "30"));
  assert.match((await t.keva("edit p/n", { runEditor })).stderr, /stays a string/);
});
