import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { keyTarget } from "../../../src/client/encoding/key_target.ts";
import { fc } from "../../support/property.ts";

const ROUTE = "/v1/storage/key/";

/** Decodes a target as a node does: the raw rest of the path, or the parameter. */
function keyOf(target: string): Uint8Array {
  assert.ok(target.startsWith(ROUTE));
  const [path, parameters] = target.slice(ROUTE.length).split("?") as [string, string?];
  if (parameters !== undefined) {
    const base64 = new URLSearchParams(parameters).get("key64") as string;
    return Uint8Array.fromBase64(base64, { alphabet: "base64url" });
  }
  const bytes = path.match(/%[0-9A-F]{2}|[^%]/g) ?? [];
  return Uint8Array.from(
    bytes,
    (part) => part.length === 3 ? parseInt(part.slice(1), 16) : part.charCodeAt(0),
  );
}

/** The target after a URL parser, which every `fetch` uses, has processed it. */
function throughUrl(target: string): string {
  const url = new URL(`http://localhost:380${target}`);
  return url.pathname + url.search;
}

Deno.test("keyTarget() returns targets that a URL parser does not change", async () => {
  const dots = fc.array(fc.constantFrom(0x2e, 0x2f, 0x25, 0x32, 0x65), {
    minLength: 1,
    maxLength: 8,
  })
    .map((bytes) => Uint8Array.from(bytes));
  const key = fc.oneof(fc.uint8Array({ minLength: 1, maxLength: 64 }), dots);
  await fc.assert(
    fc.property(key, (bytes) => {
      const target = keyTarget(bytes);
      assert.equal(throughUrl(target), target);
      assert.deepEqual(keyOf(target), bytes);
    }),
    { numRuns: 2000 },
  );
});

Deno.test("keyTarget() returns different targets for different keys", async () => {
  const bytes = fc.uint8Array({ minLength: 1, maxLength: 3 });
  await fc.assert(fc.property(bytes, bytes, (a, b) => {
    return `${a}` === `${b}` || keyTarget(a) !== keyTarget(b);
  }));
});

const TARGETS: Record<string, string> = {
  "greeting": "greeting",
  "a/b": "a%2Fb",
  "a b?c#d": "a%20b%3Fc%23d",
  "ключ": "%D0%BA%D0%BB%D1%8E%D1%87",
  "..": "?key64=Li4",
  ".": "?key64=Lg",
  "...": "...",
  "%2e%2e": "%252e%252e",
  "../../etc/passwd": "..%2F..%2Fetc%2Fpasswd",
  "\\": "%5C",
  "\0": "%00",
};

for (const [key, target] of Object.entries(TARGETS)) {
  Deno.test(`keyTarget() of ${JSON.stringify(key)} is ${target}`, () => {
    assert.equal(keyTarget(utf8(key)), ROUTE + target);
  });
}
