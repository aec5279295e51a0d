/** Notices arrive as they were sent, also in the bytes that nodes of format level 4 expect. */

import assert from "node:assert/strict";
import { jsonObjectOf, utf8 } from "../../../src/base/mod.ts";
import { fromAnyLevel, toLevel4 } from "../../../src/consensus/peers/level4.ts";
import { framed } from "../../../src/consensus/peers/notices.ts";
import type { PeerMessage } from "../../../src/consensus/peers/types.ts";
import { REPORT } from "./world.ts";

const toOld = (message: PeerMessage) => toLevel4(message, () => REPORT);
const [MAX, KEY] = [Number.MAX_SAFE_INTEGER, "ab".repeat(32)];
const reply = (
  id: number,
  text: string,
) => ({ kind: "statusReply", id, status: utf8(text) } as const);

Deno.test("at level 4, each notice is a status reply with a reserved id", () => {
  const rows: [PeerMessage, id: number, text: string][] = [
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
    assert.deepEqual([toOld(notice), fromAnyLevel(reply(id, text))], [reply(id, text), notice]);
    assert.deepEqual(fromAnyLevel(framed(notice)), notice);
  }
  assert.deepEqual(fromAnyLevel(reply(1, "{}")), reply(1, "{}"));
});

Deno.test("what is malformed in a notice does not reach the node", () => {
  for (const id of [0, MAX - 1, MAX - 3]) {
    for (const text of ["", "null", '{"priority":"3","applied":1.5}']) {
      assert.equal(fromAnyLevel(reply(id, text)), undefined);
    }
  }
  assert.deepEqual(fromAnyLevel(reply(MAX, '{"n1":["zz"],"n2":5}')), {
    kind: "keyReport",
    keys: {},
  });
});

Deno.test("a notice of a later version, or a report without its fields, is ignored", () => {
  for (const json of ['{"kind":"new"}', '{"kind":"report","id":1}', '{"kind":"reportRequest"}']) {
    assert.equal(fromAnyLevel({ kind: "notice", json: utf8(json) }), undefined);
  }
});

Deno.test("at level 4, the status has the report, in both directions", () => {
  const asked = toOld({ kind: "reportRequest", id: 5 });
  assert.ok(asked.kind === "statusRequest");
  const answer = fromAnyLevel(reply(asked.id, JSON.stringify(REPORT)));
  assert.deepEqual(answer, { kind: "report", id: 5, report: REPORT });

  const sent = toOld(reply(1, '{"items":3,"backup":{"everyMs":9}}'));
  assert.ok(sent.kind === "statusReply");
  const backup = { everyMs: 9, ...REPORT.backup };
  assert.deepEqual(jsonObjectOf(sent.status), { ...REPORT, items: 3, backup });
});
