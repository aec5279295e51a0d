/** Whoever may not read an item learns nothing of it, and whoever may not write it cannot change it. */

import assert from "node:assert/strict";
import { parsePolicy } from "../../../src/model/access/mod.ts";
import { gate, type Harness, request } from "../support.ts";
import { ALL, bytes, type EtcdClient, etcdTest, type Input, text } from "./support.ts";
import { itemIn } from "../../support/state.ts";

const POLICY = `p, ann, app/, consume
p, ann, app/, produce
p, ann, app/secret, consume, deny
p, ann, app/secret, produce, deny
p, ann, inbox/, write
p, ann, news/, consume
p, reader, app/, read
`;
const OPTIONS = { authenticated: true, policy: () => parsePolicy("policy.csv", POLICY) };
const DENIED = "7 etcdserver: permission denied";
const [OWN, SECRET, INBOX] = ["app/own", "app/secret", "inbox/1"].map(bytes) as [
  Uint8Array,
  Uint8Array,
  Uint8Array,
];
const APP = { key: bytes("app/"), range_end: bytes("app0") };

function administer(harness: Harness, line: string, body?: object): Promise<string> {
  const headers = [
    `Authorization: Bearer ${harness.operatorToken}`,
    "Content-Type: application/json",
  ];
  return harness.exchange(request(line, headers, body && JSON.stringify(body)));
}

async function tokenOf(harness: Harness, name: string): Promise<string> {
  const answer = await administer(harness, "POST /v1/tokens", { name });
  return /"token":"([^"]+)"/.exec(answer)?.[1] ?? assert.fail(answer);
}

function accessTest(
  name: string,
  run: (clients: Record<"ann" | "root" | "nobody", EtcdClient>, harness: Harness) => Promise<void>,
): void {
  etcdTest(name, OPTIONS, async (nobody, harness) => {
    for (const key of [OWN, SECRET, INBOX]) harness.replica.store(text(key), bytes("41"));
    const ann = nobody.with({ token: await tokenOf(harness, "ann") });
    await run({ ann, root: nobody.with({ token: harness.operatorToken }), nobody }, harness);
  });
}

accessTest("a token is the password", async ({ nobody }, harness) => {
  const password = await tokenOf(harness, "reader");
  const { token } = await nobody.call("Auth/Authenticate", { name: "reader", password });
  assert.equal((await nobody.with({ token }).call("KV/Range", { key: OWN })).count, 1);
  const twice = nobody.with({ token: `${token}, ${token}` }); // as two fields are joined
  assert.equal((await twice.call("KV/Range", { key: OWN })).count, 1);
  const json = await harness.exchange(
    request("POST /v3/kv/range", [`Authorization: ${token}`], `{"key":"${OWN.toBase64()}"}`),
  );
  assert.match(json, /"count":"1"/);
  assert.equal(
    await nobody.statusOf("Auth/Authenticate", { name: "reader", password: "wrong" }),
    "3 etcdserver: authentication failed, invalid user ID or password",
  );
  assert.equal(
    await nobody.with({ token: "x" }).statusOf("KV/Range", ALL),
    "16 etcdserver: invalid auth token",
  );
  for (
    const name of ["KV/Txn", "Watch/Watch", "Lease/LeaseKeepAlive", "Maintenance/Status"] as const
  ) {
    assert.equal(await nobody.statusOf(name, {}), "3 etcdserver: user name is empty");
  }
});

etcdTest("a password is not needed where all may read", {}, async (etcd) => {
  assert.equal(
    await etcd.statusOf("Auth/Authenticate", { name: "root", password: "old" }),
    "9 etcdserver: authentication is not enabled",
  );
});

accessTest("a stranger gets all members, without peer addresses", async ({ ann, nobody }) => {
  const known = (await ann.call("Cluster/MemberList", {})).members;
  assert.equal(known[0]?.peerURLs.length, 1);
  for (const stranger of [nobody, nobody.with({ token: "outdated" })]) {
    const { header, members } = await stranger.call("Cluster/MemberList", {});
    assert.deepEqual(members, known.map((member) => ({ ...member, peerURLs: [] })));
    assert.equal(header.revision, 0);
  }
});

