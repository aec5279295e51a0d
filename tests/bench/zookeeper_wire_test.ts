/** The records that the load generator exchanges with ZooKeeper. */

import assert from "node:assert/strict";
import {
  type Answer,
  headFault,
  Request,
  revisionOf,
  valueOf,
} from "../../bench/zookeeper/wire.ts";

const KEY = new TextEncoder().encode("0123456789abcdef");

function hex(text: string): Uint8Array {
  return Uint8Array.fromHex(text.replaceAll(" ", ""));
}

/** Between other bytes, as in the buffer of a connection. */
function answer(text: string): Answer {
  const bytes = hex(`ff ${text} ff`);
  return { bytes, view: new DataView(bytes.buffer), start: 1, end: bytes.length - 1 };
}

Deno.test("a request to ZooKeeper has its xid, and the key in its path and value", () => {
  const [path, value] = [`00000011 2f${KEY.toHex()}`, `00000010 ${KEY.toHex()}`];
  for (
    const [kind, expected] of [
      ["sync", `0000001d 00000007 00000009 ${path}`],
      ["getData", `0000001e 00000007 00000004 ${path} 00`],
      ["setData", `00000035 00000007 00000005 ${path} ${value} ffffffff`],
    ] as const
  ) assert.deepEqual(new Request(kind, 16).encode(7, KEY), hex(expected), kind);
});

Deno.test("an answer of ZooKeeper has a value and the key's last change, or an error", () => {
  const head = "00000007 0000000100000009";
  const stat = `0000000100000002 0000000100000005 ${"00".repeat(52)}`;
  const found = answer(`${head} 00000000 00000002 abcd ${stat}`);
  const { bytes, start, end } = valueOf(found);
  assert.equal(bytes.subarray(start, end).toHex(), "abcd");
  assert.equal(revisionOf(found), 2 ** 32 + 5);
  assert.equal(revisionOf(answer(`${head} 00000000`)), 0);
  assert.equal(headFault(found, 7), null);
  assert.equal(headFault(found, 8), "wrong: the answer to another request");
  assert.equal(headFault(answer(`${head} ffffff9b`), 7), "wrong: no value");
  assert.equal(headFault(answer(`${head} fffffffc`), 7), "error -4");
});
