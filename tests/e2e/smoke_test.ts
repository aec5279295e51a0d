/** The script with which the release workflow tries each binary. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { freePorts } from "../support/ports.ts";
import { BINARY } from "./support/cluster.ts";
import { output } from "./support/process.ts";

function smoke(binary: string) {
  const ports = freePorts(6).map(String);
  return output("node", { args: [`${ROOT}/tools/release/smoke.ts`, binary, ...ports] });
}

Deno.test("the smoke test of a release accepts this build", async () => {
  const { code, stderr } = await smoke(BINARY);
  assert.equal(code, 0, stderr);
});

Deno.test("the smoke test refuses a binary whose commands work, but whose nodes end", async () => {
  const broken = await Deno.makeTempFile({ prefix: "keva-broken-" });
  try {
    await Deno.writeTextFile(broken, `#!/bin/sh\n[ "$1" != serve ] && exec "${BINARY}" "$@"\n`);
    await Deno.chmod(broken, 0o700);
    const { code, stderr } = await smoke(broken);
    assert.equal(code, 1);
    assert.match(stderr, /a node has ended/);
  } finally {
    await Deno.remove(broken);
  }
});