accessTest("ranges and counts leave out hidden items, also in the past", async ({ ann, root }) => {
  const { header: { revision } } = await root.call("KV/Put", { key: SECRET });
  await root.call("KV/DeleteRange", ALL);
  for (const more of [{}, { limit: 1 }, { sort_target: 4, sort_order: 2 }]) {
    const { kvs, count, more: hasMore } = await ann.call("KV/Range", { ...ALL, revision, ...more });
    assert.deepEqual([kvs.map(({ key }) => text(key)), count, hasMore], [["app/own"], 1, false]);
  }
  for (const keys of [{ key: SECRET }, { key: SECRET, range_end: bytes("app/secreu") }]) {
    assert.equal(await ann.statusOf("KV/Range", { ...keys, count_only: true }), DENIED);
  }
});

accessTest(
  "transactions reveal and change nothing hidden, in any branch",
  async ({ ann }, { replica }) => {
    const own = { request_put: { key: OWN } };
    const hidden = [
      { request_range: { key: SECRET } },
      { request_range: { ...APP, count_only: true } },
      { request_put: { key: SECRET } },
      { request_put: { key: INBOX, prev_kv: true } },
      { request_put: { key: INBOX, ignore_value: true } },
      { request_put: { key: INBOX, ignore_lease: true } },
      { request_delete_range: { key: INBOX, prev_kv: true } },
      { request_delete_range: APP },
      { request_txn: { compare: [{ key: INBOX }] } },
      { request_txn: { compare: [APP] } },
    ];
    const requests: Input<"KV/Txn">[] = [
      { compare: [{ key: SECRET }] },
      ...hidden.map((one) => ({ success: [own], failure: [{ request_txn: { failure: [one] } }] })),
    ];
    const { applied } = replica.state;
    for (const one of requests) assert.equal(await ann.statusOf("KV/Txn", one), DENIED);
    assert.equal(await ann.statusOf("KV/Compact", { revision: applied }), DENIED);
    assert.equal(replica.state.applied, applied);
    assert.equal((await ann.call("KV/DeleteRange", { key: INBOX })).deleted, 1);
    assert.equal(replica.state.find(INBOX), undefined);
    assert.equal((await ann.call("KV/DeleteRange", { key: OWN })).deleted, 1);
  },
);

accessTest("a lease gives no way to hidden items", async ({ ann, root, nobody }, harness) => {
  const { ID } = await ann.call("Lease/LeaseGrant", { TTL: 60 });
  await root.call("KV/Put", { key: SECRET, lease: ID });
  assert.equal(await ann.statusOf("Lease/LeaseTimeToLive", { ID, keys: true }), DENIED);
  assert.equal(await ann.statusOf("Lease/LeaseRevoke", { ID }), DENIED);
  assert.equal(await ann.statusOf("Lease/LeaseKeepAlive", { ID }), DENIED);
  assert.equal(await ann.statusOf("KV/Put", { key: OWN, lease: ID }), DENIED);
  await root.call("KV/Put", { key: OWN, lease: ID });
  assert.equal((await ann.call("Lease/LeaseKeepAlive", { ID })).TTL, 60);
  assert.equal(await ann.statusOf("Lease/LeaseRevoke", { ID }), DENIED);
  await root.call("KV/Put", { key: SECRET });
  await ann.call("Lease/LeaseRevoke", { ID });
  assert.deepEqual([OWN, SECRET].map((key) => harness.replica.state.find(key) !== undefined), [
    false,
    true,
  ]);

  const reader = nobody.with({ token: await tokenOf(harness, "reader") });
  assert.equal(await reader.statusOf("Lease/LeaseGrant", { TTL: 60 }), DENIED);
});

