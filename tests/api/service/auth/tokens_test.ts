/** Creating, storing and revoking tokens, and authentication with them. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import type { ClusterStatus } from "../../../../src/node/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import {
  Authentication,
  type Caller,
  makeOperatorToken,
  nobody,
  PolicyInForce,
  Service,
} from "../../../../src/api/service/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { SeededRandom } from "../../../support/seeded_random.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { valueOf } from "../../../support/value_of.ts";

const ANN: Caller = { name: "ann", roles: [] };

async function setUp({ required = true } = {}) {
  const replica = new FakeReplica();
  const clock = new VirtualClock();
  const log = new MemoryLog();
  const hash = nativeHash();
  const random = new SeededRandom(1);
  const operator = makeOperatorToken({ random, hash });
  const policy = valueOf(await PolicyInForce.open({ replica, log }));
  const auth = { hash, random, log, policy, required };
  const { tokens } = new Service({ replica, clock, auth }).auth;
  const access = new Authentication({ replica, hash, required, operator });
  return { replica, clock, log, tokens, access, operator: operator.text.reveal() };
}

function bearer(text: string) {
  return { authorization: `Bearer ${text}` };
}

Deno.test("Tokens.create() stores no part of the secret, and logs the author", async () => {
  const { tokens, replica, log } = await setUp();
  const created = valueOf(await tokens.create(ANN, { name: "ci", roles: ["deploy"] }));
  const text = created.token.reveal();
  const secret = text.slice(-43);
  const [record] = replica.state.records("token");
  const stored = (record?.body as Uint8Array).toHex();
  for (const form of [utf8(secret), Uint8Array.fromBase64(secret, { alphabet: "base64url" })]) {
    assert.ok(!stored.includes(form.toHex()));
  }
  assert.ok(!JSON.stringify([log.lines, created]).includes(secret));
  assert.deepEqual(log.of("token created")[0]?.fields, {
    token: "ci",
    id: created.id,
    roles: "deploy",
    by: "ann",
    revision: 1,
  });
  valueOf(await tokens.revoke(ANN, created.id));
  assert.deepEqual(log.of("token revoked")[0]?.fields, {
    token: "ci",
    id: created.id,
    roles: "deploy",
    by: "ann",
    revision: 2,
  });
});

Deno.test("Authentication accepts a token from its creation to its revocation, cached or not", async () => {
  const { tokens, access } = await setUp();
  const { token } = valueOf(await tokens.create(ANN, { name: "ci", roles: ["deploy"] }));
  const shown = bearer(token.reveal());
  for (let time = 0; time < 3; time++) {
    const { name, roles } = valueOf(access.identify(shown));
    assert.deepEqual([name, roles], ["ci", ["deploy"]]);
  }
  valueOf(await tokens.revoke(ANN, "ci"));
  const refused = access.identify(shown);
  assert.ok(!refused.ok && refused.error.code === "unauthenticated");
  const again = valueOf(await tokens.create(ANN, { name: "ci", roles: [] }));
  assert.ok(!access.identify(shown).ok, "the old text of the same name");
  assert.deepEqual(valueOf(access.identify(bearer(again.token.reveal()))).roles, []);
});

Deno.test("Authentication prefers a token to a certificate, and refuses a wrong token despite a certificate", async () => {
  const { tokens, access } = await setUp();
  const { token } = valueOf(await tokens.create(ANN, { name: "ci", roles: [] }));
  const named = (credentials: { certified?: string; authorization: string | null }) => {
    const identified = access.identify(credentials);
    return identified.ok ? identified.value.name : identified.error.code;
  };
  assert.equal(named({ certified: "web", authorization: null }), "web");
  assert.equal(named({ certified: "web", ...bearer(token.reveal()) }), "ci");
  assert.equal(named({ certified: "web", ...bearer("wrong") }), "unauthenticated");
  assert.equal(named({ certified: "web", authorization: "" }), "unauthenticated");
  assert.equal(named({ authorization: null }), "unauthenticated");
  const reserved = ["operator of n1", "role:admin", "keva:operator"];
  for (const certified of ["", ...reserved, "a\nb", "a\0", "a\u2028b", "\ud800", "ü".repeat(129)]) {
    assert.equal(named({ certified, authorization: null }), "unauthenticated", certified);
  }
});

Deno.test("Authentication refuses requests without credentials only if they are required", async () => {
  const open = (await setUp({ required: false })).access;
  assert.deepEqual(open.identify({ authorization: null }), { ok: true, value: nobody });
  assert.equal(open.checkAuthenticated(nobody), null);
  assert.ok(!open.identify(bearer("wrong")).ok);
  const closed = (await setUp()).access;
  assert.equal(closed.checkAuthenticated(nobody)?.code, "unauthenticated");
  assert.equal(closed.checkAuthenticated(ANN), null);
});

Deno.test("Authentication accepts the operator token only on its node, until the process ends", async () => {
  const { access, operator } = await setUp();
  const { name, roles } = valueOf(access.identify(bearer(operator)));
  assert.deepEqual([name, roles], ["operator of n1", ["keva:operator"]]);
  const other = makeOperatorToken({ random: new SeededRandom(2), hash: nativeHash() });
  assert.ok(!access.identify(bearer(other.text.reveal())).ok);
});

Deno.test("Tokens.revoke() waits at most a second for the members that can be reached", async () => {
  const { tokens, replica, clock } = await setUp();
  valueOf(await tokens.create(ANN, { name: "ci", roles: [] }));
  const member = (id: string, applied: number | null): ClusterStatus["members"][number] => ({
    id,
    peerAddress: "",
    clientAddress: "",
    role: "voter",
    isVoter: true,
    reachable: applied !== null,
    ...applied !== null && { status: { ...replica.status(), applied } },
  });
  const ended = async (running: Promise<unknown>) => {
    let done = false;
    void running.then(() => done = true);
    await clock.advance(100);
    return done;
  };
  replica.members = [member("n1", 2), member("n2", 1), member("n3", null)];
  const revoking = tokens.revoke(ANN, "ci");
  assert.equal(await ended(revoking), false, "n2 can still catch up");
  replica.members = [member("n1", 2), member("n2", 2), member("n3", null)];
  assert.equal(await ended(revoking), true);
  assert.deepEqual(valueOf(await revoking).pending, ["n3"]);

  replica.members = [member("n1", 9), member("n2", 1)];
  const creating = tokens.create(ANN, { name: "other", roles: [] });
  assert.equal(await ended(creating), false);
  await clock.advance(1_000);
  assert.deepEqual(valueOf(await creating).pending, ["n2"]);
});
