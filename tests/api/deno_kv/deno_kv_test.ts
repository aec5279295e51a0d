/** KV Connect: what the real clients of `tests/e2e/deno_kv_test.ts` cannot be made to show. */

import assert from "node:assert/strict";
import { MutationType, ValueEncoding, WRITE_INPUT } from "../../../src/api/deno_kv/messages.ts";
import { encodeMessage } from "../../../src/api/protobuf/codec.ts";
import type { Encodable } from "../../../src/api/protobuf/schema.ts";
import { concat, latin1Text, limits } from "../../../src/base/mod.ts";
import { type Http2Client, http2Test } from "../http2/client.ts";
import { item } from "../support.ts";

const SET = {
  key: item("a"),
  type: MutationType.set,
  value: { data: new Uint8Array(8), encoding: ValueEncoding.u64 },
};
const headers = { "x-denokv-version": "3" };
const NO_LEADER = { code: "noLeader", effect: "none", reason: "None.", leader: null } as const;

async function write(client: Http2Client, message: Encodable<typeof WRITE_INPUT>): Promise<string> {
  const body = latin1Text(concat(encodeMessage(WRITE_INPUT, message)));
  const answer = await client.ask("POST /deno/db/atomic_write", { headers, body });
  return `${answer.fields[":status"]} ${answer.body}`;
}

http2Test("KV Connect: the highest common version is chosen", {}, async (client) => {
  for (
    const [offer, version, url] of [
      ["", 1, "http://n1/deno/db"],
      ["1,2", 2, "/deno/db"],
      ["3,4,1", 3, "/deno/db"],
    ]
  ) {
    const body = offer === "" ? "" : `{"supportedVersions":[${offer}]}`;
    const metadata = JSON.parse((await client.ask("POST /deno/db", { body })).body);
    assert.deepEqual([metadata.version, metadata.endpoints[0].url], [version, url]);
  }
  assert.match(
    (await client.ask("POST /deno/db", { body: '{"supportedVersions":[4]}' })).body,
    /1, 2 or 3/,
  );
  assert.match((await client.ask("POST /")).body, /the path is \/deno\/NAME/);
  for (const name of ["", "a/b", "a%2Fb", ".."]) {
    assert.match((await client.ask(`POST /deno/${name}`)).body, /no name of a database/);
  }
});

http2Test("KV Connect: only a write without effect gets a 5xx", {}, async (client, { replica }) => {
  await write(client, { mutations: [SET] }); // a node's first write begins with a read
  for (
    const [code, effect, answer] of [
      ["noLeader", "none", /^503/],
      ["timeout", "unknown", /^200 $/],
      ["diskFull", "none", /^400 .*disk space/],
    ] as const
  ) {
    replica.failure = { ...NO_LEADER, code, effect };
    assert.match(await write(client, { mutations: [SET] }), answer);
  }
});

http2Test(
  "KV Connect: queues and invalid mutations are refused",
  {},
  async (client, { replica }) => {
    assert.match(
      await write(client, { mutations: [SET], enqueues: [{}] }),
      /^400 .*Queues are not/,
    );
    for (
      const wrong of [
        { type: 7 },
        { sumClamp: true },
        { value: { encoding: ValueEncoding.u64 } },
        { key: item("") },
      ]
    ) {
      assert.match(await write(client, { mutations: [{ ...SET, ...wrong }] }), /^400/);
    }
    assert.equal(replica.commands.length, 0);
  },
);

http2Test(
  "KV Connect: a watch sends keepalives, and ends on a node that is cut off",
  {},
  async (client, { replica }) => {
    const watch = await client.ask("POST /deno/db/watch", { headers, body: "\n\x03\n\x01a" });
    const { length } = watch.body;
    replica.store("deno/db/ab", item("another key"));
    await client.wait(2 * limits.keyWatchQuietMs);
    assert.deepEqual([watch.body.slice(length), watch.isComplete], ["\0".repeat(8), false]);
    replica.failure = NO_LEADER;
    await client.wait(limits.keyWatchQuietMs);
    assert.ok(watch.isComplete);
  },
);

http2Test(
  "KV Connect: a sum that fails undoes the mutations before it",
  {},
  async (client, { replica }) => {
    await replica.raiseLevel(2, Infinity);
    replica.store("deno/db/b", item("text"));
    const mutations = [SET, { ...SET, key: item("b"), type: MutationType.sum }];
    assert.match(await write(client, { mutations }), /^400 .*not numbers of the same type/);
    assert.equal(replica.state.size, 1);
  },
);
