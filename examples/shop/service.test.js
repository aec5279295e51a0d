/** Runs under `node --test`, `jest`, `bun test` and `deno test -A --no-check`. */

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const process = require("node:process");
const { createTestCluster } = require("keva");

const test = globalThis.test ?? require("node:test").test;

test("the shop counts visitors, follows its configuration, and signs off", async () => {
  const cluster = await createTestCluster(3, { http: true });
  const keva = cluster.client();
  const service = spawn(process.execPath, [`${__dirname}/service.mjs`], {
    env: { ...process.env, KEVA_ENDPOINTS: cluster.endpoints.join() },
    stdio: ["ignore", "pipe", "inherit"],
  });
  try {
    const ended = once(service, "exit");
    await Promise.race([once(service.stdout, "data"), ended]);
    const { value: registered } = await keva.list("shop/web/").next();
    const visit = async () => await (await fetch(registered.text())).text();
    assert.equal(await visit(), "Hello, visitor 1");

    await cluster.stop(await cluster.leader());
    assert.equal(await visit(), "Hello, visitor 2");

    await keva.put("shop/config/greeting", "Welcome");
    let answer;
    do answer = await visit(); while (answer.startsWith("Hello"));
    assert.match(answer, /^Welcome, visitor \d+$/);

    service.kill();
    await ended;
    assert.equal(await keva.get(registered.key), null);
  } finally {
    service.kill("SIGKILL");
    await cluster.close();
  }
}, 60_000); // Jest and Bun would allow only five seconds, which a busy machine may need for the start.
