/** Which keys and prefixes the visitor's ranges allow. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { coversKey, coversPrefix, overlapsPrefix } from "../../../src/client/mod.ts";

Deno.test("a prefix is covered only by ranges without a hole", () => {
  // All of a*, b* without bb*, the key d, and everything from x on.
  const ranges = ["61-6162", "6162-6262", "6263-63", "64-6400", "78"]
    .map((text) => text.split("-")).map(([start = "", end = null]) => ({ start, end }));
  const allowed = (test: typeof coversKey) =>
    ["", "a", "b", "bb", "c", "d", "da", "y"].filter((text) => test(ranges, utf8(text)));
  assert.deepEqual(allowed(coversKey), ["a", "b", "d", "y"]);
  assert.deepEqual(allowed(coversPrefix), ["a", "y"]);
  assert.deepEqual(allowed(overlapsPrefix), ["", "a", "b", "d", "y"]);
  assert.ok(coversPrefix(ranges, Uint8Array.of(0xff)));
});
