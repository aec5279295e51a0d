/** A list of endpoints must lead to one cluster. */

import assert from "node:assert/strict";
import type { Context } from "../../../../src/apps/cli/mod.ts";
import { keva } from "../fake_context.ts";

/** Deletes a key. Each host answers with its origin and its members, and any other one hangs. */
async function deleted(nodes: Record<string, [origin: string, ...members: string[]]>) {
  const sent: string[] = [];
  const fetch: Context["fetch"] = (input, init) => {
    const { host, pathname } = new URL(String(input));
    const [origin, ...endpoints] = nodes[host] ?? [];
    if (origin === undefined) {
      return new Promise((_, reject) => {
        init?.signal?.addEventListener("abort", () => reject(init.signal?.reason));
      });
    }
    if (pathname.endsWith("/endpoints")) {
      return Promise.resolve(Response.json({ origin, endpoints }));
    }
    sent.push(host);
    return Promise.resolve(Response.json({ existed: true, revision: 1 }));
  };
  const { stderr } = await keva(["delete", "k", "-e", "a:1,b:1"], { overrides: { fetch } });
  return sent.join() || stderr;
}

Deno.test("endpoints of two clusters are refused before anything is sent", async () => {
  // After a restore, the old nodes still list the address of the new one.
  assert.match(
    await deleted({ "a:1": ["1", "a:1", "b:1"], "b:1": ["2", "b:1"] }),
    /http:\/\/a:1 and http:\/\/b:1 belong to different clusters/,
  );
});

Deno.test("another name of a member is accepted, and a member that hangs does not stop the command", async () => {
  assert.equal(await deleted({ "a:1": ["1", "n:1"], "b:1": ["1", "n:1"] }), "a:1");
  assert.equal(await deleted({ "a:1": ["1", "a:1", "b:1"] }), "a:1");
});
