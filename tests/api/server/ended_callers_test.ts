/** What happens to the connections and requests of a caller whose token ends, or that goes away. */

import assert from "node:assert/strict";
import { parsePolicy } from "../../../src/model/access/mod.ts";
import { err } from "../../../src/base/mod.ts";
import { Code } from "../../../src/api/http2/frames.ts";
import { withLimits } from "../../support/with_limits.ts";
import { bytes, etcdTest, text } from "../etcd/support.ts";
import { Http2Client, http2Test } from "../http2/client.ts";
import { gate, Harness, request, statuses } from "../support.ts";

const OPTIONS = { authenticated: true };
const [READ, WRITE] = ["GET /v1/storage/key/a", "PUT /v1/storage/key/a"];
const WATCH = "GET /v1/storage/watch";
/** Longer than the notice for an ended token, and shorter than every timeout. */
const NOTICE_MS = 2_000;

async function bearer(harness: Harness, name: string): Promise<{ authorization: string }> {
  return { authorization: `Bearer ${await harness.token(name)}` };
}

async function revoke(harness: Harness, name: string): Promise<void> {
  const headers = [`Authorization: Bearer ${harness.operatorToken}`];
  const answer = await harness.exchange(request(`DELETE /v1/tokens?name=${name}`, headers));
  assert.deepEqual(statuses(answer), [200]);
}

/** Sends a write that the replica holds back until the returned function is called. */
async function holding(harness: Harness, send: () => Promise<unknown>): Promise<() => void> {
  const open = gate(harness);
  await send();
  harness.replica.gate = null;
  return open;
}

http2Test(
  "HTTP/1.1: a revoked token loses its connections, after a running write",
  OPTIONS,
  async (_, harness) => {
    const [ann, bob] = [await bearer(harness, "ann"), await bearer(harness, "bob")]
      .map(({ authorization }) => [`Authorization: ${authorization}`]);
    const sending = async (text: string) => {
      const client = await harness.connect();
      await client.exchange(text);
      return client;
    };
    const ofAnn = {
      idle: await sending(request(WRITE, ann, "1")),
      retrying: await sending(request(READ, ann)),
      watching: await sending(request(WATCH, ann)),
      uploading: await sending(request(WRITE, ann, "12").slice(0, -1)),
      writing: await harness.connect(),
    };
    const ofBob = [
      await sending(request(WATCH, bob)),
      await sending(request(READ, ann) + request(READ, bob)),
    ];
    const open = await holding(harness, () => ofAnn.writing.exchange(request(WRITE, ann, "2")));
    await revoke(harness, "ann");
    assert.deepEqual(statuses(await ofAnn.retrying.exchange(request(READ, ann))), [401]);
    await harness.clock.advance(NOTICE_MS);
    const left = () =>
      Object.entries(ofAnn).filter(([, { ended }]) => !ended).map(([name]) => name);
    assert.deepEqual(left(), ["writing"]);
    assert.match(ofAnn.watching.take(), /event: closed.*unauthenticated/s);
    open();
    await harness.clock.advance(10);
    assert.deepEqual([statuses(ofAnn.writing.take()), left()], [[200], []]);
    assert.deepEqual(ofBob.map(({ ended }) => ended), [false, false]);
    assert.match(ofBob[0]?.take() ?? "", /event: put/);
  },
);

http2Test("tokens that are revoked in a row each get their notice", OPTIONS, async (_, harness) => {
  const clients = [];
  for (let number = 0; number < 8; number++) {
    const { authorization } = await bearer(harness, `app${number}`);
    const client = await harness.connect();
    await client.exchange(request(READ, [`Authorization: ${authorization}`]));
    clients.push(client);
  }
  for (const [number, client] of clients.entries()) {
    await revoke(harness, `app${number}`);
    await harness.clock.advance(700);
    assert.equal(client.ended, false);
  }
  await harness.clock.advance(NOTICE_MS);
  assert.ok(clients.every(({ ended }) => ended));
});

