/** Parsing of transactions in JSON. `testdata/txn.http` has more examples. */

import assert from "node:assert/strict";
import { parseTransactRequest } from "../../../src/api/rest/txn_body.ts";
import { limits, utf8 } from "../../../src/base/mod.ts";

const NO_PAUSE = { pause: () => Promise.resolve() };

async function refused(json: unknown): Promise<string | null> {
  const request = await parseTransactRequest(json, NO_PAUSE);
  return request.ok ? null : request.error.detail;
}

Deno.test("parseTransactRequest() counts checks and steps before it parses them", async () => {
  const most = Array(limits.transactionOperationsCeiling).fill({ op: "get", key: "a" });
  assert.equal(await refused({ then: most }), null);
  const tooMany = "A transaction has at most 10000 checks and steps; this one has 10001.";
  assert.equal(await refused({ then: [...most, 1] }), tooMany);
  assert.equal(await refused({ then: most, else: [{}] }), tooMany);
  assert.equal(await refused({ checks: Array(10_001).fill("x") }), tooMany);
});

Deno.test("parseTransactRequest() accepts base64 with line breaks and without padding", async () => {
  const put = (valueBase64: string) => ({ then: [{ op: "put", key: "a", valueBase64 }] });
  for (const text of ["aGk=", "aGk", "aG\nk=\n"]) {
    const request = await parseTransactRequest(put(text), NO_PAUSE);
    assert.ok(request.ok);
    assert.deepEqual(request.value.steps[0], {
      kind: "put",
      key: utf8("a"),
      value: utf8("hi"),
      contentType: "",
      keepsType: "always",
    });
  }
  for (const text of ["a", "aG-_", "aG=k", "{}"]) {
    assert.equal(await refused(put(text)), "then[0]: valueBase64 is not base64.");
  }
});

Deno.test("parseTransactRequest() lets others be served while it parses many steps", async () => {
  let pauses = 0;
  const then = Array(1_000).fill({ op: "get", key: "a" });
  await parseTransactRequest({ then }, { pause: () => Promise.resolve(void pauses++) });
  assert.equal(pauses, 3);
});
