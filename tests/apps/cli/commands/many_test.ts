/** list, get --prefix, delete --prefix and txn with prepared responses. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { run } from "../../../../src/apps/cli/mod.ts";
import { done, fakeCluster, problem, type Step } from "../../../client/fake_cluster.ts";
import { world, type WorldOptions } from "../fake_context.ts";

async function against(
  steps: readonly Step[],
  args: string[],
  options: Omit<WorldOptions, "args" | "cluster"> = {},
) {
  const cluster = fakeCluster(...steps);
  const given = world({ ...options, args, cluster });
  const exit = await run(given.context);
  const calls = cluster.calls.map(({ method, url, body }) => {
    const target = url.replace(/^http:\/\/localhost:380|[?&]timeout=.*$/g, "");
    return `${method} ${target} ${new TextDecoder().decode(body ?? undefined)}`.trim();
  });
  return { exit, stdout: given.stdout(), stderr: given.stderr(), calls };
}

function page(items: readonly Record<string, unknown>[], next64?: string): Response {
  const about = { revision: 3, contentType: "t", bytes: 1 };
  const all = items.map((item) => ({ ...item, ...about }));
  return Response.json({ revision: 9, consistency: "linearizable", items: all, next64 });
}

const TOO_MANY = () => problem(409, { code: "stepFailed", effect: "none", detail: "then[0]" });

Deno.test("list prints a line for each key, with control characters escaped", async () => {
  const { exit, stdout, calls } = await against(
    [page([{ key: "a" }, { keyBase64: "Gw==" }])],
    ["list", "--limit", "5", "--reverse", "--start", "a", "--end", "c"],
  );
  assert.deepEqual([exit, stdout], [0, "a\n$'\\x1b'\n"]);
  assert.deepEqual(calls, [
    "GET /v1/storage/keys?start64=YQ&end64=Yw&reverse=true&limit=5",
  ]);
});

Deno.test("list --values --json prints keys and values in base64", async () => {
  const { stdout } = await against(
    [page([{ key: "a", value: "x" }])],
    ["list", "a", "--values", "--json"],
  );
  assert.deepEqual(JSON.parse(stdout), {
    key: "YQ==",
    revision: 3,
    contentType: "t",
    bytes: 1,
    value: "eA==",
    keyText: "a",
    valueText: "x",
  });
});

Deno.test("get --prefix prints all items under the prefix", async () => {
  const { stdout, calls } = await against(
    [page([{ key: "a/1", value: "x" }, { key: "a/2", value: "y z" }])],
    ["get", "--prefix", "a/"],
  );
  assert.equal(stdout, "a/1 x\na/2 y z\n");
  assert.deepEqual(calls, ["GET /v1/storage/keys?prefix64=YS8&values=true&limit=1000"]);
});

Deno.test("delete --prefix removes all items in one transaction, or in several if there are too many", async () => {
  const once = await against(
    [done({ revision: 3, branch: "then", results: [{ deleted: 2 }] })],
    ["delete", "--prefix", "a/"],
  );
  assert.deepEqual([once.exit, once.stdout], [0, "deleted 2 items\n"]);
  assert.deepEqual(once.calls, [
    'POST /v1/storage/txn {"checks":[],"then":[{"op":"delete-range","prefixBase64":"YS8="}],"else":[]}',
  ]);
  // The keys have the maximum length, so the end of a part cannot be made by adding a byte to a
  // key.
  const keys = Array.from({ length: 4_001 }, (_, i) => ({ key: `a/${i}`.padEnd(4096, "-") }));
  const parts = await against(
    [
      TOO_MANY(),
      page(keys),
      done({ revision: 4, branch: "then", results: [{ deleted: 4_000 }] }),
      page(keys.slice(-1)),
      done({ revision: 5, branch: "then", results: [{ deleted: 1 }] }),
    ],
    ["delete", "--prefix", "a/", "--json"],
  );
  assert.equal(parts.stdout, '{"deleted":4001}\n');
  const end = utf8(keys.at(-1)?.key ?? "").toBase64();
  assert.ok(parts.calls[2]?.includes(`"prefixBase64":"YS8=","endBase64":"${end}"`));
  assert.ok(parts.calls[4]?.includes(`"prefixBase64":"YS8="}`));
});

Deno.test("delete --prefix that fails reports how many items were removed", async () => {
  const { exit, stderr } = await against(
    [
      TOO_MANY(),
      page(Array.from({ length: 4_001 }, (_, i) => ({ key: `${i}` }))),
      done({ revision: 4, branch: "then", results: [{ deleted: 4_000 }] }),
      problem(403, { code: "forbidden", effect: "none", detail: "No." }),
    ],
    ["delete", "--raw-prefix", "a"],
  );
  assert.equal(exit, 1);
  assert.match(stderr, /No\..*\nkeva: deleted 4000 items before that; run it again\n$/);
});

Deno.test("delete removes all items only with --all", async () => {
  for (
    const args of [
      ["--prefix", ""],
      ["--prefix", "", "--key-hex"],
      ["--prefix", "$''"],
      ["a", "--all"],
    ]
  ) {
    const { exit, calls } = await against([], ["delete", ...args]);
    assert.deepEqual([exit, calls], [2, []], args.join(" "));
  }
  const all = await against(
    [done({ revision: 3, branch: "then", results: [{ deleted: 2 }] })],
    ["delete", "--prefix", "", "--all"],
  );
  assert.equal(all.stdout, "deleted 2 items\n");
});

Deno.test("delete --prefix refuses the conditions for a single key", async () => {
  const { exit, calls } = await against([], ["delete", "--prefix", "a", "--if-revision", "3"]);
  assert.deepEqual([exit, calls], [2, []]);
});

Deno.test("txn sends a transaction from a file or a pipe, and prints the results", async () => {
  const text = '{"then":[{"op":"get","key":"a"},{"op":"sum","key":"n","value":"5"}]}';
  const results = [
    { found: true, revision: 1, contentType: "", valueBase64: "/w==" },
    { value: "9223372036854775807" },
  ];
  const answer = () => done({ revision: 8, branch: "then", results });
  const fromPipe = await against([answer()], ["txn"], { stdin: utf8(text) });
  const fromFile = await against([answer()], ["txn", "f"], { files: { f: utf8(text) } });
  for (const { exit, stdout, calls } of [fromPipe, fromFile]) {
    assert.equal(exit, 0);
    assert.equal(
      stdout,
      '{"revision":8,"branch":"then","results":[{"found":true,"contentType":"","revision":1,' +
        '"valueBase64":"/w=="},{"value":"9223372036854775807"}]}\n',
    );
    assert.deepEqual(calls, [`POST /v1/storage/txn {"checks":[],${text.slice(1, -1)},"else":[]}`]);
  }
});

Deno.test("txn prints the failed check, and sends unknown fields to the node", async () => {
  const other = await against(
    [done({ revision: 8, branch: "else", failedCheck: 0, results: [] })],
    ["txn"],
    { stdin: utf8("{}") },
  );
  assert.equal(other.stdout, '{"revision":8,"branch":"else","failedCheck":0,"results":[]}\n');
  const { calls } = await against(
    [problem(400, { code: "bodyInvalid", effect: "none", detail: "The whole: no." })],
    ["txn"],
    { stdin: utf8('{"unless":[]}') },
  );
  assert.deepEqual(calls, [
    'POST /v1/storage/txn {"unless":[],"checks":[],"then":[],"else":[]}',
  ]);
  const wrong: [string, RegExp][] = [
    ["{", /^keva: line 1: .* it is incomplete\n/],
    ["[]", /a list of steps must be in "then"; /],
    ['{"then":{}}', /"then" must be a list; /],
    ['{"then":[1]}', /number 1 in "then" is not an object; /],
    ["", /the input is empty; /],
    ['{}\n\n{"then":[]}', /^keva: line 3: a second transaction/],
    [
      '{"then": [\n  {"op": "get", "key": "a"},\n  {"op": "get", "key": "b"},\n]}',
      /^keva: line 4: /,
    ],
  ];
  for (const [text, message] of wrong) {
    const { exit, stderr } = await against([], ["txn"], { stdin: utf8(text) });
    assert.equal(exit, 2, text);
    assert.match(stderr, message);
    assert.doesNotMatch(stderr, /not JSON/);
  }
});

Deno.test("txn accepts the encodings of editors and PowerShell", async () => {
  const text = '{\r\n  "then": [\r\n    {"op": "get", "key": "ü"}\r\n  ]\r\n}\r\n';
  const utf16 = new Uint8Array(
    Uint16Array.from(`\ufeff${text}`, (char) => char.charCodeAt(0)).buffer,
  );
  for (const stdin of [utf8(text), utf8(`\ufeff${text}`), utf16]) {
    const answer = done({ revision: 8, branch: "then", results: [{ found: false }] });
    const { exit, calls } = await against([answer], ["txn", "-"], { stdin });
    assert.equal(exit, 0);
    assert.match(calls[0] ?? "", /"key":"ü"/);
  }
});
