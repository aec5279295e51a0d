/** Names of commands, their aliases, and the names that other stores use for them. */

import assert from "node:assert/strict";
import { done, fakeCluster } from "../../client/fake_cluster.ts";
import { keva } from "./fake_context.ts";

Deno.test("run() accepts set, ls, rm and del for put, list and delete", async () => {
  const requests = [["set", "k", "v"], ["rm", "k"], ["del", "k"], ["ls"]];
  const cluster = fakeCluster(
    done({ revision: 1 }),
    done({ revision: 2, existed: true }),
    done({ revision: 3, existed: true }),
    Response.json({ items: [], revision: 3 }),
  );
  const methods: string[] = [];
  for (const args of requests) {
    const { exit, stderr } = await keva(args, { cluster });
    assert.equal(exit, 0, stderr);
    methods.push(cluster.calls.at(-1)?.method ?? "");
  }
  assert.deepEqual(methods, ["PUT", "DELETE", "DELETE", "GET"]);
});

Deno.test("run() escapes control characters in unknown commands and options", async () => {
  for (const args of [["\x1b[2Jget"], ["get", "--\x1b[2J"], ["member\r\n", "list"]]) {
    const { exit, stderr } = await keva(args, {});
    assert.equal(exit, 2);
    // deno-lint-ignore no-control-regex
    assert.doesNotMatch(stderr, /[\x00-\x09\x0b-\x1f\x7f]/, JSON.stringify(stderr));
  }
});

Deno.test("run() suggests the right command for a wrong one", async () => {
  const suggestions = {
    "gte x": "get",
    "Get x": "get",
    "delte x": "delete",
    "versoin": "version",
    "members": "member list",
    "endpoint health": "status",
    "snapshot save backup.db": "backup",
    "snapshot restore backup.db": "restore",
    "kv put a b": "put",
    "SUBSCRIBE a": "watch",
  };
  for (const [line, command] of Object.entries(suggestions)) {
    const { exit, stderr } = await keva(line.split(" "), {});
    assert.equal(exit, 2);
    assert.match(stderr, new RegExp(`unknown command .*; did you mean "keva ${command}"\\?`));
  }
  for (const word of ["keyspace", "constructor", "xx", "x".repeat(100_000)]) {
    const { exit, stderr } = await keva([word], {});
    assert.equal(exit, 2);
    assert.match(stderr, /^keva: unknown command '\w+'\n/);
    assert.ok(stderr.length < 200);
  }
});

Deno.test("run() prints the version for version, --version and -V", async () => {
  for (const word of ["version", "--version", "-V", "-v"]) {
    const { exit, stdout } = await keva([word], {});
    assert.deepEqual([exit, stdout], [0, "1.2.3\n"]);
  }
});

Deno.test("run() prints the help of the command for an alias", async () => {
  for (const args of [["help", "ls"], ["ls", "--help"]]) {
    const { exit, stdout } = await keva(args, {});
    assert.equal(exit, 0);
    assert.match(stdout, /^Usage: keva list /);
  }
});
