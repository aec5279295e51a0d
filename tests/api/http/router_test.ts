/** Exceptions in handlers, and the table of routes. */

import assert from "node:assert/strict";
import { AssertionError, err, latin1Bytes, type Log, utf8 } from "../../../src/base/mod.ts";
import type { Request } from "../../../src/api/http/request.ts";
import { HttpCounters } from "../../../src/api/http/counters.ts";
import { Router } from "../../../src/api/http/router.ts";
import { routes } from "../../../src/api/mod.ts";
import { openAccess } from "../../../src/api/service/access.ts";
import {
  type Access,
  type Action,
  type Caller,
  refusal,
  Service,
  type ServiceError,
} from "../../../src/api/service/mod.ts";
import { authOptions } from "../../support/auth_options.ts";
import { FakeReplica } from "../../support/fake_replica.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function broken(error: unknown): { router: Router; lines: string[] } {
  const replica = new FakeReplica();
  const lines: string[] = [];
  const write = (event: string, fields: unknown) =>
    void lines.push(`${event} ${JSON.stringify(fields)}`);
  const log = { debug: write, info: write, warn: write, error: write } as unknown as Log;
  const service = new Service({ replica, clock: new VirtualClock() });
  const fail = (): never => {
    throw error;
  };
  const failing = routes.map((route) => ({
    ...route,
    handle: route.path === "/livez" ? fail : () => Promise.resolve().then(fail),
  }));
  return {
    router: new Router({ routes: failing, service, log, counters: new HttpCounters() }),
    lines,
  };
}

function to(method: string, target: string): Request {
  const body = new Uint8Array();
  return { method, target: latin1Bytes(target), body, header: () => null };
}

Deno.test("the router returns 500 for an exception, and only logs its message", async () => {
  const { router, lines } = broken(new TypeError("secret"));
  for (
    const [method, path, effect] of [
      ["GET", "/livez", "none"],
      ["GET", "/v1/storage/key/a", "none"],
      ["PUT", "/v1/storage/key/a", "unknown"],
      ["GET", "/v1/tokens", "none"],
      ["POST", "/v1/tokens", "unknown"],
      ["DELETE", "/v1/members", "unknown"],
      ["POST", "/v1/upgrade/finish", "unknown"],
    ] as const
  ) {
    const answer = await router.route(to(method, path)).handle();
    assert.equal(answer.status, 500);
    assert.match(answer.body as string, new RegExp(`"effect":"${effect}"`));
    assert.doesNotMatch(answer.body as string, /secret/);
  }
  assert.equal(lines.length, 7);
  assert.match(lines[0] as string, /secret/);
});

Deno.test("the router does not catch failed assertions", async () => {
  const { router } = broken(new AssertionError("planted"));
  assert.throws(() => router.route(to("GET", "/livez")).handle(), AssertionError);
  await assert.rejects(
    async () => await router.route(to("GET", "/v1/storage/key/a")).handle(),
    AssertionError,
  );
});

Deno.test("only routes that change nothing use GET", () => {
  for (const { method, path, id, permission } of routes) {
    const changes = permission === "write" || permission === "admin" || id === "logIn";
    // Reading tokens, rules and certificates needs the permission to change them.
    const isAdminRead = [
      "listTokens",
      "listUserInvitations",
      "listPolicy",
      "listCertificates",
      "backup",
    ].includes(id);
    assert.equal(method !== "GET" || isAdminRead, changes, `${method} ${path}`);
  }
});

Deno.test("every route states the permission that the service checks", async () => {
  const asked = new Set<string>();
  const check = (_caller: Caller, action: Action): ServiceError => {
    asked.add(action);
    return refusal("forbidden", "refused");
  };
  const readable = (caller: Caller, action: Action) => err(check(caller, action));
  const access: Access = { ...openAccess, check, readable };
  const replica = new FakeReplica();
  const auth = await authOptions(replica);
  const service = new Service({ replica, clock: new VirtualClock(), access, auth });
  const log = new MemoryLog();
  const router = new Router({ routes, service, log, counters: new HttpCounters() });
  for (const { method, path, id, permission, key, query = {}, body } of routes) {
    if (id === "logIn") continue; // It checks a secret instead.
    if (id === "ownPermissions") continue; // It asks for all of them, in order to report them.
    asked.clear();
    const parameters = Object.entries(query).filter(([, { required }]) => required)
      .map(([name, { example }]) => `${name}=${encodeURIComponent(example)}`)
      .concat(id === "revert" ? ["key=a"] : []); // It needs either a key or a prefix.
    const target = `${path.replace("{key}", String(key?.example))}?${parameters.join("&")}`;
    const example = body?.example ?? "";
    const text = typeof example === "string" ? example : JSON.stringify(example);
    const { status } = await router.route({ ...to(method, target), body: utf8(text) }).handle();
    const isOpen = permission === "public" || permission === "own";
    const served = id === "authority" ? 404 : 200; // This cluster has none.
    assert.equal(status, isOpen ? served : 403, `${method} ${target}`);
    assert.ok(isOpen ? asked.size === 0 : asked.has(permission), `${method} ${target}`);
  }
});
