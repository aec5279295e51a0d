/** A name is one identity: what it has ends together, and a new holder inherits nothing. */

import assert from "node:assert/strict";
import { parseRule } from "../../../../src/model/access/mod.ts";
import { utf8 } from "../../../../src/base/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { ruleRecord, RULES } from "../../../../src/api/service/auth/policy_in_force.ts";
import { errorOf, valueOf } from "../../../support/value_of.ts";
import { DAY_MS, OPERATOR, secureService } from "./secure_service.ts";

const ADMIN = ["p, role:admin, *, admin", "g, carl, role:admin", "p, carl, prod/, read"];

for (const way of ["token revoke", "ca revoke", "user delete"]) {
  Deno.test(`${way} ends the token, certificates and rules of a name in one command`, async () => {
    const site = await secureService();
    const { token, certificate, may, replica, tokens, users, service: { authority } } = site;
    await token("boss", { roles: ["admin"] });
    await token("carl", { prefixes: ["own/"] });
    await certificate("carl");
    await certificate("carl");
    await site.allow(...ADMIN);
    const { applied } = replica.state;
    if (way === "token revoke") valueOf(await tokens.revoke(OPERATOR, "carl"));
    else if (way === "ca revoke") valueOf(await authority.revoke(OPERATOR, "carl", {}));
    else valueOf(await users.delete(OPERATOR, "carl"));
    assert.equal(replica.state.applied, applied + 1);
    assert.deepEqual(valueOf(await tokens.list(OPERATOR)).map(({ name }) => name), ["boss"]);
    assert.deepEqual(valueOf(await authority.list(OPERATOR)).certificates, []);
    assert.equal(site.rules(), 1);
    const next = await token("carl", { prefixes: ["docs/"], readOnly: true });
    assert.deepEqual([may(next, "read", "docs/a"), may(next, "admin")], [true, false]);
  });
}

Deno.test("an id ends one credential, and the rules only with the last one", async () => {
  const { token, certificate, may, allow, rules, tokens, service } = await secureService();
  const [{ token: id = "" }, issued] = [await token("carl"), await certificate("carl")];
  await allow(...ADMIN);
  assert.equal(valueOf(await tokens.revoke(OPERATOR, id)).rules, undefined);
  assert.ok(may(issued.caller(), "admin"));
  assert.equal(valueOf(await service.authority.revoke(OPERATOR, issued.id, {})).rules?.length, 2);
  assert.equal(rules(), 1);
  assert.equal(errorOf(await tokens.revoke(OPERATOR, "carl")).code, "tokenMissing");
});

Deno.test("a name ends with its last valid certificate", async () => {
  const { certificate, allow, may, clock, tokens } = await secureService();
  await certificate("carl");
  await allow(...ADMIN);
  await clock.advance(2 * DAY_MS);
  const { id } = await certificate("carl");
  assert.equal(valueOf(await tokens.revoke(OPERATOR, id)).certificates?.length, 2);
  assert.ok(!may((await certificate("carl")).caller(), "admin"));
});

for (const options of [{ level: 4 }, { file: { text: "p, outside, *, read" } }]) {
  const by = "file" in options ? "a policy file" : "the upgrade";
  Deno.test(`a revoked name from another CA loses what ${by} grants it`, async () => {
    const site = await secureService({ ...options, acceptsCertificates: true });
    const { access, allow, may, tokens, policies } = site;
    if (!("file" in options)) await site.upgrade();
    const outside = valueOf(access.identify({ authorization: null, certified: "outside" }));
    await allow("p, outside, *, write, deny");
    assert.ok(may(outside, "read"));
    valueOf(await tokens.revoke(OPERATOR, "outside"));
    assert.deepEqual([may(outside, "read"), may(outside, "write")], [false, false]);
    const question = { name: "outside", roles: [], action: "read", key: utf8("k") } as const;
    assert.ok(!valueOf(await policies.test(OPERATOR, question)).allowed);
    await allow("p, outside, *, watch");
    assert.deepEqual([may(outside, "watch"), may(outside, "write")], [true, false]);
  });
}

