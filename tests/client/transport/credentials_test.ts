/** A client whose credentials change, and one that starts before its cluster. */

import assert from "node:assert/strict";
import { KevaClient } from "../../../src/client/mod.ts";
import { problemResponse } from "../../../src/api/http/response.ts";
import { TOKEN_UNKNOWN_ON_STALE_NODE } from "../../../src/api/service/auth/authentication.ts";
import { done, fakeCluster, problem, type Step } from "../fake_cluster.ts";

const fine = () => done({ revision: 1 });
const refused = () => problem(401, { code: "unauthenticated", effect: "none" });

/** A client whose token has worked once, and is then replaced. */
async function renewed(...steps: Step[]) {
  const { fetch, calls } = fakeCluster(fine(), ...steps);
  const credentials = () => ({ token: calls.length < 2 ? "old" : "new" });
  const keva = new KevaClient({
    endpoints: ["http://h"],
    fetch,
    credentials,
    discover: false,
  });
  await keva.get("k");
  const tokens = () => calls.slice(1).map(({ headers }) => headers.get("authorization")?.slice(7));
  return { keva, tokens };
}

Deno.test("KevaClient repeats a refused write with the new token", async () => {
  const { keva, tokens } = await renewed(refused(), fine());
  await keva.put("k", "v", { idempotencyKey: null });
  assert.deepEqual(tokens(), ["old", "new"]);
});

Deno.test("KevaClient keeps the former token until the new one is accepted", async () => {
  const { keva, tokens } = await renewed(refused(), refused(), refused(), fine());
  await keva.get("k");
  assert.deepEqual(tokens(), ["old", "new", "new", "old"]);
});

Deno.test("KevaClient does not repeat a doubtful write as another caller", async () => {
  const { keva, tokens } = await renewed("reset", ...Array.from({ length: 9 }, refused));
  await assert.rejects(keva.put("k", "v", { timeoutMs: 400 }), { effect: "unknown" });
  assert.deepEqual(new Set(tokens()), new Set(["old"]));
});

Deno.test("KevaClient names a file that it cannot use, and refuses rival options", async () => {
  const endpoints = ["127.0.0.1:1"];
  const path = import.meta.filename as string;
  for (const files of [{ tokenFile: `${path}.none` }, { caFile: path }, { certFile: path }]) {
    const keva = new KevaClient({ endpoints, ...files, discover: false });
    await assert.rejects(keva.ready(), { code: "credentialsUnreadable", message: /_test\.ts/ });
    await keva.close();
  }
  assert.throws(() => new KevaClient({ endpoints, caFile: path, fetch }), /fetch excludes caFile/);
});

Deno.test("KevaClient.ready() waits for a node that lags, but not for a wrong token", async () => {
  const ready = (waitMs: number, ...steps: Step[]) =>
    new KevaClient({ endpoints: ["http://h"], fetch: fakeCluster(...steps).fetch, discover: false })
      .ready({ waitMs });
  const { body, ...init } = problemResponse(TOKEN_UNKNOWN_ON_STALE_NODE);
  const lagging = new Response(body as string, init);
  await ready(Infinity, "refused", fine(), lagging, fine(), fine());
  await assert.rejects(ready(Infinity, fine(), refused()), { code: "unauthenticated" });
  await assert.rejects(ready(0, "refused"), { code: "unreachable" });
});

const forbidden = () => problem(403, { code: "forbidden", effect: "none" });

Deno.test("KevaClient keeps the token of a doubtful write that the program sends again", async () => {
  const { keva, tokens } = await renewed(
    "reset",
    forbidden(),
    refused(),
    fine(),
    fine(),
    fine(),
    fine(),
  );
  const put = () => keva.put("k", "v", { idempotencyKey: "order-17" });
  await assert.rejects(put(), { effect: "unknown" });
  await keva.get("k");
  await put();
  await put();
  await keva.put("k", "v");
  assert.deepEqual(tokens().slice(-4), ["new", "old", "old", "new"]);
});

Deno.test("KevaClient says why it could not replace a token that is refused", async () => {
  const { fetch, calls } = fakeCluster(fine(), ...Array.from({ length: 30 }, refused));
  const credentials = () =>
    calls.length === 0 ? { token: "old" } : assert.fail("EACCES: web.token");
  const keva = new KevaClient({ endpoints: ["http://h"], fetch, credentials, discover: false });
  await keva.get("k");
  await assert.rejects(keva.get("k", { timeoutMs: 1_000 }), { status: 401, next: /EACCES/ });
});
