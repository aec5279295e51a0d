/** What Tab offers. tests/e2e/completion_test.ts presses it in real shells. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import type { Context } from "../../../src/apps/cli/mod.ts";
import type { TestCluster } from "../../../src/mod.ts";
import { fakeCluster } from "../../client/fake_cluster.ts";
import { keva, type Transcript, type WorldOptions } from "./fake_context.ts";
import { on, withCluster } from "./machines.ts";

const ARGS = ["completion", "zsh", "--answer"];

/** `|` is the cursor; without it, the cursor is at the end. */
function question(line: string): Uint8Array {
  const [left, right = ""] = `keva ${line}`.split("|");
  return new TextEncoder().encode(`${left}\0${right}\0\0HOME=/home/ann\0NODE=http://far:2\0`);
}

/** Sorted. "FILES" stands for the files that the shell adds. */
function textsOf({ exit, stdout, stderr }: Transcript): string[] {
  assert.deepEqual([exit, stderr], [0, ""]);
  const [mode, ...lines] = stdout.trimEnd().split("\n");
  const texts = lines.map((line) => line.split("\t")[1] as string).sort();
  return mode === "files" ? [...texts, "FILES"] : texts;
}

async function offered(line: string, options: WorldOptions = {}): Promise<string[]> {
  return textsOf(await keva(ARGS, { ...options, stdin: question(line) }));
}

async function offeredBy(cluster: TestCluster, line: string, overrides: Partial<Context> = {}) {
  return textsOf(await on(cluster, ARGS, { stdin: question(line), overrides }));
}

Deno.test("Tab offers commands, options, choices and files from the definitions", async () => {
  const cases: Record<string, string[]> = {
    "ba": ["backup", "backup-etcd"],
    "help wat": ["watch"],
    "help get ": [],
    "-e get ge": ["get"],
    "token re": ["revoke"],
    "us": ["usage"],
    "quota ": ["help", "list", "remove", "set"],
    "token create --q": ["--quota"],
    "token invite --l": ["--lifetime"],
    "member invite --ou": ["--out"],
    "ls --rev": ["--reverse", "--revision"],
    "get --consistency ": ["linearizable", "stale"],
    "get --consistency=s": ["--consistency=stale"],
    "completion ": ["bash", "fish", "zsh"],
    "completion --": ["--help"],
    "inspect ": ["dir", "snapshot", "wal"],
    "inspect wal ": ["FILES"],
    "recover a b ": ["FILES"],
    "backup v": ["verify", "FILES"],
    "backup print file ": [],
    "put k --file=": ["FILES"],
    "get --key ": ["FILES"],
    "put k --idempotency-key ": [],
    "put k ": [],
    "get --key-hex ": [],
    "watch p -- ls --": ["FILES"],
    "nonsense ": [],
  };
  for (const [line, expected] of Object.entries(cases)) {
    assert.deepEqual(await offered(line), expected, line);
  }
});

Deno.test("Tab offers keys up to the next slash, members, tokens, leases and quotas", async () => {
  await withCluster(async (cluster) => {
    const keys = ["a/b/c", "a/b/d", "a/", "a/e", "ab", "-x", "two words", "$'a'", "dir/\n"];
    for (const key of [...keys, "line\nend", "esc\x1b[2J", "turn\u202e", Uint8Array.of(0xff)]) {
      await cluster.client().put(key, "");
    }
    const lease = await cluster.client().grantLease(60_000);
    const { token } = await cluster.client().createToken("ci");
    await cluster.client().setQuota("empty/", 1);
    const cases: Record<string, string[]> = {
      "get ": ["a/", "ab", "dir/", "two words"],
      "rm a/": ["a/", "a/b/", "a/e"],
      "list --start 'a/b'/": ["a/b/c", "a/b/d"],
      "get two\\ ": ["two words"],
      "watch -- -": ["-x"],
      "drain ": ["n1"],
      "member remove n1 ": ["n1"],
      "token revoke ": ["ci"],
      "put k v --lease ": [lease.id],
      "lease revoke ": [lease.id],
      "quota set d": ["dir/"],
      "quota remove ": ["empty/"],
    };
    for (const [line, expected] of Object.entries(cases)) {
      assert.deepEqual(await offeredBy(cluster, line), expected, line);
    }
    await on(cluster, ["lease", "grant", "3600", "--token", token]);
    await cluster.client().revokeToken("ci");
    assert.deepEqual(await offeredBy(cluster, "lease revoke --owner c"), ["ci"]);
  });
});

