/** The server of `keva ui` on loopback, in front of nodes that answer as each test says. */

import assert from "node:assert/strict";
import { servePageProxy } from "../../../src/api/mod.ts";
import { Sessions } from "../../../src/api/proxy/sessions.ts";
import { type Connection, latin1Bytes, latin1Text, limits, Secret } from "../../../src/base/mod.ts";
import { createLog, network, realPorts } from "../../../src/server/platform/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { until } from "../../support/wait.ts";

const OK = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nKeva-Revision: 7\r\nSet-Cookie: a=b\r\n\r\nhi";
const BEGUN = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n";
const KEY = "/v1/storage/key/a";

class FakeNode {
  url = "";
  /** Whole requests, in lower case. */
  readonly requests: string[] = [];
  readonly connections = new Set<Connection>();
  /** Null closes the connection, and "" leaves it hanging. */
  answer: (request: string) => string | null = () => OK;

  async listen(stack: DisposableStack): Promise<this> {
    const listener = await network.listen({ host: "127.0.0.1", port: 0 }, (connection) => {
      this.connections.add(connection);
      void this.#serve(connection).catch(() => {}).finally(() => {
        this.connections.delete(connection);
        connection.close();
      });
    });
    this.url = `http://127.0.0.1:${listener.address.port}`;
    stack.defer(() => {
      listener.close();
      this.hangUp();
    });
    return this;
  }

  hangUp(): void {
    for (const connection of this.connections) connection.close();
  }

  async #serve(connection: Connection): Promise<void> {
    const buffer = new Uint8Array(4096);
    for (let text = "";;) {
      const count = await connection.read(buffer);
      if (count === null) return;
      text += latin1Text(buffer, 0, count).toLowerCase();
      const end = text.includes("transfer-encoding: chunked") ? "\r\n0\r\n\r\n" : "\r\n\r\n";
      if (!text.includes(end)) continue;
      this.requests.push(text);
      const answer = this.answer(text);
      if (answer === null) return;
      await connection.write(latin1Bytes(answer));
      text = "";
    }
  }
}

async function setUp(stack: DisposableStack) {
  const [first, second] = [await new FakeNode().listen(stack), await new FakeNode().listen(stack)];
  const client = stack.use(Deno.createHttpClient({}));
  const proxy = await servePageProxy({
    ...realPorts(),
    log: createLog({
      level: "warn",
      format: "text",
      colour: false,
      wallTime: Date.now,
      write: (line) => assert.fail(line),
    }),
    cluster: () =>
      Promise.resolve({
        endpoints: [first.url, second.url],
        fetch: (input, init) => fetch(input, { ...init, client }),
        token: new Secret("lasting"),
      }),
    timeoutMs: 100,
    port: 0,
  });
  stack.defer(() => proxy.close());
  const { origin, hash } = new URL(proxy.newLink());
  const send = (path: string, init: RequestInit = {}) => fetch(origin + path, { ...init, client });
  const redeem = () => send("/ui/session", { method: "POST", body: hash.slice("#code=".length) });
  const { token } = await (await redeem()).json();
  const ask = (path: string, init: RequestInit = {}) =>
    send(path, { ...init, headers: { ...init.headers, authorization: `Bearer ${token}` } });
  return { first, second, proxy, token, send, redeem, ask };
}

function proxyTest(name: string, run: (parts: Awaited<ReturnType<typeof setUp>>) => Promise<void>) {
  // Sockets close a few turns after the test has ended.
  Deno.test(`keva ui: ${name}`, { sanitizeOps: false, sanitizeResources: false }, async () => {
    using stack = new DisposableStack();
    await run(await setUp(stack));
  });
}

