/** What the flags of the program make V8 do. */

import assert from "node:assert/strict";
import { FLAGS, withV8Flag } from "../../tools/npm/deno_options.js";
import { LINUX, testWith } from "../support/needs.ts";

/** Takes 12 GiB of buffers, which cost no memory because nothing is written to them. */
const GROWING = `
  const kept = [];
  while (kept.length < 12 * 16) {
    kept.push(new ArrayBuffer(64 * 2 ** 20));
    for (let i = 0; i < 100_000; i++) globalThis.garbage = [i, i];
    await new Promise((resolve) => setTimeout(resolve));
  }`;

/** Passes 1.5 GiB of values through a log of 32 MiB, beside a heap of a node's size. */
const WRITING = `
  const heap = Array.from({ length: 400_000 }, (_, i) => ({ i, text: "item " + i }));
  const log = [];
  for (let i = 0; i < 100_000; i++) {
    log[i % 2048] = new Uint8Array(16 * 1024);
    for (let j = 0; j < 300; j++) globalThis.garbage = [i, j];
    if (i % 64 === 0) await new Promise(setImmediate);
  }
  globalThis.heap = heap;`;

async function fullCollectionsOf(program: string): Promise<number> {
  const flags = withV8Flag(FLAGS, "--trace-gc");
  const args = ["run", ...flags, `data:text/javascript,${encodeURIComponent(program)}`];
  const { code, stdout } = await new Deno.Command(Deno.execPath(), { args }).output();
  assert.equal(code, 0);
  return new TextDecoder().decode(stdout).split("Mark-Compact").length - 1;
}

testWith("Full collections become rarer as the buffers grow beyond 8 GiB", [LINUX], async () => {
  const count = await fullCollectionsOf(GROWING);
  // About 55; 100 without the flags for buffers, and 115 with the default global limit.
  assert.ok(count > 0 && count < 70, `${count}`);
});

Deno.test("A stream of large values causes few full collections", async () => {
  const count = await fullCollectionsOf(WRITING);
  // Five, and ten on a busy machine; at least 27 if the heap may only grow by half.
  assert.ok(count < 18, `${count}`);
});
