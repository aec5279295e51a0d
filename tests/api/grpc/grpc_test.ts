/** gRPC: errors, deadlines and streams. `tests/e2e/grpc_test.ts` uses real clients. */

import assert from "node:assert/strict";
import { Code } from "../../../src/api/http2/frames.ts";
import { type Answer, type Http2Client, http2Test } from "../http2/client.ts";

const EMPTY_MESSAGE = "\0\0\0\0\0";
const KEY_A = "\0\0\0\0\x03\n\x01a";
const [SERVING, NOT_SERVING] = ["\0\0\0\0\x02\x08\x01", "\0\0\0\0\x02\x08\x02"];
const NO_LEADER = { code: "noLeader", effect: "none", reason: "None.", leader: null } as const;

function call(
  client: Http2Client,
  method: string,
  { body = EMPTY_MESSAGE, ...headers }: Record<string, string> = {},
): Promise<Answer> {
  return client.ask(`POST /${method}`, {
    headers: { "content-type": "application/grpc", ...headers },
    body,
  });
}

http2Test(
  "gRPC: a failed write says whether it may have happened",
  {},
  async (client, { replica }) => {
    await call(client, "api.KV/Set", { body: KEY_A }); // a node's first write begins with a read
    for (
      const [code, effect, status] of [
        ["noLeader", "none", "14"],
        ["leaderChanged", "unknown", "4"],
        ["diskFull", "none", "8"],
      ] as const
    ) {
      replica.failure = { ...NO_LEADER, code, effect };
      const { fields } = await call(client, "api.KV/Set", { body: KEY_A });
      assert.deepEqual([fields["grpc-status"], fields["keva-effect"]], [status, effect]);
    }
  },
);

http2Test("gRPC: invalid calls, and the deadline", {}, async (client, { replica, clock }) => {
  for (
    const [status, sent] of [
      ["3", { body: "\0\xff\xff\xff\xff" }],
      ["3", { body: KEY_A + KEY_A }],
      ["12", { body: "\x01\0\0\0\0" }],
      ["3", { body: KEY_A, "grpc-timeout": "soon" }],
      ["16", { body: KEY_A, authorization: "Bearer wrong" }],
      // A page that has pointed its name to the node. Other clients send no origin.
      ["9", { body: KEY_A, ":authority": "other.example", origin: "https://other.example" }],
      ["9", { body: KEY_A, ":authority": "other.example", origin: "null" }],
      ["0", { body: KEY_A, ":authority": "other.example" }],
      ["0", { body: KEY_A, ":authority": "#initially=[127.0.0.1:2379]" }],
    ] as const
  ) assert.equal((await call(client, "api.KV/Set", sent)).fields["grpc-status"], status);
  replica.deadlinesMs.length = 0;
  const sentAt = clock.now();
  await call(client, "api.KV/Set", { body: KEY_A, "grpc-timeout": "20S" });
  assert.deepEqual(replica.deadlinesMs.map((at) => Math.round((at - sentAt) / 1_000)), [20]);
});

http2Test(
  "gRPC: List reads only for a client that reads, and never ends early with OK",
  {},
  async (client, { replica, server }) => {
    for (let at = 0; at < 3_000; at++) replica.store(`k${at}`, new Uint8Array(100));
    const [cancelled, stopped] = [
      await call(client, "api.KV/List"),
      await call(client, "api.KV/List"),
    ];
    void server.drain(10_000);
    client.frames.reset(cancelled.stream, Code.cancel).windowUpdate(0, 1e6).windowUpdate(
      stopped.stream,
      1e6,
    );
    await client.wait(500);
    assert.deepEqual([replica.linearizeCalls, stopped.fields["grpc-status"]], [2, "14"]);
  },
);

http2Test(
  "gRPC: health needs no credentials, and follows readiness",
  { authenticated: true },
  async (client, { replica }) => {
    const check = (body = EMPTY_MESSAGE) => call(client, "grpc.health.v1.Health/Check", { body });
    const watch = await call(client, "grpc.health.v1.Health/Watch");
    assert.equal((await check("\0\0\0\0\x08\n\x06api.KV")).body, SERVING);
    assert.equal((await check(KEY_A)).fields["grpc-status"], "5");
    assert.equal((await call(client, "api.KV/GetServers")).fields["grpc-status"], "16");
    replica.failure = NO_LEADER;
    await client.wait(5_000);
    assert.deepEqual([(await check()).body, watch.body], [NOT_SERVING, SERVING + NOT_SERVING]);
  },
);