Deno.test("a name from another CA that only the upgrade's rule admits is revoked as advised", async () => {
  const { access, allow, may, tokens, upgrade } = await secureService({
    level: 4,
    acceptsCertificates: true,
  });
  await upgrade();
  const outside = valueOf(access.identify({ authorization: null, certified: "outside" }));
  const { detail } = errorOf(await tokens.revoke(OPERATOR, "outside"));
  await allow(/first add the rule "(.*)"/.exec(detail)?.[1] ?? assert.fail(detail));
  valueOf(await tokens.revoke(OPERATOR, "outside"));
  assert.ok(!may(outside, "read"));
});

Deno.test("a new certificate is told the rules that its name has", async () => {
  const { token, allow, tryIssue } = await secureService();
  await token("carl");
  await allow("p, carl, *, read");
  assert.deepEqual(valueOf(await tryIssue("carl")).rulesOfName, ["p, carl, *, read"]);
});

Deno.test("no token gets the role of another one, which would end with that", async () => {
  const { token, tryToken, policies } = await secureService();
  const { roles } = await token("web", { prefixes: ["app/"] });
  const rule = `g, heir, role:${roles[0]}`;
  assert.match(errorOf(await policies.add(OPERATOR, rule)).detail, /one token/);
  assert.match(errorOf(await tryToken("web-2", { roles: [...roles] })).detail, /one token/);
});

Deno.test("a name with any characters ends by either spelling", async () => {
  const { certificate, allow, rules, tokens } = await secureService();
  for (const spelling of ["Doe, Zoë", "Doe%2C Zoë"]) {
    await certificate("Doe, Zoë");
    await allow("p, Doe%2C Zoë, *, read");
    assert.equal(valueOf(await tokens.revoke(OPERATOR, spelling)).certificates?.length, 1);
    assert.equal(rules(), 0);
  }
});

Deno.test("a delayed revocation ends nothing that is newer", async () => {
  const { token, certificate, allow, rules, tokens, replica } = await secureService();
  await token("carl");
  const late = { asOf: `${replica.origin}.${replica.state.applied}` };
  valueOf(await tokens.revoke(OPERATOR, "carl", late));
  await allow("p, carl, *, read");
  assert.match(errorOf(await tokens.revoke(OPERATOR, "carl", late)).detail, /newer/);
  await certificate("carl");
  assert.match(errorOf(await tokens.revoke(OPERATOR, "carl", late)).detail, /newer/);
  assert.equal(rules(), 1);
});

Deno.test("rules may be added before the credential of their name", async () => {
  const { token, may, allow, tokens } = await secureService();
  await allow("p, ci, *, read");
  valueOf(await tokens.revoke(OPERATOR, (await token("other")).name as string));
  assert.ok(may(await token("ci"), "read"));
});

Deno.test("no credential gets a rule that outlived its name before the upgrade", async () => {
  const site = await secureService({ level: 4 });
  const { replica, tokens, logins, users, tryToken, tryIssue } = site;
  await site.token("ci");
  replica.change(RULES.set(ruleRecord(nativeHash(), valueOf(parseRule("p, ci, *, admin")))));
  // It is the last rule, and at this level an empty policy would allow everything.
  assert.deepEqual(valueOf(await tokens.revoke(OPERATOR, "ci")).rulesOfName, ["p, ci, *, admin"]);
  assert.equal(
    errorOf(await site.policies.remove(OPERATOR, "p, ci, *, admin")).code,
    "upgradeIncomplete",
  );
  for (const step of [() => {}, site.upgrade]) {
    await step();
    const answers = [
      await tryToken("ci"),
      await tryIssue("ci"),
      await logins.invite(OPERATOR, { name: "ci", roles: [] }),
      await users.add(OPERATOR, "ci", "secret"),
    ];
    for (const answer of answers) assert.match(errorOf(answer).detail, /former holder/);
  }
  valueOf(await tokens.revoke(OPERATOR, "ci"));
  assert.ok(!site.may(await site.token("ci"), "admin"));
});

