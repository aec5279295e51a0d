/** Which addresses a profile keeps when the members change. */

import assert from "node:assert/strict";
import { NetworkError } from "../../../../src/base/mod.ts";
import { updateProfile } from "../../../../src/apps/cli/connect/profile_update.ts";
import { world } from "../fake_context.ts";
import { diskWith, FOLDER } from "../machines.ts";

const FORMER = ["http://10.0.0.1:1", "http://10.0.0.2:1"];

async function endpointsAfter(resolve: () => Promise<string[]>): Promise<readonly string[]> {
  const { context } = world({ disk: diskWith({}), overrides: { configDirectory: FOLDER } });
  context.ports.network.resolve = resolve;
  const texts = { name: "p", cluster: "c", origin: "1", user: "ann", token: "t", invitation: "" };
  const profile = {
    ...texts,
    authority: "",
    isExternal: false,
    endpoints: FORMER,
    members: FORMER,
  };
  const fetch = () => Promise.resolve(Response.json({ endpoints: ["host1:1"] }));
  return (await updateProfile(context, profile, { fetch, timeoutMs: 60_000 })).endpoints;
}

Deno.test("a profile keeps the address that has answered", async () => {
  const endpoints = await endpointsAfter(() => Promise.resolve(["10.0.0.1"]));
  assert.deepEqual(endpoints, [FORMER[0], "http://host1:1"]);
});

Deno.test("a profile keeps all its addresses while it cannot resolve a member's name", async () => {
  const endpoints = await endpointsAfter(() =>
    Promise.reject(new NetworkError("other", "unknown"))
  );
  assert.deepEqual(endpoints, [...FORMER, "http://host1:1"]);
});
