/** A node that returns does not know the tokens, users and rules that were made while it was away. */

import assert from "node:assert/strict";
import { parsePolicy } from "../../src/model/access/mod.ts";
import {
  Authentication,
  GuardedAccess,
  nobody,
  PolicyInForce,
  Service,
} from "../../src/api/service/mod.ts";
import { authOptions } from "../support/auth_options.ts";
import { SimCluster } from "../support/sim_cluster.ts";
import { valueOf } from "../support/value_of.ts";

const ROOT = { name: "root", roles: [] };
const ANN = { name: "ann", roles: [] };

for (const absence of ["stopped", "cut off"]) {
  Deno.test(`a node that was ${absence} denies access only after it has caught up`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    const { clock, network } = cluster;
    network.set({ delayMsMin: 2, delayMsMax: 4 });
    const [replica, absent] = [cluster.node(await cluster.leader()), await cluster.follower()];
    const options = await authOptions(replica);
    // The real scrypt runs on another thread, for which the virtual clock does not wait.
    const scrypt = (password: Uint8Array) => Promise.resolve(options.hash.sha256(password));
    const auth = { ...options, hash: { ...options.hash, scrypt } };
    const { tokens, users } = new Service({ replica, clock, auth }).auth;
    if (absence === "stopped") await cluster.stop(absent);
    else network.partition([absent], cluster.ids.filter((id) => id !== absent));
    await clock.advance(60_000);
    // Without this value, the first message from the leader would bring the credentials too.
    valueOf(await cluster.put(replica.id, "missed", "x".repeat(500_000)));
    const made = valueOf(await cluster.wait(tokens.create(ROOT, { name: "new", roles: [] })));
    valueOf(await cluster.wait(users.add(ROOT, "ann", "secret")));
    if (absence === "stopped") await cluster.start(absent);
    else network.heal();

    const node = cluster.node(absent);
    const authentication = new Authentication({ ...auth, replica: node });
    const { passwords } = new Service({ replica: node, clock, auth }).auth;
    const files = () => parsePolicy("policy.csv", "p, root, *, admin");
    const policy = valueOf(await PolicyInForce.open({ replica: node, log: auth.log, files }));
    const guarded = new Service({
      replica: node,
      clock,
      access: new GuardedAccess(authentication, policy),
    });
    const denials = async () =>
      [
        await guarded.read(ANN, Uint8Array.of(1), { consistency: "linearizable" }),
        await guarded.delete(ANN, Uint8Array.of(1)),
        await guarded.leases.grant(ANN, { ttlMs: 60_000 }),
      ].map((denied) => denied.ok || denied.error.code);
    const answer = () => {
      const caller = authentication.identify({ authorization: `Bearer ${made.token.reveal()}` });
      return caller.ok ? "accepted" : caller.error.code;
    };
    const answers = new Set<string>();
    for (const endAt = clock.now() + 30_000; !answers.has("accepted") && clock.now() < endAt;) {
      await clock.advance(0.2);
      if (absence === "cut off" && !node.reachesLeader) continue;
      if (answers.size === 0) {
        const login = await passwords.logIn(nobody, "ann", "secret");
        assert.equal(login.ok || login.error.code, "joining");
        assert.deepEqual(await denials(), Array(3).fill("joining"));
      }
      answers.add(answer());
    }
    assert.deepEqual([...answers], ["joining", "accepted"]);
    valueOf(await cluster.wait(tokens.revoke(ROOT, "new")));
    await cluster.converged();
    assert.equal(answer(), "unauthenticated");
    assert.deepEqual(await denials(), Array(3).fill("forbidden"));
    for (const id of cluster.ids) await cluster.stop(id);
  });
}

Deno.test("a node that starts without a leader puts off denials for 30 seconds", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  for (const id of cluster.ids) await cluster.stop(id);
  await cluster.start("n1");
  await cluster.clock.advance(29_000);
  assert.ok(cluster.node("n1").isCatchingUp);
  await cluster.clock.advance(1_000);
  assert.ok(!cluster.node("n1").isCatchingUp);
  await cluster.stop("n1");
});
