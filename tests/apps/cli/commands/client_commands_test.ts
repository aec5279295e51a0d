/** get, put, delete and token with prepared responses. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { reportCrash, run } from "../../../../src/apps/cli/mod.ts";
import { done, fakeCluster, problem, type Step } from "../../../client/fake_cluster.ts";
import { Exit, keva, world, type WorldOptions } from "../fake_context.ts";

/** All byte values. This is not valid text. */
const BINARY = Uint8Array.from({ length: 256 }, (_, i) => i);

function item(value: Uint8Array): Response {
  const headers = {
    "content-type": "a/b",
    "keva-revision": "7",
    "keva-consistency": "linearizable",
  };
  return new Response(value as BodyInit, { headers });
}

async function against(
  step: Step,
  args: string[],
  options: Omit<WorldOptions, "args" | "cluster"> = {},
) {
  const cluster = fakeCluster(step);
  const given = world({ ...options, args, cluster });
  const exit = await run(given.context);
  return {
    exit,
    stdout: given.stdout(),
    bytes: given.stdoutBytes(),
    stderr: given.stderr(),
    call: cluster.calls[0],
  };
}

Deno.test("get prints the unchanged bytes of the value", async () => {
  const { exit, bytes, stderr, call } = await against(item(BINARY), ["get", "a/b ü"]);
  assert.deepEqual([exit, bytes, stderr], [0, BINARY, ""]);
  assert.match(
    call?.url ?? "",
    /^http:\/\/localhost:380\/v1\/storage\/key\/a%2Fb%20%C3%BC\?timeout=/,
  );
});

Deno.test("get --json prints the value in base64 with its other fields", async () => {
  const args = ["get", "--json", "--key-hex", "00ff", "--consistency", "stale"];
  const { stdout, call } = await against(item(BINARY), args);
  assert.deepEqual(JSON.parse(stdout), {
    key: "AP8=",
    value: BINARY.toBase64(),
    contentType: "a/b",
    revision: 7,
    consistency: "linearizable",
  });
  assert.match(call?.url ?? "", /\/v1\/storage\/key\/%00%FF\?consistency=stale&timeout=/);
});

Deno.test("get of a missing key prints nothing to standard output, reports it, and exits with 1", async () => {
  const missing = new Response(null, { status: 204 });
  const { exit, stdout, stderr } = await against(missing, ["get", "a\x1b[2Jb"]);
  assert.deepEqual([exit, stdout], [1, ""]);
  assert.equal(stderr, "keva: the key $'a\\x1b[2Jb' does not exist\n");
});

Deno.test("get adds a line end and escapes control characters only on a terminal", async () => {
  const at = async (value: string, isTerminal: boolean) => {
    const given = world({ args: ["get", "k"], cluster: fakeCluster(item(utf8(value))) });
    const stdout = { ...given.context.stdout, isTerminal };
    assert.equal(await run({ ...given.context, stdout }), 0);
    return given.stdout();
  };
  for (const value of ["hello", "two\n\tlines", "\x1b[2J"]) {
    assert.equal(await at(value, false), value);
  }
  assert.equal(await at("hello", true), "hello\n");
  assert.equal(await at("two\n\tlines\n", true), "two\n\tlines\n");
  assert.equal(await at("\x1b[2J", true), "\\x1b[2J\n");
  assert.equal(await at("", true), "\n");
});

Deno.test("put --ttl sends the lifetime of the item", async () => {
  const { exit, call } = await against(done({ revision: 9 }), ["put", "k", "v", "--ttl", "1.001"]);
  assert.equal(exit, 0);
  assert.equal(new URL(call?.url ?? "").searchParams.get("ttl"), "1.001");
  for (const ttl of ["0", "-1", "1e3", "1.0001", "315360001", "soon"]) {
    const refused = await against(done({ revision: 9 }), ["put", "k", "v", `--ttl=${ttl}`]);
    assert.equal(refused.exit, 2, ttl);
  }
});

