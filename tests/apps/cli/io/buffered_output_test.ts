import assert from "node:assert/strict";
import { BufferedOutput } from "../../../../src/apps/cli/io/buffered_output.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

const MIB = "x".repeat(1024 * 1024);

/** An output on which the test decides when a text was written. */
function pausing() {
  const clock = new VirtualClock();
  const waiting: (() => void)[] = [];
  let taken = 0;
  const output = new BufferedOutput({
    clock,
    send: (text) =>
      new Promise((resolve) => {
        waiting.push(() => {
          taken += text.length;
          resolve();
        });
      }),
  });
  return { clock, output, taken: () => taken, take: () => waiting.shift()?.() };
}

Deno.test("BufferedOutput buffers all output while its reader pauses", async () => {
  const { clock, output, taken, take } = pausing();
  let written = 0;
  const writing = (async () => {
    for (; written < 60; written++) await output.write(MIB);
  })();
  await clock.settle();
  assert.equal(written, 16, "so much has room at once");
  const before = written;
  await clock.advance(35_000);
  assert.ok(
    written > before + 4 && written < 60,
    `${written}: slowly, so that the node sees progress`,
  );
  const finished = writing.then(() => output.finish());
  let isFinished = false;
  void finished.then(() => isFinished = true);
  while (!isFinished) {
    take();
    await clock.settle();
  }
  assert.equal(taken(), 60 * MIB.length);
});

Deno.test("BufferedOutput reports a closed output at the next write", async () => {
  const gone = new Error("nobody reads standard output any more");
  const output = new BufferedOutput({
    clock: new VirtualClock(),
    send: () => Promise.reject(gone),
  });
  await output.write("first").catch(() => {});
  await assert.rejects(output.finish(), gone);
  await assert.rejects(output.write("second"), gone);
});
