/** The client refuses a slip before it sends anything. */

// deno-lint-ignore-file no-explicit-any -- These are the calls of a program in JavaScript.

import assert from "node:assert/strict";
import { connect, KevaClient } from "../../src/client/mod.ts";
import { done, fakeCluster } from "./fake_cluster.ts";

async function assertRefused(call: (keva: any) => unknown, expected: RegExp, what = `${call}`) {
  const { fetch, calls } = fakeCluster();
  const keva = new KevaClient({ endpoints: ["h"], fetch, discover: false, timeoutMs: 50 });
  const run = async () => await call(keva);
  await assert.rejects(run, { name: "KevaError", effect: "none", message: expected }, what);
  assert.deepEqual(calls, [], what);
}

const work = () => 1;

/** The arguments before the options, if they are not as many texts as the method's length says. */
const ARGUMENTS: Record<string, unknown[]> = {
  update: ["k", work],
  withLock: ["k", work],
  oncePerPeriod: ["k", work],
  txn: [{}],
  createToken: ["a", []],
  testPolicy: [{}],
  logIn: [{}],
  ...Object.fromEntries(["history", "diff", "revert"].map((name) => [name, []])),
};

Deno.test("every method refuses an option that it does not know", async () => {
  const without = ["constructor", "knownEndpoints", "confine", "close"];
  const all = [KevaClient, Object.getPrototypeOf(KevaClient)].flatMap(({ prototype }) =>
    Object.getOwnPropertyNames(prototype)
  );
  for (const name of all.filter((name) => !without.includes(name))) {
    const before = ARGUMENTS[name] ?? Array((KevaClient.prototype as any)[name].length).fill("a");
    await assertRefused((keva) => keva[name](...before, { nx: true }), /no option nx/, name);
  }
  await assertRefused((keva) => keva.put("k", "v", { ttl: 5 }), /no option ttl/);
  await assertRefused((keva) => keva.put("k", "v", 60), /type Number/);
  await assertRefused((keva) => keva.delete("k", { prefix: true }), /no option prefix/);
  await assertRefused((keva) => keva.update("k", work, { ifRevision: 1 }), /no option ifRevision/);
  await assertRefused(() => new KevaClient({ endpoints: ["h"], ca: "" } as any), /no option ca/);
  await assertRefused(() => connect({ endpoints: ["h"], tls: true } as any), /no option tls/);
});

Deno.test("a value that would be stored as something else is refused", async () => {
  class Hidden {
    #id = 1;
    get id() {
      return this.#id;
    }
  }
  const noJson = [undefined, NaN, new Date(), new Map(), new Hidden(), work, Promise.resolve()];
  for (const value of [...noJson, null, "\ud83d", { a: [new Set()] }]) {
    for (const method of ["put", "register", "elect"]) {
      await assertRefused((keva) => keva[method]("k", value), /stored|surrogate/, method);
    }
  }
  for (const value of [...noJson, 1n, Uint8Array.of(1)]) {
    await assertRefused((keva) => keva.putJson("k", value), /the value is/);
    await assertRefused((keva) => keva.putJson("k", { a: { b: value } }), /has .* for b/);
    const { fetch, calls } = fakeCluster(new Response(null, { status: 204 }));
    const keva = new KevaClient({ endpoints: ["h"], fetch, discover: false });
    await assert.rejects(keva.update("k", () => [value]), /update of k has/);
    assert.equal(calls.length, 1);
  }
  await assertRefused((keva) => keva.delete("\udc00"), /surrogate/);
  const then = [{ op: "put", key: "k", value: "\ud83d" }];
  await assertRefused((keva) => keva.txn({ then }), /surrogate/);
});

Deno.test("put stores a bigint as its digits", async () => {
  const { fetch, calls } = fakeCluster(done({ revision: 1 }));
  await new KevaClient({ endpoints: ["h"], fetch, discover: false }).put("k", 2n ** 64n as any);
  assert.equal(new TextDecoder().decode(calls[0]?.body ?? undefined), "18446744073709551616");
});