Deno.test("a revoked name cannot be used again while a policy file has rules about it", async () => {
  const file = { text: "p, ci, *, admin" };
  const { token, tryToken, tokens, policy, may } = await secureService({ file });
  await token("ci");
  valueOf(await tokens.revoke(OPERATOR, "ci"));
  assert.match(errorOf(await tryToken("ci")).detail, /remove it from policy\.csv:1/);
  file.text = "";
  await policy.reload();
  assert.ok(!may(await token("ci"), "admin"));
});

Deno.test("an expired certificate can be renewed, but its rules go to no token", async () => {
  const { certificate, tryToken, may, allow, clock } = await secureService();
  await certificate("carl");
  await allow(...ADMIN);
  await clock.advance(2 * DAY_MS);
  assert.match(errorOf(await tryToken("carl")).detail, /keva token revoke carl/);
  assert.ok(may((await certificate("carl")).caller(), "admin"));
});

Deno.test("a name outlasts a forced rotation of the CA", async () => {
  const { certificate, tryToken, may, allow, service: { authority } } = await secureService();
  const { since } = (await certificate("carl")).caller();
  await allow(...ADMIN);
  valueOf(await authority.rotate(OPERATOR, {}));
  valueOf(await authority.finishRotation(OPERATOR, { force: true }));
  assert.equal(errorOf(await tryToken("carl")).code, "tokenExists");
  const renewed = (await certificate("carl")).caller();
  assert.deepEqual([renewed.since, may(renewed, "admin")], [since, true]);
});

Deno.test("a token is refused if it would not be as limited as it says", async () => {
  const { certificate, tryToken, allow } = await secureService();
  await certificate("carl");
  await allow(...ADMIN);
  assert.match(errorOf(await tryToken("carl", { prefixes: ["docs/"] })).detail, /would not limit/);
  const readOnly = { prefixes: ["docs/"], readOnly: true, roles: ["admin"] };
  assert.match(errorOf(await tryToken("ann", readOnly)).detail, /would not be read-only/);
  const admin = { prefixes: ["docs/"], roles: ["admin"] };
  assert.match(errorOf(await tryToken("ann", admin)).detail, /would not limit/);
});

Deno.test("a new holder gets no answer that was stored for the former one", async () => {
  const { token, tokens, service } = await secureService();
  const put = async () => {
    const item = { key: utf8("a/k"), value: utf8("v"), contentType: "" };
    return service.put(await token("ci", { prefixes: ["a/"] }), item, { idempotencyKey: "one" });
  };
  valueOf(await put());
  valueOf(await tokens.revoke(OPERATOR, "ci"));
  assert.equal(errorOf(await put()).code, "idempotencyKeyReused");
  valueOf(await tokens.revoke(OPERATOR, "ci"));
  assert.equal(valueOf(await service.request(await token("ci"), "one")).state, "notSeen");
});

Deno.test("Policies.test() judges each credential as its request would be", async () => {
  const { token, certificate, allow, policies, logins, replica } = await secureService();
  await allow("p, role:ops, a/, read", "p, role:ops, *, watch");
  await token("carl", { roles: ["ops"], lifetimeMs: 1_000 });
  await certificate("carl");
  valueOf(await logins.invite(OPERATOR, { name: "ann", roles: ["ops"] }));
  const test = async (name: string, action: "read" | "watch", key = "a/1") => {
    const question = { name, action, key: utf8(key), roles: [] };
    const { allowed, credentials = [] } = valueOf(await policies.test(OPERATOR, question));
    return [allowed, ...credentials.map(({ kind, allowed }) => `${kind} ${allowed}`)];
  };
  assert.deepEqual(await test("carl", "read"), [true, "token true", "certificate false"]);
  assert.deepEqual(await test("ann", "watch"), [true, "invitation true"]);
  assert.deepEqual(await test("ann", "watch", "b/1"), [false, "invitation false"]);
  replica.clusterTimeMs += 2_000;
  assert.deepEqual(await test("carl", "read"), [false, "token false", "certificate false"]);
});
