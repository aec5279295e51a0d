/** Parsing of transactions in JSON. `testdata/txn.http` has more examples. */

import assert from "node:assert/strict";
import { parseTransactRequest } from "../../../src/api/rest/txn_body.ts";
import { limits, utf8 } from "../../../src/base/mod.ts";

function refused(json: unknown): string | null {
  const request = parseTransactRequest(json);
  return request.ok ? null : request.error.detail;
}

Deno.test("parseTransactRequest() counts checks and steps before it parses them", () => {
  const most = Array(limits.transactionOperationsCeiling).fill({ op: "get", key: "a" });
  assert.equal(refused({ then: most }), null);
  const tooMany = "A transaction has at most 10000 checks and steps; this one has 10001.";
  assert.equal(refused({ then: [...most, 1] }), tooMany);
  assert.equal(refused({ then: most, else: [{}] }), tooMany);
  assert.equal(refused({ checks: Array(10_001).fill("x") }), tooMany);
});

Deno.test("parseTransactRequest() accepts base64 with line breaks and without padding", () => {
  const put = (valueBase64: string) => ({ then: [{ op: "put", key: "a", valueBase64 }] });
  for (const text of ["aGk=", "aGk", "aG\nk=\n"]) {
    const request = parseTransactRequest(put(text));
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
    assert.equal(refused(put(text)), "then[0]: valueBase64 is not base64.");
  }
});