Deno.test("an empty or missing prefix destroys nothing, unless all is set", async () => {
  for (
    const range of [{ start: "a", end: undefined }, { prefix: undefined, start: "a", end: "b" }]
  ) {
    const steps = [{ op: "delete-range", ...range }];
    await assertRefused((keva) => keva.txn({ then: steps }), /is undefined/);
    await assertRefused((keva) => keva.txn({ else: steps }), /is undefined/);
  }
  const open = { prefix: "a/", since: 1, until: undefined };
  await assertRefused((keva) => keva.revert(open), /until is undefined/);
  const put = { op: "put", key: "k", value: "v" };
  await assertRefused(
    (keva) => keva.txn({ then: [{ ...put, ifRevision: undefined }] }),
    /undefined/,
  );
  await assertRefused((keva) => keva.txn({ then: [{ ...put, value: new Date() }] }), /a Date/);
  for (const name of ["", undefined]) {
    await assertRefused((keva) => keva.revert({ prefix: name, since: 1 }), /missing|undefined/);
    await assertRefused((keva) => keva.setQuota(name, 1), /empty or missing/);
    for (const method of ["revokeLeasesOf", "revokeLease", "revokeToken", "removeMember"]) {
      await assertRefused((keva) => keva[method](name), /empty or missing/, method);
    }
  }
  await assertRefused((keva) => keva.removeQuota(undefined), /type Undefined/);
  await assertRefused((keva) => keva.removeQuota(""), /empty or missing/);
  const { fetch, calls } = fakeCluster(done({ revision: 1, results: [] }));
  await new KevaClient({ endpoints: ["h"], fetch, discover: false })
    .txn({ then: [{ op: "delete-range", prefix: "", all: true }] });
  const { then } = JSON.parse(new TextDecoder().decode(calls[0]?.body as Uint8Array));
  assert.deepEqual(then, [{ op: "delete-range", prefix: "", all: true }]);
});

Deno.test("an undefined limit does not widen a call", async () => {
  const calls: ((keva: any) => unknown)[] = [
    (keva) => keva.put("k", "v", { ifRevision: undefined }),
    (keva) => keva.delete("k", { ifRevision: undefined }),
    (keva) => keva.put("k", "v", { lease: undefined }),
    (keva) => keva.putJson("k", 1, { lease: undefined }),
    (keva) => keva.txn({ then: [{ op: "put", key: "k", value: "v", lease: undefined }] }),
    (keva) => keva.list(undefined),
    (keva) => keva.list({ prefix: undefined }),
    (keva) => keva.watch(undefined),
    (keva) => keva.watch({ key: undefined }),
    (keva) => keva.history({ key: undefined }),
    (keva) => keva.revert({ prefix: "a/", since: 1, job: undefined }),
    (keva) => keva.revert({ prefix: "a/" }),
    (keva) => keva.revert({ prefix: "a/", since: null }),
    (keva) => keva.list({ prefix: undefined, start: "a" }),
    (keva) => keva.txn({ checks: undefined, then: [{ op: "delete", key: "k" }] }),
  ];
  for (const call of calls) await assertRefused(call, /is undefined/);
});

Deno.test("connect takes no other cluster or token for a missing one", async () => {
  const { fetch, calls } = fakeCluster();
  const rest = { fetch, waitMs: 0, discover: false };
  await assert.rejects(connect({ ...rest, endpoints: undefined } as any), /undefined or empty/);
  Deno.env.set("KEVA_ENDPOINTS", "");
  Deno.env.set("KEVA_TOKEN", "of-admin");
  try {
    await assert.rejects(connect(rest), /KEVA_ENDPOINTS is empty/);
    const options = { ...rest, endpoints: ["https://h"], token: undefined };
    await assert.rejects(connect(options as any), /token is undefined/);
    Deno.env.set("KEVA_TOKEN_FILE", "of-reader");
    await assert.rejects(connect({ ...rest, endpoints: ["https://h"] }), /both set/);
  } finally {
    for (const name of ["KEVA_ENDPOINTS", "KEVA_TOKEN", "KEVA_TOKEN_FILE"]) Deno.env.delete(name);
  }
  assert.deepEqual(calls, []);
});

Deno.test("connect refuses the endpoints of two clusters", async () => {
  const fetch = (url: unknown) =>
    Promise.resolve(
      Response.json({ revision: 1, origin: new URL(String(url)).host, endpoints: [] }),
    );
  const options = { endpoints: ["a:1,b:1"], fetch, discover: false };
  await assert.rejects(connect(options), /a:1 and b:1 belong to different clusters/);
});
