/** How errors are reported: their statuses and what clients are advised to do. */

import assert from "node:assert/strict";
import { describeError, type ErrorCode, errorCodes } from "../../src/api/http/errors.ts";
import { golden } from "../support/golden.ts";

/** Reported by the replica. All others occur before a write is sent, so their effect is known. */
const FAILURES: ErrorCode[] = [
  ...["noLeader", "overloaded", "timeout", "leaderChanged", "diskFull", "stopping"] as const,
];

Deno.test("describeError() gives every error its status, retryability and advice", () => {
  const lines = errorCodes.flatMap((code) => {
    const canBeUnknown = FAILURES.includes(code) || code === "internal";
    return (canBeUnknown ? ["none", "unknown"] as const : ["none"] as const).map((effect) => {
      const { status, title, next, retryAfterSeconds: after } = describeError({ code, effect });
      const retry = after === null ? "final" : `retryable after ${after} s`;
      return `${code} (${effect}): ${status}, ${retry}\n  ${title}. ${next}\n`;
    });
  });
  golden(import.meta.url, "errors.txt", lines.join(""));
});

Deno.test("describeError() returns 504 for an unknown effect, and never a time to retry", () => {
  for (const code of FAILURES) {
    const unknown = describeError({ code, effect: "unknown" });
    assert.equal(unknown.status, 504, code);
    assert.equal(unknown.retryAfterSeconds, null, code);
    const none = describeError({ code, effect: "none" });
    assert.notEqual(none.status, 504, code);
    assert.ok(none.retryAfterSeconds, code);
  }
});

Deno.test("describeError() has a title and an advice for every code", () => {
  for (const code of errorCodes) {
    const { status, title, next } = describeError({ code, effect: "none" });
    assert.match(title, /^[A-Z].*[^.]$/, code);
    assert.match(next, /^[A-Z].*\.$/, code);
    assert.ok(status >= 400 && status < 600, code);
  }
});
