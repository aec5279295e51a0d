/** Except for administrators, a name reads no value that was gone before it existed. */

import assert from "node:assert/strict";
import { latin1Text, utf8 } from "../../../../src/base/mod.ts";
import { prefixRange } from "../../../../src/api/service/key_ranges.ts";
import type { Caller } from "../../../../src/api/service/mod.ts";
import { errorOf, valueOf } from "../../../support/value_of.ts";
import { OPERATOR, secureService } from "./secure_service.ts";

const [APP, GONE, KEPT] = [utf8("app/"), utf8("app/gone"), utf8("app/kept")];
const READ = { consistency: "linearizable" } as const;
const keys = prefixRange(APP);

/** `app/gone` was replaced before the name `late` existed, and `app/kept` afterwards. */
async function setUp() {
  const site = await secureService();
  const { replica, token } = site;
  const early = await token("early", { prefixes: ["app/"] });
  const kept = replica.store("app/kept", utf8("first"));
  const secret = replica.store("app/gone", utf8("secret"));
  const replaced = replica.store("app/gone", utf8("public"));
  const late = await token("late", { prefixes: ["app/"] });
  await site.allow("p, role:admin, *, admin", "p, role:admin, *, consume");
  const admin = await token("admin", { roles: ["admin"] });
  replica.store("app/kept", utf8("second"));
  return { ...site, early, late, admin, kept, secret, replaced };
}

Deno.test("no read of an earlier revision returns a value that was gone", async () => {
  const { service, early, late, admin, secret, replaced, replica } = await setUp();
  const page = { limit: 10, values: true };
  const any = [0, Infinity] as const;
  const order = { sortBy: "key", descending: false } as const;
  const range = { kind: "range", keys, limit: 0, returns: "items", ...order } as const;
  const reads = (caller: Caller, revision: number) =>
    Promise.all([
      service.read(caller, GONE, { ...READ, revision }),
      service.list(caller, { prefix: APP, reverse: false, ...page }, { ...READ, revision }),
      service.history.differences(caller, { keys, since: revision, ...page }, READ),
      service.actions.run(caller, { ...range, revisions: any, created: any, revision }, READ),
    ]);
  for (const answer of await reads(late, secret)) assert.match(errorOf(answer).detail, /was gone/);
  const allowed = [
    await reads(late, replaced),
    await reads(early, secret),
    await reads(admin, secret),
  ];
  assert.deepEqual(allowed.flat().filter(({ ok }) => !ok), []);

  const { applied } = replica.state;
  const revert = (since: number) =>
    service.history.revert(late, { keys, since, inParts: false }, {});
  assert.match(errorOf(await revert(secret)).detail, /was gone/);
  assert.equal(replica.state.applied, applied);
  assert.equal(valueOf(await revert(replaced)).reverted, 1);
});

Deno.test("a value that the name could read stays readable at its own revision", async () => {
  const { service, late, kept } = await setUp();
  const { item } = valueOf(await service.read(late, KEPT, { ...READ, revision: kept }));
  assert.deepEqual(item?.value, utf8("first"));
});

Deno.test("the history lists a change whose value was gone, and says that it is withheld", async () => {
  const { service, late } = await setUp();
  const { changes } = valueOf(
    await service.history.changes(late, { keys, limit: 9, values: true }, READ),
  );
  assert.deepEqual(
    changes.map(({ item, withheld }) => `${latin1Text(item!.value)}${withheld ? "withheld" : ""}`),
    ["second", "public", "withheld", "first"],
  );
});

Deno.test("a watch resumes across the beginning of its name, unless it meets a value that was gone", async () => {
  const { service, late, secret, replaced, replica } = await setUp();
  // The name could read the value that this replaces.
  replica.store("app/gone", utf8("newer"));
  const kinds = async (from: number) => {
    const after = { revision: from - 1, position: Infinity };
    const watch = valueOf(await service.watch(late, { prefix: APP, initial: false, after }));
    const events = await watch.next();
    watch.end();
    return events?.map(({ kind }) => kind);
  };
  assert.deepEqual(
    [await kinds(secret), await kinds(replaced)],
    [["reset"], ["put", "put", "put"]],
  );

  const ofEtcd = async (from: number, wantsPrevious: boolean) => {
    const stream = valueOf(await service.rangeWatches.open(late, { needsLeader: false }));
    valueOf(stream.add({ keys, from, wantsProgress: false, wantsPrevious }));
    let events = valueOf(stream.take());
    for (; events.length === 0; events = valueOf(stream.take())) await stream.wait();
    stream.end();
    return events.map(({ kind }) => kind).join();
  };
  assert.deepEqual(
    [await ofEtcd(secret, false), await ofEtcd(replaced, true), await ofEtcd(replaced, false)],
    ["compacted", "compacted", "changes"],
  );
});

Deno.test("a renewed certificate and a new password keep the age of their name", async () => {
  const site = await secureService();
  const { service, replica, users, passwords, certificate } = site;
  const first = await certificate("shop");
  valueOf(await users.add(OPERATOR, "ann", "one"));
  await site.allow("p, shop, *, read", "p, ann, *, read");
  const revision = replica.store("app/gone", utf8("old"));
  replica.store("app/gone", utf8("new"));
  const second = await certificate("shop");
  valueOf(await service.authority.revoke(OPERATOR, first.id, {}));
  valueOf(await users.setPassword(OPERATOR, "ann", "two"));
  const ann = site.bearer(valueOf(await passwords.logIn(OPERATOR, "ann", "two")));
  for (const caller of [second.caller(), ann]) {
    valueOf(await service.read(caller, GONE, { ...READ, revision }));
  }
});

Deno.test("a name of an external CA exists from its first rule", async () => {
  const { service, replica, access, allow } = await secureService({ acceptsCertificates: true });
  const revision = replica.store("app/gone", utf8("secret"));
  replica.change({ kind: "delete", key: GONE });
  await allow("p, outside, *, read");
  const caller = valueOf(access.identify({ authorization: null, certified: "outside" }));
  assert.equal(errorOf(await service.read(caller, GONE, { ...READ, revision })).code, "forbidden");
});