Deno.test("Tab skips the keys in a folder, and a list that is cut short has its last key", async () => {
  await withCluster(async (cluster) => {
    const numbered = (prefix: string, count: number) =>
      Array.from({ length: count }, (_, i) => `${prefix}${String(i).padStart(4, "0")}`);
    const keys = [...numbered("a/", 1_100), "a0", "b", ...numbered("c/", 300)];
    const client = cluster.client();
    await Promise.all(keys.map((key) => client.put(key, "", { timeoutMs: 120_000 })));
    let requests = 0;
    const fetch: Context["fetch"] = (input, init) => {
      requests++;
      return cluster.node("n1").fetch(input, init);
    };
    assert.deepEqual(await offeredBy(cluster, "get ", { fetch }), ["a/", "a0", "b", "c/"]);
    assert.equal(requests, 1);
    const some = await offeredBy(cluster, "get a/");
    assert.deepEqual(
      [some.length, some[0], some.at(-1)],
      [limits.completionsMax, "a/0000", "a/1099"],
    );
  });
});

Deno.test("Tab uses the options for the connection anywhere on the line", async () => {
  const files = { "/home/ann/token": "secret" };
  const lines = [
    "get -e http://far:2 --token secret ",
    "-ehttp://far:2 --token=secret get ",
    'get k| --endpoints "${NODE}" --token-file ~/token',
  ];
  for (const line of lines) {
    const cluster = fakeCluster("refused");
    assert.deepEqual(await offered(line, { cluster, files }), []);
    assert.match(cluster.calls[0]?.url ?? "", /^http:\/\/far:2\//, line);
    assert.equal(cluster.calls[0]?.headers.get("authorization"), "Bearer secret", line);
  }
});

Deno.test("Tab uses a profile, and does not update it", async () => {
  const texts = {
    cluster: "c",
    origin: "",
    user: "ann",
    token: "secret",
    authority: "",
    invitation: "",
  };
  const profile = { ...texts, endpoints: ["http://far:2"], members: [], isExternal: false };
  const files = { "/config/profiles/work.json": JSON.stringify(profile) };
  const cluster = fakeCluster(Response.json({ items: [{ keyBase64: "aw==" }] }), "hang");
  const overrides = { configDirectory: "/config" };
  assert.deepEqual(await offered("get --profile work ", { cluster, files, overrides }), ["k"]);
  assert.deepEqual(cluster.calls.map(({ url }) => url.split("?")[0]), [
    "http://far:2/v1/storage/keys",
  ]);
});

Deno.test("Tab offers the nodes of keva dev from its directory", async () => {
  const node = 'identity = "host1"\naddress = "127.0.0.1"\nkeva_port = 3811\nuser_port = 3801';
  const files = { "other/keva.toml": `[[node]]\n${node}\n` };
  assert.deepEqual(await offered("dev -d other kill ", { files }), ["host1"]);
});

Deno.test("Tab gives up silently if the node does not answer", async () => {
  let isAborted = false;
  const fetch: Context["fetch"] = (_, init) =>
    new Promise(() => init?.signal?.addEventListener("abort", () => isAborted = true));
  assert.deepEqual(await offered("get ", { overrides: { fetch } }), []);
  assert.ok(isAborted);
});