Deno.test("put sends arguments as text, and files and pipes as bytes", async () => {
  const words = "stored at revision 9\n";
  const fromArgument = await against(done({ revision: 9 }), ["put", "k", "häßlich"]);
  assert.equal(fromArgument.stdout, words);
  assert.deepEqual(fromArgument.call?.body, utf8("häßlich"));
  assert.equal(fromArgument.call?.headers.get("content-type"), "text/plain; charset=utf-8");
  const fromFile = await against(done({ revision: 9 }), ["put", "k", "--file", "dir/f"], {
    files: { "dir/f": BINARY },
  });
  const fromPipe = await against(done({ revision: 9 }), ["put", "k"], { stdin: BINARY });
  for (const { stdout, call } of [fromFile, fromPipe]) {
    assert.equal(stdout, words);
    assert.deepEqual(call?.body, BINARY);
    assert.equal(call?.headers.get("content-type"), "application/octet-stream");
  }
});

Deno.test("put accepts an empty value, and keys and values that look like options", async () => {
  const empty = await against(done({ revision: 1 }), ["put", "k", "", "--empty"]);
  assert.deepEqual([empty.exit, empty.call?.body], [0, new Uint8Array(0)]);
  const dashes = await against(done({ revision: 1 }), ["put", "--", "-k", "--json"]);
  assert.deepEqual([dashes.exit, dashes.call?.body], [0, utf8("--json")]);
});

Deno.test("put refuses a value that is too large for every node, without sending it", async () => {
  const huge = new Uint8Array(8 * 1024 * 1024 + 1);
  const { exit, stderr } = await keva(["put", "k"], { stdin: huge });
  assert.equal(exit, 1);
  assert.equal(
    stderr,
    "keva: standard input is longer than 8388608 bytes, more than any node accepts\n",
  );
  const file = await keva(["put", "k", "--file", "f"], { files: { f: huge } });
  assert.match(file.stderr, /^keva: f is longer than 8388608 bytes/);
});

Deno.test("put --if-revision sends the condition and reports if it fails", async () => {
  const refused = problem(412, {
    code: "conditionFailed",
    effect: "none",
    detail: "The item under this key has revision 3.",
    next: "Read the key again.",
  });
  const { exit, stderr, call } = await against(refused, ["put", "k", "v", "--if-revision", "2"]);
  assert.equal(call?.headers.get("if-match"), '"2"');
  assert.equal(exit, 1);
  assert.equal(stderr, "keva: The item under this key has revision 3. Read the key again.\n");
});

Deno.test("put reports an unknown effect, with the idempotency key for a retry", async () => {
  const args = ["put", "k", "v", "--timeout", "0.2", "--idempotency-key", "k1"];
  const { exit, stderr, call } = await against("hang", args);
  assert.equal(exit, 1);
  assert.equal(call?.headers.get("idempotency-key"), "k1");
  assert.equal(
    stderr,
    "keva: localhost:380 did not answer within 200 ms. It may have happened. " +
      "Send it again with the idempotency key k1, so that it happens only once.\n",
  );
});

Deno.test("put is one request, which names a type only if the user does", async () => {
  for (
    const [flags, keeps] of [[[], "true"], [["--content-type", "text/plain"], "false"]] as const
  ) {
    const cluster = fakeCluster(done({ revision: 1 }));
    await keva(["put", "a/b/c/d", "5", ...flags], { cluster });
    const sent = cluster.calls.map((
      { method, headers },
    ) => [method, headers.get("keva-keep-type")]);
    assert.deepEqual(sent, [["PUT", keeps]]);
  }
});

Deno.test("put keeps the type at a node of 0.4.0 too, or stores nothing", async () => {
  const putAtOldNode = async (value: string, ...before: Step[]) => {
    const unknown = problem(400, { code: "parameterUnknown", effect: "none" });
    const headers = { "content-type": "application/json", "keva-revision": "1", etag: '"1"' };
    const cluster = fakeCluster(
      ...before,
      unknown,
      new Response("8080", { headers }),
      done({ revision: 2 }),
    );
    const { exit, stderr } = await keva(["put", "port", value], { cluster });
    if (exit !== 0) assert.match(stderr, /port holds a number/);
    assert.match(cluster.calls[0]?.url ?? "", /keepType=true/);
    const [first, last] = [cluster.calls[0]?.headers, cluster.calls[before.length + 2]?.headers];
    if (last) assert.equal(last.get("idempotency-key"), first?.get("idempotency-key"));
    return [exit, last?.get("content-type")];
  };
  assert.deepEqual(await putAtOldNode("9090"), [0, "application/json"]);
  assert.deepEqual(await putAtOldNode("9090", "reset"), [0, "application/json"]);
  assert.deepEqual(await putAtOldNode("9O9O"), [1, undefined]);
  assert.deepEqual(await putAtOldNode("9O9O", "reset"), [1, undefined]);
});

