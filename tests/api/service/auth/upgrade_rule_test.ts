/** Access is denied unless a rule grants it, and an upgrade to that locks nobody out. */

import assert from "node:assert/strict";
import { ACTIONS, parsePolicy, ruleText, UPGRADE_RULE } from "../../../../src/model/access/mod.ts";
import { EMPTY, utf8 } from "../../../../src/base/mod.ts";
import { nobody } from "../../../../src/api/service/mod.ts";
import { errorOf, valueOf } from "../../../support/value_of.ts";
import { OPERATOR, secureService } from "./secure_service.ts";

const RULE = ruleText(UPGRADE_RULE);

Deno.test("an empty policy allows nothing, also after its last rule was removed", async () => {
  const { token, may, allow, policies } = await secureService();
  const caller = await token("ci", { roles: ["readonly"] });
  assert.deepEqual(ACTIONS.filter((action) => may(caller, action)), []);
  await allow("p, ci, *, read");
  valueOf(await policies.remove(OPERATOR, "p, ci, *, read"));
  assert.deepEqual(ACTIONS.filter((action) => may(caller, action)), []);
});

Deno.test("a node that needs no credentials stays open after an upgrade", async () => {
  const { token, may, upgrade, rules } = await secureService({ level: 4, required: false });
  await token("ci");
  await upgrade();
  assert.deepEqual([may(nobody, "write"), rules()], [true, 0]);
});

Deno.test("an upgrade keeps the access of existing names by one rule, and gives later ones none", async () => {
  const site = await secureService({ level: 4, acceptsCertificates: true });
  const { token, certificate, may, access, service, replica, policies, tokens } = site;
  const [app, shop] = [await token("app"), await certificate("shop")];
  const external = valueOf(access.identify({ authorization: null, certified: "outside" }));
  const watch = valueOf(await service.watch(app, { prefix: EMPTY, initial: false }));
  await site.upgrade();
  assert.deepEqual(valueOf(await policies.list(app)).rules, [{ rule: RULE, source: "cluster" }]);
  replica.store("k", utf8("v"));
  assert.deepEqual((await watch.next())?.map(({ kind }) => kind), ["put"]);
  watch.end();

  const renewed = await certificate("shop");
  valueOf(await service.authority.revoke(OPERATOR, shop.id, {}));
  for (const caller of [app, renewed.caller(), external]) {
    assert.ok(ACTIONS.every((action) => may(caller, action)), `${caller.name}`);
  }
  valueOf(await tokens.revoke(OPERATOR, "app"));
  for (const caller of [await token("app"), (await certificate("new")).caller()]) {
    assert.ok(!ACTIONS.some((action) => may(caller, action)), `${caller.name}`);
  }

  const own = await policies.remove(external, RULE, { keepAdmin: true });
  assert.equal(errorOf(own).code, "policyLocksOut");
  valueOf(await policies.remove(OPERATOR, RULE));
  assert.ok(!may(external, "read"));
  assert.equal(errorOf(await policies.add(OPERATOR, RULE)).code, "policyInvalid");
  assert.ok(!parsePolicy("policy.csv", RULE).ok);
});

Deno.test("an upgrade adds no rule to a cluster with a policy file, or without clients", async () => {
  const withFile = await secureService({ level: 4, file: { text: "" } });
  await withFile.token("app");
  for (const { upgrade, replica } of [withFile, await secureService({ level: 4 })]) {
    await upgrade();
    assert.deepEqual(replica.state.records("policy"), []);
  }
});

Deno.test("before the upgrade is finished, nobody seems limited who is not", async () => {
  const { tryToken, logins, policies, users, replica } = await secureService({ level: 4 });
  const { applied } = replica.state;
  const answers = [
    await tryToken("ci", { roles: ["readonly"] }),
    await tryToken("ci", { prefixes: ["app/"] }),
    await logins.invite(OPERATOR, { name: "ann", roles: ["readonly"] }),
    await policies.add(OPERATOR, "p, ci, *, read"),
    await users.add(OPERATOR, "ann", "secret"),
  ];
  for (const answer of answers) assert.match(errorOf(answer).detail, /keva upgrade finish/);
  assert.equal(replica.state.applied, applied);
});
