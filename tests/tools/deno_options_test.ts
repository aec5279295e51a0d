/** What the flags of the program make V8 do. */

import assert from "node:assert/strict";
import { FLAGS, withV8Flag } from "../../tools/npm/deno_options.js";
import { LINUX, testWith } from "../support/needs.ts";

/** Takes 12 GiB of buffers, which cost no memory because nothing is written to them. */
const PROGRAM = `
  const kept = [];
  while (kept.length < 12 * 16) {
    kept.push(new ArrayBuffer(64 * 2 ** 20));
    for (let i = 0; i < 100_000; i++) globalThis.garbage = [i, i];
    await new Promise((resolve) => setTimeout(resolve));
  }`;

testWith("Full collections become rarer as the buffers grow beyond 8 GiB", [LINUX], async () => {
  const flags = withV8Flag(FLAGS, "--trace-gc");
  const args = ["run", ...flags, `data:text/javascript,${encodeURIComponent(PROGRAM)}`];
  const { code, stdout } = await new Deno.Command(Deno.execPath(), { args }).output();
  const count = new TextDecoder().decode(stdout).split("Mark-Compact").length - 1;
  assert.equal(code, 0);
  // About 55; 100 without the flags for buffers, and 115 with the default global limit.
  assert.ok(count > 0 && count < 70, `${count}`);
});