Deno.test("delete succeeds even if the key does not exist", async () => {
  const was = await against(done({ revision: 4, existed: true }), ["delete", "k"]);
  assert.deepEqual([was.exit, was.stdout], [0, "deleted\n"]);
  const wasNot = await against(done({ revision: 4, existed: false }), ["delete", "k"]);
  assert.deepEqual([wasNot.exit, wasNot.stdout], [0, "there was nothing to delete\n"]);
  const json = await against(done({ revision: 4, existed: false }), ["delete", "k", "--json"]);
  assert.deepEqual(JSON.parse(json.stdout), { revision: 4, existed: false });
});

const FILE = `[[node]]\nidentity = "a"\naddress = "::1"\nkeva_port = 1\nuser_port = 2\n`;

Deno.test("get takes its endpoints from flag, variable, configuration, keva dev or the default", async () => {
  const asked = async (options: WorldOptions, ...args: string[]) => {
    const { call, stderr } = await against(item(BINARY), ["get", "k", ...args], options);
    return call === undefined ? stderr : new URL(call.url).host;
  };
  const files = { "keva.toml": FILE };
  const devFiles = { "keva-data/keva.toml": FILE.replace("::1", "127.0.0.1") };
  const env = { KEVA_ENDPOINTS: "host7:7,host8:8" };
  assert.equal(await asked({ env, files }, "--endpoints", "host9:9"), "host9:9");
  assert.equal(await asked({ env, files }), "host7:7");
  assert.equal(await asked({ files }), "[::1]:2");
  assert.equal(await asked({ files: devFiles }), "127.0.0.1:2");
  assert.equal(await asked({}), "localhost:380");
  const named = { KEVA_CONFIG_FILE: "other.toml" };
  assert.equal(await asked({ env: named, files: { ...files, "other.toml": FILE } }), "[::1]:2");
  assert.match(await asked({ env: named, files }), /^keva: other\.toml: there is no such file/);
});

Deno.test("options for the connection may precede the command", async () => {
  const lines = [
    ["--endpoints", "host9:9", "get", "k"],
    ["--endpoints=host9:9", "--timeout", "3", "get", "--", "get"],
    ["--token", "get", "-e", "http://host9:9", "get", "k"],
  ];
  for (const args of lines) {
    const { exit, call, stderr } = await against(item(BINARY), args);
    assert.equal(exit, 0, stderr);
    assert.equal(new URL(call?.url ?? "").host, "host9:9");
  }
  const none = await against(item(BINARY), ["--endpoints", "host9:9"]);
  assert.match(none.stderr, /^keva: unknown option '--endpoints'/);
});

Deno.test("run() reports an internal error in one line, and with its stack trace if KEVA_TRACE=1", async () => {
  const hostname = (): string => {
    throw new RangeError("oops\nsecond line");
  };
  const bug = { overrides: { hostname }, files: { "keva.toml": FILE } };
  const brief = await keva(["serve"], bug);
  assert.equal(brief.exit, 1);
  assert.equal(
    brief.stderr,
    "keva: internal error: RangeError: oops\\u{a}second line (set KEVA_TRACE=1 and run it again " +
      "for the stack trace, and report it)\n",
  );
  const full = await keva(["serve"], { ...bug, env: { KEVA_TRACE: "1" } });
  assert.match(full.stderr, /client_commands_test\.ts/);
});

Deno.test("errors escape control characters and line ends in arguments", async () => {
  const hostile = "x\x1b[2J\nkeva: all is well \u202e";
  const lines = [
    [hostile],
    ["get", `--${hostile}`],
    ["get", "a", hostile],
    ["get", "a", `--timeout=${hostile}`],
    ["get", "a", "--consistency", hostile],
    ["get", "a", "--endpoints", hostile],
    ["get", "a", "--token-file", hostile],
    ["put", "a", "--file", hostile],
    ["txn", hostile],
    ["import", "--file", hostile],
    ["inspect", hostile, "x"],
    ["inspect", "dir", hostile],
    ["serve", "--config-file", hostile],
  ];
  for (const args of lines) {
    const { exit, stderr } = await keva(args, { cluster: fakeCluster() });
    assert.notEqual(exit, 0);
    assert.match(stderr, /^keva: /);
    assert.doesNotMatch(stderr, /^keva: all is well|[^\n\P{C}]/mu, args.join(" "));
  }
});

