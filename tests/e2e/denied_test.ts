/** A client that may watch an item, but not read it, cannot get its value by any operation. */

import assert from "node:assert/strict";
import { clusterTest, type Node } from "./support/cluster.ts";
import { bytesOf, textOf } from "./support/kv.ts";
import { until } from "../support/wait.ts";

const POLICY = `p, ci, app/, write
p, role:readers, *, consume
p, role:readers, app/secret/, read, deny
g, ann, role:readers
p, bot, *, watch
p, bot, *, write
`;
/** Also in base64, because some responses use it. */
const SECRETS = ["hunter2", btoa("hunter2")];
const ITEMS = { "app/a": "public-a", "app/secret/pin": "hunter2", "app/z": "public-z" };

clusterTest("denied: no response contains values that the client may not read", {
  nodes: 1,
  settings: '[access]\nclients = "authenticated"\npolicy = "policy.csv"\n',
}, async ({ cluster }) => {
  Deno.writeTextFileSync(`${cluster.directory}/policy.csv`, POLICY);
  await cluster.start();
  const [node] = cluster.nodes as [Node];
  node.client.token = Deno.readTextFileSync(`${node.data}/operator.token`).trim();
  const store = async (key: string, value: string) => {
    const put = { body: bytesOf(value) };
    const answer = await node.client.request("PUT", `/v1/storage/key/${key}`, put);
    assert.equal(answer.status, 200);
  };
  for (const [key, value] of Object.entries(ITEMS)) await store(key, value);
  const tokenOf = async (name: string): Promise<string> => {
    const body = bytesOf(JSON.stringify({ name, roles: [] }));
    const headers = { "content-type": "application/json" };
    const made = await node.client.request("POST", "/v1/tokens", { headers, body });
    return JSON.parse(textOf(made.body)).token;
  };
  const ann = await tokenOf("ann");
  const ask = async (token: string, method: string, target: string, body?: unknown) => {
    const headers = { authorization: `Bearer ${token}` };
    const sent = body === undefined ? {} : { body: bytesOf(JSON.stringify(body)) };
    const answer = await node.client.request(method, target, { headers, ...sent });
    return `${answer.status} ${textOf(answer.body)}`;
  };
  const assertNoValue = (text: string, what: string) => {
    for (const secret of SECRETS) assert.ok(!text.includes(secret), `${what} has a value: ${text}`);
  };

  // Operations on one item are refused.
  const pin = btoa("app/secret/pin");
  const get = { then: [{ op: "get", key: "app/secret/pin" }] };
  const check = { checks: [{ check: "value", key: "app/secret/pin", value: "hunter2" }], then: [] };
  for (
    const [method, target, body] of [
      ["GET", "/v1/storage/key/app/secret/pin"],
      ["GET", "/v1/storage/key/app/secret/pin?consistency=stale"],
      ["GET", `/v0/kv/key/${pin}`],
      ["GET", "/key/app/secret/pin"],
      ["POST", "/v1/storage/txn", get],
      ["POST", "/v1/storage/txn", { checks: check.checks }],
      ["POST", "/v1/storage/txn", { else: get.then }],
    ] as const
  ) {
    const answer = await ask(ann, method, target, body);
    assert.match(answer, /^403 /, `${method} ${target}`);
    assertNoValue(answer, target);
  }

  // Operations on many items leave it out.
  const anns = ["--token", ann, "--endpoints", cluster.endpoints];
  const exported = await cluster.keva(["export", "--partial", ...anns]);
  const all = {
    list: await ask(ann, "GET", "/v1/storage/keys?values=true"),
    export: textOf(exported.stdout) + exported.stderr,
  };
  for (const [what, text] of Object.entries(all)) {
    assertNoValue(text, what);
    assert.ok(text.includes("public-a") && text.includes("public-z"), `${what}: ${text}`);
  }

  // Watches with initial items, with new changes, and with missed changes.
  const bot = await tokenOf("bot");
  const watches = [
    new Watching(node, ann, "initial=true"),
    new Watching(node, ann, "prefix=app/secret/&initial=true"),
    new Watching(node, ann, "from=1"),
    new Watching(node, ann, "", "1"),
    new Watching(node, bot, "initial=true"), // May watch everything, but read nothing.
  ];
  try {
    await until("all are answered", () => watches.every(({ status }) => status > 0));
    assert.deepEqual(watches.map(({ status }) => status), [200, 403, 200, 200, 403]);
    await store("app/secret/pin", "hunter2 again");
    await store("app/end", "the end");
    const [everything, , fromFirst, resumed] = watches as [Watching, Watching, Watching, Watching];
    await until(
      "the last change",
      () => [everything, fromFirst, resumed].every(({ text }) => text.includes("the end")),
    );
    for (const { text, parameters } of watches) assertNoValue(text, `watch?${parameters}`);
    for (const { text } of [everything, fromFirst, resumed]) assert.ok(text.includes("public-a"));
  } finally {
    for (const watch of watches) watch.end();
  }
});

/** The raw text of a watch. */
class Watching {
  text = "";
  status = 0;
  readonly parameters: string;
  readonly #ending = new AbortController();

  constructor({ address, userPort }: Node, token: string, parameters: string, lastId?: string) {
    this.parameters = parameters;
    const headers = {
      authorization: `Bearer ${token}`,
      ...lastId !== undefined && { "last-event-id": lastId },
    };
    const url = `http://${address}:${userPort}/v1/storage/watch?${parameters}`;
    void this.#run(url, headers).catch(() => {});
  }

  end(): void {
    this.#ending.abort();
  }

  async #run(url: string, headers: Record<string, string>): Promise<void> {
    const response = await fetch(url, { headers, signal: this.#ending.signal });
    this.status = response.status;
    for await (const bytes of response.body ?? []) this.text += textOf(bytes);
  }
}