accessTest(
  "an item that joins a lease during its revocation is not deleted",
  async ({ ann }, { replica }) => {
    const { ID } = await ann.call("Lease/LeaseGrant", { TTL: 60 });
    const execute = replica.execute.bind(replica);
    replica.execute = (command, deadlineMs) => {
      replica.change({
        kind: "put",
        key: SECRET,
        value: OWN,
        contentType: "",
        lifetime: { lease: ID },
      });
      return execute(command, deadlineMs);
    };
    assert.equal(await ann.statusOf("Lease/LeaseRevoke", { ID }), DENIED);
    assert.equal(replica.state.find(SECRET)?.lease, ID);
  },
);

accessTest(
  "the first write after a start meets a revocation that arrives late",
  async ({ ann }, harness) => {
    const open = gate(harness);
    const call = ann.open("KV/Put").send({ key: OWN }).endRequest();
    await call.take();
    harness.replica.change({ kind: "deleteRecord", of: "token", name: "ann" });
    open();
    await call.take();
    assert.match(call.status ?? "", /^16 /);
    assert.equal(text(itemIn(harness.replica.state, OWN)?.value as Uint8Array), "41");
  },
);

accessTest(
  "a rule that arrives during a write hides the previous value",
  async ({ ann }, harness) => {
    const { replica } = harness;
    await ann.call("KV/Put", { key: OWN }); // the first write waits before it is sent
    const rule = await administer(harness, "POST /v1/policy", {
      rule: "p, ann, app/own, read, deny",
    });
    assert.match(rule, /^HTTP\/1.1 200/);
    const [record] = replica.state.records("policy");
    assert.ok(record !== undefined);
    replica.change({ kind: "deleteRecord", of: "policy", name: record.name });
    const open = gate(harness);
    const call = ann.open("KV/Put").send({ key: OWN, prev_kv: true }).endRequest();
    await call.take();
    replica.change({ kind: "setRecord", of: "policy", name: record.name, body: record.body });
    open();
    assert.deepEqual(await call.take(), []);
    assert.match(call.status ?? "", /^14 /);
  },
);

accessTest(
  "a node that is catching up cancels no watch for lack of a rule",
  async ({ ann }, harness) => {
    Object.assign(harness.replica, { isCatchingUp: true });
    const call = ann.open("Watch/Watch").send({ create_request: { key: SECRET } });
    assert.deepEqual(await call.take(), []);
    assert.match(call.status ?? "", /^14 /);
  },
);

accessTest(
  "watches leave out hidden items, and end when the rules for their keys change",
  async ({ ann, root }, harness) => {
    const call = ann.open("Watch/Watch")
      .send({ create_request: { ...ALL, prev_kv: true } }, { create_request: { key: SECRET } });
    assert.deepEqual((await call.take()).map(({ cancel_reason }) => cancel_reason), [
      "",
      "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    ]);
    const unaffected = ann.open("Watch/Watch").send({ create_request: APP });
    await unaffected.take();
    await root.call("KV/DeleteRange", ALL);
    const events = (await call.take()).flatMap(({ events }) => events);
    assert.deepEqual(events.map(({ prev_kv }) => text(prev_kv.key)), ["app/own"]);

    await administer(harness, "POST /v1/policy", { rule: "p, ann, more/, consume" });
    const [ended] = await call.take(2_000);
    assert.deepEqual(
      [ended?.canceled, ended?.compact_revision],
      [true, harness.replica.state.applied],
    );
    assert.deepEqual((await unaffected.take()).map(({ canceled }) => canceled), [false]);
    await administer(harness, "POST /v1/policy", { rule: "p, ann, app/z, consume, deny" });
    assert.deepEqual((await unaffected.take(2_000)).map(({ canceled }) => canceled), [true]);
    await administer(harness, "DELETE /v1/tokens?name=ann");
    await call.take(2_000);
    assert.equal(call.status, "16 etcdserver: invalid auth token");
  },
);
