/** Real threads and their rings. */

import assert from "node:assert/strict";
import { bytesEqual, type Channel } from "../../src/base/mod.ts";
import { newRings, RingChannel } from "../../src/platform/ring_channel.ts";
import { threadsRunning } from "../../src/platform/threads.ts";
import { SeededRandom } from "../support/seeded_random.ts";
import { until } from "../support/wait.ts";

const threads = threadsRunning(import.meta.resolve("./echo_thread.ts"));
const ignore = threads === undefined;

/** Sends messages of these lengths, and expects them back. */
async function expectEchoes(channel: Channel, lengths: readonly number[]): Promise<void> {
  const random = new SeededRandom(1);
  const sent = lengths.map((length) => random.bytes(length));
  const received: Uint8Array[] = [];
  channel.receive((message) => received.push(message));
  for (const message of sent) {
    const [copy, cut] = [message.slice(), random.below(message.length)];
    channel.send([copy.subarray(0, cut), copy.subarray(cut)]);
    copy.fill(0);
  }
  await until("all echoes", () => received.length === sent.length);
  channel.close();
  assert.equal(sent.findIndex((one, at) => !bytesEqual(one, received[at] as Uint8Array)), -1);
}

Deno.test("RingChannel passes messages of any length, also when its positions wrap around", async () => {
  for (const position of [0, 2 ** 31 - 100, 2 ** 32 - 100]) {
    const [own, other] = newRings(64);
    for (const ring of Object.values(own)) new Int32Array(ring, 0, 2).fill(position);
    const echo = new RingChannel(other);
    echo.receive((message) => echo.send([message]));
    await expectEchoes(new RingChannel(own), Array.from({ length: 150 }, (_, at) => at + 1));
    echo.close();
  }
});

Deno.test("a thread gets short and long messages in order", { ignore }, async () => {
  const lengths = Array.from({ length: 20_000 }, (_, at) => at % 5_000 ? 1 + at % 97 : 1_200_000);
  await expectEchoes(threads!.start("echo", assert.fail), lengths);
});

Deno.test("an exception in a thread is reported", { ignore }, async () => {
  const { promise, resolve } = Promise.withResolvers<string>();
  const channel = threads!.start("fail", resolve);
  channel.send([Uint8Array.of(1)]);
  assert.match(await promise, /as the test wants/);
  channel.close();
});