http2Test(
  "HTTP/2: a revoked token loses its streams, but not a running write or others' streams",
  OPTIONS,
  async (client, harness) => {
    const [ann, bob] = [await bearer(harness, "ann"), await bearer(harness, "bob")];
    await client.ask(WRITE, { headers: ann, body: "1" });
    const ofBob = await client.ask(WATCH, { headers: bob });
    const watch = await client.ask(WATCH, { headers: ann });
    const upload = await client.ask(WRITE, { headers: ann, body: "1", isOpen: true });
    const write = client.begin(WRITE, { headers: ann, body: "2" });
    const open = await holding(harness, () => client.wait());
    await revoke(harness, "ann");
    await client.wait(NOTICE_MS);
    assert.deepEqual([watch.isComplete, upload.reset, write.reset], [true, Code.cancel, undefined]);
    open();
    await client.wait();
    assert.equal(write.fields[":status"], "200");
    assert.match(ofBob.body, /event: put/);
    assert.deepEqual([ofBob.isComplete, ofBob.reset, client.goAways], [false, undefined, []]);
  },
);

http2Test(
  "HTTP/2: a connection of a revoked token alone ends after its running write",
  OPTIONS,
  async (client, harness) => {
    const headers = await bearer(harness, "ann");
    await client.ask(WRITE, { headers, body: "1" });
    const write = client.begin(WRITE, { headers, body: "2" });
    const open = await holding(harness, () => client.wait());
    await revoke(harness, "ann");
    await client.wait(3 * NOTICE_MS);
    assert.deepEqual([client.goAways.length, client.socket.ended], [1, false]);
    open();
    await client.wait(NOTICE_MS);
    assert.deepEqual([write.fields[":status"], client.socket.ended], ["200", true]);
  },
);

etcdTest(
  "a revoked token loses its silent streams, and others keep theirs",
  {
    ...OPTIONS,
    policy: () =>
      parsePolicy("policy.csv", "p, ann, *, consume\np, ann, *, write\np, bob, *, consume"),
  },
  async (etcd, harness) => {
    const ann = etcd.with({ token: await harness.token("ann") });
    const bob = etcd.with({ token: await harness.token("bob") });
    const create_request = { key: bytes("a") };
    const ofAnn = [
      ann.open("Lease/LeaseKeepAlive"),
      ann.open("Watch/Watch").send({ create_request }),
    ];
    const ofBob = bob.open("Watch/Watch").send({ create_request });
    await ofBob.take();
    await revoke(harness, "ann");
    await ofBob.take(NOTICE_MS);
    for (const { answer } of ofAnn) assert.ok(answer.isComplete || answer.reset !== undefined);
    harness.replica.store("a", bytes("1"));
    const [{ events: [event] = [] } = {}] = await ofBob.take();
    assert.equal(text(event?.kv.value ?? bytes("")), "1");
  },
);

Deno.test("requests that wait when their connection breaks count no longer", () =>
  withLimits({ runningRequestsMax: 1, contendedRequestsMin: 1 }, async () => {
    const harness = await Harness.start();
    const { clock, network, replica, service: { scheduler } } = harness;
    const [first, second] = [await harness.connect(), await harness.connect()];
    const third = await Http2Client.of(harness);
    const open = gate(harness);
    for (const client of [first, second]) await client.exchange(request(WRITE, [], "1"));
    await third.ask(WRITE, { body: "1" });
    assert.deepEqual([scheduler.requests.used, scheduler.waiting], [3, 2]);
    network.reset("client", "server");
    await clock.advance(10);
    open();
    await clock.advance(100);
    const used = [...harness.server.pools(), ...harness.service.pools].filter(({ used }) =>
      used > 0
    );
    assert.deepEqual([used, scheduler.waiting], [[], 0]);
    // HTTP/1.1 reads nothing while a request waits, so it learns too late that its client is gone.
    assert.equal(replica.commands.length, 2);
    assert.deepEqual(statuses(await harness.exchange(request(WRITE, [], "1"))), [200]);
    await harness.stop();
  }));

Deno.test("a node that has just started takes no anonymous write before it has caught up", async () => {
  const harness = await Harness.start();
  harness.replica.linearize = () =>
    Promise.resolve(err({ code: "noLeader", effect: "none", reason: "", leader: null }));
  assert.deepEqual(statuses(await harness.exchange(request(WRITE, [], "1"))), [503]);
  assert.deepEqual(harness.replica.commands, []);
  await harness.stop();
});
