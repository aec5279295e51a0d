/** The certificate authority in a simulated cluster: late and repeated commands, limits, secrecy. */

import assert from "node:assert/strict";
import { limits, type Result } from "../../../../src/base/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { openAccess } from "../../../../src/api/service/access.ts";
import { storedAuthority } from "../../../../src/api/service/auth/authority_records.ts";
import {
  createAuthority,
  nobody,
  refusal,
  Service,
  type ServiceError,
} from "../../../../src/api/service/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { fakeCertificatesIn, fakeSigner } from "../../../support/fake_signer.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { SeededRandom } from "../../../support/seeded_random.ts";
import { SimCluster } from "../../../support/sim_cluster.ts";
import { valueOf } from "../../../support/value_of.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

type Answer<T = unknown> = Promise<Result<T, ServiceError>>;
type Command<T> = (options: { readonly asOf?: string | undefined }) => Answer<T>;

const DAY_MS = 86_400_000;
const FINISH = { force: false };

async function setUp() {
  const cluster = await SimCluster.started({ nodes: 3 });
  const [log, random] = [new MemoryLog(), new SeededRandom(1)];
  const certificateSigner = fakeSigner(random);
  const partsOf = (id: string) => {
    const [replica, { clock }] = [cluster.node(id), cluster.host(id)];
    return { replica, clock, log, random, certificateSigner, hash: nativeHash() };
  };
  const deadlineAt = cluster.clock.now() + 5_000;
  const created = cluster.ids.map((id) => createAuthority(partsOf(id), deadlineAt));
  (await cluster.wait(Promise.all(created))).forEach(valueOf);
  const parts = partsOf(await cluster.follower());
  const { authority } = new Service({ ...parts, authority: parts });
  const answers: unknown[] = [];
  const ask = async <T>(answer: Answer<T>) => {
    const result = await cluster.wait(answer);
    answers.push(result);
    return result;
  };
  const run = async <T>(answer: Answer<T>) => valueOf(await ask(answer));
  const errorOf = async (answer: Answer) => {
    const result = await ask(answer);
    assert.ok(!result.ok);
    return result.error;
  };
  /** A client has its stamp, but the command is held up. The function lets it arrive. */
  const delayed = async <T>(command: Command<T>) => {
    const { asOf } = await errorOf(command({ asOf: "now" }));
    return () => command({ asOf });
  };
  const wish = async (name: string, ttlMs = DAY_MS) => {
    return { name, ttlMs, publicKey: (await certificateSigner.newKey()).publicKey };
  };
  const issue = async (name: string, ttlMs?: number) =>
    await run(authority.issue(nobody, await wish(name, ttlMs), {}));
  const names = async () =>
    (await run(authority.list(nobody))).certificates.map(({ name }) => name).join();
  return { cluster, log, parts, authority, answers, run, errorOf, delayed, wish, issue, names };
}

Deno.test("nodes that create an authority at the same time get the same one", async () => {
  const { cluster, log } = await setUp();
  await cluster.converged();
  const ids = cluster.ids.map((id) => storedAuthority(cluster.node(id))?.id);
  assert.deepEqual(log.of("authority created").map(({ fields }) => fields["authority"]), [ids[0]]);
  assert.equal(new Set(ids).size, 1);
});

Deno.test("a repeated issue gets the same certificate, and a late one brings none back", async () => {
  const { authority, run, errorOf, delayed, wish, names } = await setUp();
  const web = await wish("web");
  const issue = await delayed((options) => authority.issue(nobody, web, options));
  const first = await run(issue());
  assert.deepEqual(await run(issue()), first);
  await run(authority.revoke(nobody, first.id.toUpperCase(), {}));
  assert.equal((await errorOf(issue())).code, "outdated");
  assert.equal(await names(), "");
});

Deno.test("a revocation by name takes all certificates that are older than it", async () => {
  const { authority, run, errorOf, delayed, issue, names } = await setUp();
  const old = [await issue("web"), await issue("web")];
  await issue("ci");
  const revoke = await delayed((options) => authority.revoke(nobody, "web", options));
  await issue("web");
  assert.deepEqual((await run(revoke())).revoked.map(({ id }) => id), old.map(({ id }) => id));
  assert.equal((await errorOf(revoke())).code, "certificateMissing");
  assert.equal(await names(), "ci,web");
});

Deno.test("late commands neither begin a second rotation nor finish a later one", async () => {
  const { authority, run, errorOf, delayed } = await setUp();
  const rotate = await delayed((options) => authority.rotate(nobody, options));
  const begun = await run(rotate());
  assert.deepEqual(await run(rotate()), { ...begun, isChanged: false });
  const finish = await delayed((options) =>
    authority.finishRotation(nobody, { ...FINISH, ...options })
  );
  const finished = await run(finish());
  assert.deepEqual([finished.authority, finished.former], [begun.authority, null]);
  assert.deepEqual(await run(finish()), { ...finished, isChanged: false });
  assert.equal((await errorOf(rotate())).code, "outdated");
  await run(authority.rotate(nobody, {}));
  assert.equal((await errorOf(finish())).code, "rotationRefused");
  assert.equal(fakeCertificatesIn(valueOf(authority.show()).certificates).length, 2);
});

