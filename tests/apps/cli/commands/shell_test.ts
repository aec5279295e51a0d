/** keva shell on a simulated terminal, and through a pipe. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { type Context, run } from "../../../../src/apps/cli/mod.ts";
import { splitWords } from "../../../../src/apps/cli/commands/shell/words.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { createTestCluster } from "../../../../src/mod.ts";
import { systemClock } from "../../../../src/server/platform/mod.ts";
import { type Call, done, fakeCluster, withoutMembers } from "../../../client/fake_cluster.ts";
import { keva, world } from "../fake_context.ts";

type Asked = Parameters<Context["readLine"]>[0];

/** Runs a shell with these lines as typed input, followed by Ctrl-D. */
async function typed(
  lines: string[],
  options: { args?: string[]; disk?: MemoryDisk; fetch?: Context["fetch"] } = {},
) {
  const rest = [...lines];
  const asked: Asked[] = [];
  const given = world({ args: ["shell", ...options.args ?? []], stdin: "terminal" });
  const { context } = given;
  const ports = { ...context.ports, ...options.disk && { disk: options.disk } };
  const exit = await run({
    ...context,
    ports,
    fetch: options.fetch ?? context.fetch,
    stateDirectory: options.disk === undefined ? undefined : "/home/me/state/keva",
    readLine: (request) => {
      asked.push({ ...request, history: [...request.history] });
      return Promise.resolve(rest.shift() ?? null);
    },
  });
  return { exit, stdout: given.stdout(), stderr: given.stderr(), asked, left: rest };
}

Deno.test("wordsOf() splits a line like other shells, and refuses incomplete lines", () => {
  const cases: [string, string[] | RegExp][] = [
    ["", []],
    ["  get \t k ", ["get", "k"]],
    [`put k ""`, ["put", "k", ""]],
    [`put 'a b' "c d"e`, ["put", "a b", "c de"]],
    [`put k "say \\"hi\\" \\n"`, ["put", "k", `say "hi" \\n`]],
    [`put k '{"a": "\\"}'`, ["put", "k", `{"a": "\\"}`]],
    [`put k a\\ b \\"`, ["put", "k", "a b", `"`]],
    [`put k "open`, /a " is open/],
    [`put k 'open`, /a ' is open/],
    [`get $'two words' a$'\\tb' $'\\xff' '$'x`, ["get", "two words", "a\tb", `$'\\xff'`, "$x"]],
    [`get $'it\\'s' "$'a'"`, ["get", "it's", "$'a'"]],
    [`get $'open\\'`, /a \$' is open/],
    [`get $'\\q'`, /is written as/],
    [`put k \\`, /ends with a backslash/],
  ];
  for (const [line, expected] of cases) {
    const words = splitWords(line);
    if (words.ok) assert.deepEqual(words.value, expected, line);
    else assert.match(words.error, expected as RegExp, line);
  }
});

Deno.test("the shell runs commands until exit or Ctrl-D, even if some fail", async () => {
  const cluster = await createTestCluster(1);
  try {
    const fetch: Context["fetch"] = (input, init) => cluster.node("n1").fetch(input, init);
    const lines = [
      `put greeting "hello there"`,
      "get greeting --json",
      "get missing",
      "",
      `put "open`,
      "serve",
      "init --help",
      "--version",
      "nonsense",
      "exit",
      "get greeting",
    ];
    const { exit, stdout, stderr, left } = await typed(lines, { fetch });
    assert.deepEqual([exit, left], [0, ["get greeting"]]);
    assert.match(stdout, /^stored at revision \d+\n\{"key":"Z3JlZXRpbmc=","value":"aGVsbG8/);
    assert.match(stderr, /the key missing does not exist\n/);
    assert.match(stderr, /keva: a " is open at the end of the line\n/);
    assert.match(stderr, /keva: the shell cannot run "keva serve"\n/);
    assert.match(stderr, /keva: the shell cannot run "keva init"\n/);
    assert.match(stderr, /keva: a line must begin with a command\n/);
    assert.match(stderr, /unknown command 'nonsense'/);
  } finally {
    await cluster.close();
  }
});

Deno.test("the shell passes its options for the connection to all commands", async () => {
  const { fetch, calls } = withoutMembers(
    fakeCluster(done({ revision: 1 }), done({ revision: 2 })),
  );
  const args = ["--endpoints", "http://far:1", "--token", "keva_secret"];
  await typed(["delete a", "delete b --endpoints http://near:2"], { args, fetch });
  const about = ({ url, headers }: Call) => [new URL(url).host, headers.get("authorization")];
  assert.deepEqual(calls.map(about), [
    ["far:1", "Bearer keva_secret"],
    ["near:2", "Bearer keva_secret"],
  ]);
});

Deno.test("the shell stores its history without lines that may contain a value or a token", async () => {
  const disk = new MemoryDisk(systemClock());
  const answers = Array.from({ length: 5 }, () => new Response(null, { status: 204 }));
  const { fetch } = withoutMembers(fakeCluster(...answers));
  const lines = ["get a", "put k secret-value", "get b --token keva_secret", "get c", "get c"];
  const first = await typed(lines, { disk, fetch: (input, init) => fetch(input, init) });
  assert.deepEqual(first.asked.at(-1)?.history, ["get c", lines[2], lines[1], "get a"]);
  const path = "/home/me/state/keva/history";
  assert.equal(new TextDecoder().decode(disk.read(path, 999)), "get a\nget c\n");
  assert.equal(disk.permissions(path).mode, 0o600);
  const second = await typed([], { disk });
  assert.deepEqual(second.asked[0]?.history, ["get c", "get a"]);
});

Deno.test("the shell completes commands and their options", async () => {
  const { asked } = await typed([]);
  const complete = (asked[0] as Asked).complete;
  assert.deepEqual(complete("sta", []), ["status"]);
  assert.deepEqual(complete("s", []), ["status"], "what does not run here is not offered");
  assert.ok(complete("", []).includes("exit"));
  assert.deepEqual(complete("--cons", ["get"]), ["--consistency"]);
  assert.deepEqual(complete("cr", ["token"]), ["create"]);
  assert.deepEqual(complete("--", []), []);
});

Deno.test("commands from a pipe run until the first failure", async () => {
  const cluster = withoutMembers(
    fakeCluster(
      done({ revision: 1 }),
      new Response(null, { status: 204 }),
    ),
  );
  const stdin = utf8(`# as a script\nkeva put k v\n\nget k\nput never begun\n`);
  const { exit, stdout, stderr } = await keva(["shell"], { cluster, stdin });
  assert.deepEqual([exit, stdout], [1, "stored at revision 1\n"]);
  assert.equal(stderr, "keva: the key k does not exist\nkeva: line 4 failed\n");
  const lacking = await keva(["shell"], { stdin: utf8("put k\nthis is no value\n") });
  assert.equal(lacking.exit, 2);
  const wrong = await keva(["shell"], { stdin: utf8("dev\n") });
  assert.deepEqual(
    [wrong.exit, wrong.stderr],
    [2, 'keva: line 1: the shell cannot run "keva dev"\n'],
  );
});
