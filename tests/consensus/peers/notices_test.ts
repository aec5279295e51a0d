/** Notices have the bytes that nodes of format level 4 send and expect. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { framed, unframed } from "../../../src/consensus/peers/notices.ts";
import type { Notice } from "../../../src/consensus/peers/types.ts";

const [MAX, KEY] = [Number.MAX_SAFE_INTEGER, "ab".repeat(32)];
const reply = (
  id: number,
  text: string,
) => ({ kind: "statusReply", id, status: utf8(text) } as const);

Deno.test("each notice is a status reply with a reserved id", () => {
  const rows: [Notice, id: number, text: string][] = [
    [{ kind: "priority", priority: 3 }, MAX - 3, '{"priority":3}'],
    [{ kind: "historyPart", bytes: utf8("x") }, MAX - 2, "x"],
    [
      { kind: "relayed", id: "a", request: 1, answer: undefined },
      MAX - 1,
      '{"id":"a","request":1}',
    ],
    [{ kind: "keyReport", keys: { n1: [KEY] } }, MAX, `{"n1":["${KEY}"]}`],
    [
      { kind: "diskReport", diskFull: false, applied: 2, lastIndex: 1, roomBytes: 0 },
      0,
      '{"diskFull":false,"applied":2,"lastIndex":1,"roomBytes":0}',
    ],
  ];
  for (const [notice, id, text] of rows) {
    assert.deepEqual([framed(notice), unframed(reply(id, text))], [reply(id, text), notice]);
  }
  assert.deepEqual(unframed(reply(1, "{}")), reply(1, "{}"));
});

Deno.test("what is malformed in a notice does not reach the node", () => {
  for (const id of [0, MAX - 1, MAX - 3]) {
    for (const text of ["", "null", '{"priority":"3","applied":1.5}']) {
      assert.equal(unframed(reply(id, text)), undefined);
    }
  }
  assert.deepEqual(unframed(reply(MAX, '{"n1":["zz"],"n2":5}')), { kind: "keyReport", keys: {} });
});