proxyTest("the token of the page is replaced by the real one", async ({ first, ask, token }) => {
  const headers = { "if-match": '"3"', cookie: "other=site" };
  const answer = await ask(`${KEY}?timeout=1`, { method: "PUT", body: "value", headers });
  assert.equal(await answer.text(), "hi");
  assert.equal(answer.headers.get("keva-revision"), "7");
  assert.equal(answer.headers.get("set-cookie"), null);
  assert.equal(answer.headers.get("content-security-policy"), "sandbox");
  const [sent = ""] = first.requests;
  for (const part of [`put ${KEY}?timeout=1 `, "bearer lasting", 'if-match: "3"', "\nvalue"]) {
    assert.ok(sent.includes(part), part);
  }
  assert.ok(!sent.includes(token) && !sent.includes("cookie"));
});

proxyTest("strangers get nothing", async ({ first, proxy, token, send, redeem }) => {
  assert.equal((await redeem()).status, 403);
  const wrong = { authorization: "Bearer lasting" };
  for (const init of [{}, { headers: wrong }, { method: "POST", body: "a=b" }]) {
    assert.equal((await send(KEY, init)).status, 401);
  }
  const connection = await network.dial(proxy.address, 10_000);
  const head = `GET ${KEY} HTTP/1.1\r\nHost: other.example\r\nAuthorization: Bearer ${token}`;
  await connection.write(latin1Bytes(`${head}\r\n\r\n`));
  const buffer = new Uint8Array(4096);
  await connection.read(buffer);
  connection.close();
  assert.match(latin1Text(buffer), /^HTTP\/1.1 421 /);
  assert.deepEqual(first.requests, []);
});

for (const [fault, answer] of [["breaks off", null], ["hangs", ""]] as const) {
  proxyTest(`a read moves on from a node that ${fault}`, async ({ first, second, ask }) => {
    first.answer = () => answer;
    assert.equal(await (await ask(KEY)).text(), "hi");
    const asked = first.requests.length;
    assert.equal(await (await ask(KEY)).text(), "hi");
    assert.equal(first.requests.length, asked);
    second.answer = () => null;
    first.answer = () => null;
    assert.equal((await ask(KEY)).status, 503);
  });
}

for (const init of [{ method: "PUT", body: "value" }, { method: "DELETE" }]) {
  proxyTest(`a ${init.method} without an answer is not sent again`, async (parts) => {
    const { first, second, ask } = parts;
    await (await ask(KEY)).text(); // leaves a kept connection
    first.answer = () => null;
    assert.equal((await (await ask(KEY, init)).json()).effect, "unknown");
    assert.deepEqual([first.requests.length, second.requests.length], [2, 0]);
    assert.equal(await (await ask(KEY, init)).text(), "hi");
  });
}

proxyTest("after a 503, the next request goes to another node", async ({ first, ask }) => {
  first.answer = () => "HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n";
  assert.deepEqual([(await ask(KEY)).status, (await ask(KEY)).status], [503, 200]);
});

proxyTest("it does not stay with a node that refuses the token", async ({ first, second, ask }) => {
  first.answer = () => null;
  second.answer = () => "HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n";
  assert.equal((await ask(KEY)).status, 401);
  first.answer = () => OK;
  assert.equal(await (await ask(KEY)).text(), "hi");
});

proxyTest("a stream is passed on at once, and ends with either side", async ({ first, ask }) => {
  first.answer = () => BEGUN;
  const open = async () => {
    const reader = ((await ask(KEY)).body as ReadableStream<Uint8Array>).getReader();
    assert.equal(latin1Text((await reader.read()).value as Uint8Array), "one");
    return reader;
  };
  await (await open()).cancel();
  await until("the node's connection is closed", () => first.connections.size === 0);
  const reader = await open();
  first.hangUp();
  await assert.rejects(reader.read());
});

Deno.test("keva ui: a code expires, and its token does not", async () => {
  const clock = new VirtualClock();
  const sessions = new Sessions({ ...realPorts(), clock });
  const [early, late] = [sessions.newCode(), sessions.newCode()];
  const token = sessions.redeem(early);
  await clock.advance(limits.pageCodeMs + 1);
  assert.equal(sessions.redeem(late), null);
  assert.ok(sessions.accepts(`Bearer ${token}`));
});
