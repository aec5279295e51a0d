/** A credential goes to another machine without TLS only if the user has written http://. */

import assert from "node:assert/strict";
import { KevaClient, type KevaClientOptions } from "../../../src/client/mod.ts";
import { ROOT } from "../../../tools/paths.ts";
import { printed } from "../../e2e/support/process.ts";
import { done, problem } from "../fake_cluster.ts";

/** A client of the members `localhost:1` and `far:1`, and the hosts that have got anything. */
function clientOf(options: KevaClientOptions) {
  const hosts = new Set<string>();
  const fetch: typeof globalThis.fetch = (input) => {
    const { hostname, pathname } = new URL(String(input));
    hosts.add(hostname);
    if (pathname.endsWith("/status")) return Promise.resolve(problem(403, {}));
    return Promise.resolve(done({ revision: 1, endpoints: ["localhost:1", "far:1"] }));
  };
  return { keva: new KevaClient({ ...options, fetch }), hosts };
}

Deno.test("nothing is sent if a token could go to another machine without TLS", async () => {
  const lists = [
    ["far:1"],
    ["localhost:1", "far:1"],
    ["http://localhost:1,far:1"],
    ["https://a,b"],
  ];
  for (const endpoints of lists) {
    for (const secret of [{ token: "t" }, { credentials: () => ({ token: "t" }) }]) {
      const { keva, hosts } = clientOf({ endpoints, ...secret });
      await assert.rejects(keva.put("k", "v"), { code: "tlsRequired", effect: "none" });
      await assert.rejects(keva.watch().next(), { code: "tlsRequired" });
      await assert.rejects(keva.ready(), { code: "tlsRequired" });
      await keva.close();
      assert.deepEqual([...hosts], [], endpoints.join());
    }
  }
  const { keva } = clientOf({ endpoints: ["far:1"], discover: false });
  await assert.rejects(keva.logIn({ name: "a", secret: "s", nonce: "n" }), /the invitation would/);
});

Deno.test("members on other machines get a token without TLS only after http://", async () => {
  const cases: [KevaClientOptions, string[]][] = [
    [{ endpoints: ["localhost:1"], token: "t" }, ["localhost"]],
    [{ endpoints: ["http://localhost:1"], token: "t" }, ["localhost", "far"]],
    [{ endpoints: ["https://localhost:1"], token: "t" }, ["localhost", "far"]],
    [{ endpoints: ["localhost:1"] }, ["localhost", "far"]],
  ];
  for (const [options, expected] of cases) {
    const { keva, hosts } = clientOf(options);
    await keva.ready();
    await keva.close();
    assert.deepEqual([...hosts], expected, JSON.stringify(options));
  }
});

Deno.test("a token for this machine does not go to a proxy on another one", async () => {
  const program = `import { KevaClient } from "${ROOT}/src/client/mod.ts";
    globalThis.fetch = () => Promise.resolve(new Response(null, { status: 204 }));
    for (const exempt of ["", "other,localhost", "*"]) {
      Deno.env.set("NO_PROXY", exempt);
      const keva = new KevaClient({ endpoints: ["localhost:1"], token: "t", discover: false });
      console.log(await keva.get("k").catch((error) => error.code));
    }`;
  const env = { HTTP_PROXY: "http://proxy.invalid:1", no_proxy: "", NO_COLOR: "1" };
  const text = await printed(Deno.execPath(), { args: ["eval", program], cwd: ROOT, env });
  assert.equal(text, "tlsRequired\nnull\nnull\n");
});