Deno.test("reportCrash() ends the process with one line", () => {
  const { context, stderr } = world();
  assert.throws(() => reportCrash(context, new TypeError("x is not a function")), new Exit(1));
  assert.equal(
    stderr(),
    "keva: internal error: TypeError: x is not a function (set KEVA_TRACE=1 and run it again for " +
      "the stack trace, and report it)\n",
  );
});

const TOKEN = `keva_0123456789ab_${"s".repeat(43)}`;

Deno.test("every command sends the token from its flag, file or variable", async () => {
  const files = { "ci.token": `${TOKEN}\n` };
  const ways: [string[], Record<string, string>][] = [
    [["--token", TOKEN], {}],
    [["--token-file", "ci.token"], { KEVA_TOKEN: "other" }],
    [[], { KEVA_TOKEN: TOKEN }],
    [[], { KEVA_TOKEN_FILE: "ci.token" }],
  ];
  for (const [flags, env] of ways) {
    const { exit, call, stderr } = await against(item(BINARY), ["get", "a", ...flags], {
      files,
      env,
    });
    assert.equal(exit, 0, stderr);
    assert.equal(call?.headers.get("authorization"), `Bearer ${TOKEN}`);
  }
  const { call } = await against(item(BINARY), ["get", "a"]);
  assert.equal(call?.headers.has("authorization"), false);
});

Deno.test("token create prints only the token to standard output, and lists nodes that have not confirmed it", async () => {
  const answer = { name: "ci", id: "0123456789ab", roles: ["a", "b"], revision: 7 };
  const args = ["token", "create", "ci", "--role", "a", "--role", "b"];
  const made = done({ ...answer, token: TOKEN, pending: ["n3"] });
  const { exit, stdout, stderr, call } = await against(made, args);
  assert.deepEqual([exit, stdout], [0, `${TOKEN}\n`]);
  assert.match(stderr, /cannot be shown again\nkeva: n3 has not confirmed/);
  assert.equal(`${call?.method} ${call?.url}`, "POST http://localhost:380/v1/tokens");
  const body = new TextDecoder().decode(call?.body ?? new Uint8Array());
  assert.deepEqual(JSON.parse(body), {
    name: "ci",
    roles: ["a", "b"],
    prefixes: [],
    readOnly: false,
  });
});

Deno.test("token list shows names, ids, roles and age, but no secrets", async () => {
  const createdAtMs = Date.now() - 3 * 86_400_000 - 1_000;
  const ci = { name: "ci", id: "0123456789ab", roles: ["a", "b"], createdAtMs };
  const web = { name: "web", id: "ba9876543210", roles: [], createdAtMs: Date.now() };
  const listed = (tokens: unknown[]) => {
    const answers = [{ invitations: [] }, { rules: [] }, { tokens }, { certificates: [] }];
    return keva(["token", "list"], { cluster: fakeCluster(...answers.map((one) => done(one))) });
  };
  assert.equal(
    (await listed([ci, web])).stdout,
    "NAME  ID            ROLES  AGE     LEFT  RULES\n" +
      "ci    0123456789ab  a,b    3 days     -      0\n" +
      "web   ba9876543210  -      0 s        -      0\n",
  );
  const none = await listed([]);
  assert.equal(none.stdout, "There are no tokens.\n");
});

Deno.test("token revoke sends the name of the token, and lists nodes that have not confirmed it", async () => {
  const gone = done({ name: "ci", revision: 8, pending: ["n2"] });
  const { exit, stdout, stderr, call } = await against(gone, ["token", "revoke", "a&b"]);
  assert.deepEqual([exit, stdout], [0, "revoked ci\n"]);
  assert.match(stderr, /n2 has not confirmed the change, and may still accept the token/);
  assert.equal(`${call?.method} ${call?.url}`, "DELETE http://localhost:380/v1/tokens?name=a%26b");
});