Deno.test("the finish names the clients that it would cut off, unless they have expired", async () => {
  const { cluster, authority, run, errorOf, issue, names } = await setUp();
  for (const name of ["web", "ci", "batch"]) await issue(name);
  await issue("expired", 1_000);
  await run(authority.rotate(nobody, {}));
  await issue("web");
  await cluster.clock.advance(3_000);
  const refused = await errorOf(authority.finishRotation(nobody, FINISH));
  assert.match(refused.detail, /would be cut off: ci, batch\.$/);
  const { revoked } = await run(authority.finishRotation(nobody, { force: true }));
  assert.deepEqual(revoked.map(({ name }) => name), ["web", "ci", "batch", "expired"]);
  assert.equal(await names(), "web");
});

Deno.test("a certificate whose authority has ended while it was signed is not stored", async () => {
  const { cluster, parts, authority, run, errorOf, delayed, wish, names } = await setUp();
  const web = await wish("web");
  const issue = await delayed((options) => authority.issue(nobody, web, options));
  const [{ sign }, held] = [parts.certificateSigner, Promise.withResolvers<void>()];
  parts.certificateSigner.sign = (request) =>
    request.purpose === "client" ? held.promise.then(() => sign(request)) : sign(request);
  const issuing = issue();
  await cluster.clock.advance(200);
  await run(authority.rotate(nobody, {}));
  await run(authority.finishRotation(nobody, FINISH));
  held.resolve();
  assert.equal((await errorOf(issuing)).code, "outdated");
  assert.equal(await names(), "");
});

Deno.test("at the limit, only expired certificates make room", async () => {
  const { cluster, authority, errorOf, wish, issue, names } = await setUp();
  const { clientCertificatesMax } = limits;
  Object.assign(limits, { clientCertificatesMax: 2 });
  try {
    await issue("a", 2_000);
    await issue("b");
    assert.equal((await errorOf(authority.issue(nobody, await wish("c"), {}))).code, "recordsFull");
    await cluster.clock.advance(4_000);
    await issue("c");
    assert.equal(await names(), "b,c");
  } finally {
    Object.assign(limits, { clientCertificatesMax });
  }
});

Deno.test("names that no caller can have and bad keys are refused", async () => {
  const { authority, errorOf, wish, names } = await setUp();
  const wishes = await Promise.all(["", "role:admin", "a\nb", "x".repeat(65)].map((n) => wish(n)));
  for (const one of [...wishes, { ...await wish("web"), publicKey: "key" }]) {
    assert.equal((await errorOf(authority.issue(nobody, one, {}))).code, "certificateInvalid");
  }
  assert.equal(await names(), "");
});

Deno.test("changes are logged with their caller, and the key is in no answer or log", async () => {
  const { cluster, log, parts, authority, answers, run, wish } = await setUp();
  const key = () => storedAuthority(parts.replica)?.privateKey.reveal().split("\n")[1] as string;
  const [ann, keys] = [{ name: "ann", roles: [] }, [key()]];
  await run(authority.issue(ann, await wish("web"), {}));
  await run(authority.list(ann));
  await run(authority.revoke(ann, "web", {}));
  await run(authority.rotate(ann, {}));
  await run(authority.finishRotation(ann, FINISH));
  assert.deepEqual(
    log.of("administration").map(({ fields }) => `${fields["by"]}: ${fields["action"]}`),
    ["ann: ca issue", "ann: ca revoke", "ann: ca rotate", "ann: ca rotate --finish"],
  );
  const told = JSON.stringify([answers, authority.show(), log.lines, [...cluster.logged]]);
  for (const one of [...keys, key()]) assert.ok(!told.includes(one));
});

Deno.test("all but show() needs the permission admin, and a cluster with an authority", async () => {
  const [replica, clock] = [new FakeReplica(), new VirtualClock()];
  const guarded: typeof openAccess = {
    ...openAccess,
    check: (_, action) => refusal("forbidden", action),
  };
  const cases = [[guarded, /^forbidden admin$/], [openAccess, /^authorityMissing /]] as const;
  for (const [access, expected] of cases) {
    const { authority } = new Service({ replica, clock, access });
    const answers = await Promise.all([
      authority.list(nobody),
      authority.issue(nobody, { name: "web", publicKey: "", ttlMs: DAY_MS }, {}),
      authority.revoke(nobody, "web", {}),
      authority.rotate(nobody, {}),
      authority.finishRotation(nobody, FINISH),
    ]);
    for (const one of answers) {
      assert.match(one.ok ? "" : `${one.error.code} ${one.error.detail}`, expected);
    }
    const shown = authority.show();
    assert.equal(shown.ok || shown.error.code, "authorityMissing");
  }
});
