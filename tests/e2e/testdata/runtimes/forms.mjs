/** Both forms of both packages export the same client, and know each other's errors. */

import assert from "node:assert/strict";
import { createRequire } from "node:module";

// The packages are installed only where this runs, so the type check must not look for them.
const [whole, client] = await Promise.all(["keva", "keva-client"].map((name) => import(name)));
const require = createRequire(import.meta.url);
const forms = [whole, client, require("keva"), require("keva-client")];
for (const form of forms) {
  assert.equal(
    Object.keys(form).filter((name) => !/createTestCluster|KevaNode/.test(name))
      .sort().join(" "),
    "KevaClient KevaError PORT_STANDARD connect keyTarget parseEndpoint parseEndpoints urlOf",
  );
  for (const { KevaError } of forms) {
    assert.ok(new form.KevaError({}) instanceof KevaError);
  }
  for (const other of [null, "", new Error()]) {
    assert.ok(!(other instanceof form.KevaError));
  }
  class Own extends form.KevaError {}
  assert.ok(new Own({}) instanceof Own && !(new form.KevaError({}) instanceof Own));
}
