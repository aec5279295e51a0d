/** The encoding of a leader's reply to a forwarded command. */

import assert from "node:assert/strict";
import { ok } from "../../../src/base/mod.ts";
import {
  decodeReply,
  encodeReplies,
  type ForwardedWriteReply,
} from "../../../src/node/core/reply.ts";

const CODES = ["noLeader", "overloaded", "timeout", "leaderChanged", "diskFull", "stopping"];

Deno.test("decodeReply() reads every failure, with each code and effect", () => {
  for (const code of CODES) {
    for (const effect of ["none", "unknown"]) {
      for (const leader of ["n1", null]) {
        const error = { code, effect, reason: "why", leader };
        const reply = { ok: false, error } as ForwardedWriteReply;
        assert.deepEqual(decodeReply(bytesOf(reply)), ok(reply), `${code} ${effect}`);
      }
    }
  }
});

Deno.test("decodeReply() reads outcomes, and 'not the leader'", () => {
  const replies: ForwardedWriteReply[] = [
    "notLeader",
    ok({ kind: "writeApplied", revision: 2 ** 40, existed: [true, false] }),
    ok({ kind: "checkFailed", check: 3, revision: 0 }),
  ];
  const bytes = encodeReplies(replies);
  assert.deepEqual(bytes.map(decodeReply), replies.map((reply) => ok(reply)));
});

Deno.test("decodeReply() refuses other bytes", () => {
  const unknownCode = bytesOf(
    { ok: false, error: { code: "nonsense", effect: "none", reason: "", leader: null } } as never,
  );
  for (const bytes of [new Uint8Array(0), Uint8Array.of(3), Uint8Array.of(0), unknownCode]) {
    assert.equal(decodeReply(bytes).ok, false);
  }
});

function bytesOf(reply: ForwardedWriteReply): Uint8Array {
  return encodeReplies([reply])[0] as Uint8Array;
}
