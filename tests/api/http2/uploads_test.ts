/** HTTP/2: many long bodies on one connection, from clients and from proxies. */

import assert from "node:assert/strict";
import {
  Code,
  Flag,
  FRAME_PAYLOAD_BYTES_MAX,
  FrameType,
  WINDOW_DEFAULT,
} from "../../../src/api/http2/frames.ts";
import { limits } from "../../../src/base/mod.ts";
import { type Answer, Http2Client, http2Test } from "./client.ts";

const PUT = "PUT /v1/storage/key/a";
const VALUE_BYTES = 100_000;
const MIN = limits.longBodiesPerConnectionMin;
const PIECE = new Uint8Array(FRAME_PAYLOAD_BYTES_MAX);

/** A server whose memory has room for so many values. */
function roomFor(values: number) {
  return { valueBytesMax: VALUE_BYTES, limits: { bodyBytesInFlightMax: values * VALUE_BYTES } };
}

class Upload {
  readonly answer: Answer;
  #sent = 0;

  constructor(readonly client: Http2Client, line = PUT) {
    this.answer = client.begin(line, { isOpen: true });
  }

  /** Sends the next frame. False if the window is closed. */
  send(): boolean {
    const { stream, granted, reset } = this.answer;
    const rest = VALUE_BYTES - this.#sent;
    if (rest === 0 || reset !== undefined) return true;
    const count = Math.min(rest, PIECE.length, WINDOW_DEFAULT + granted - this.#sent);
    if (count === 0) return false;
    const flags = count === rest ? Flag.endStream : 0;
    this.client.frames.frame({ type: FrameType.data, flags, stream }, PIECE.subarray(0, count));
    this.#sent += count;
    return true;
  }
}

function uploads(client: Http2Client, length: number): Upload[] {
  return Array.from({ length }, () => new Upload(client));
}

function statuses(all: readonly Upload[]): (string | undefined)[] {
  return [...new Set(all.map(({ answer }) => answer.fields[":status"]))].sort();
}

/**
 * Sends a frame of each body in turn, and returns how long the answers took. A client skips a body
 * without window, and a proxy waits for it.
 */
async function sendAll(
  all: readonly Upload[],
  { isProxy = false, roundMs = 10, meanwhile = () => {} } = {},
): Promise<number> {
  let tookMs = 0;
  for (let at = 0; statuses(all).includes(undefined); tookMs += roundMs) {
    assert.ok(tookMs < 1_000 * roundMs, "the bodies are stuck");
    while (at < all.length && (all[at]!.send() || !isProxy)) at++;
    at %= all.length;
    meanwhile();
    await all[0]!.client.wait(roundMs);
  }
  return tookMs;
}

http2Test("HTTP/2: the bodies of a client take turns", roomFor(60), async (client) => {
  const all = uploads(client, 50);
  const meanwhile = () => {
    const open = all.filter(({ answer }) => !answer.isComplete);
    assert.ok(open.filter(({ answer }) => answer.granted > 0).length <= 15);
  };
  await sendAll(all, { meanwhile });
  assert.deepEqual(statuses(all), ["200"]);
});

http2Test(
  "HTTP/2: a proxy's bodies do not wait while memory is free",
  roomFor(80),
  async (client) => {
    const all = uploads(client, 20);
    assert.ok(await sendAll(all, { isProxy: true }) < limits.bodyStallMs);
    assert.deepEqual(statuses(all), ["200"]);
  },
);

http2Test("HTTP/2: a proxy with more bodies stalls only once", roomFor(40), async (client) => {
  for (let burst = 0; burst < 2; burst++) {
    const all = uploads(client, 39);
    const tookMs = await sendAll(all, { isProxy: true });
    assert.ok(tookMs >= limits.bodyStallMs && tookMs < 1_000, `${tookMs} ms`);
    assert.deepEqual(statuses(all), ["200"]);
  }
});

http2Test(
  "HTTP/2: a proxy's bodies that do not fit are refused at once",
  roomFor(12),
  async (client, { replica }) => {
    const all = uploads(client, 30);
    assert.ok(await sendAll(all, { isProxy: true }) < 1_000);
    assert.deepEqual(statuses(all), ["200", "503"]);
    const refused = all.filter(({ answer }) => /"memoryLimit","effect":"none"/.test(answer.body));
    assert.equal(replica.commands.length, all.length - refused.length);
    assert.ok(replica.commands.length <= 12);
  },
);

http2Test(
  "HTTP/2: a slow body of another client does not hide a proxy's stall",
  roomFor(32),
  async (client) => {
    const { stream } = client.begin(PUT, { body: "v".repeat(40_000), isOpen: true });
    const meanwhile = () =>
      void client.frames.frame({ type: FrameType.data, stream }, PIECE.subarray(0, 1));
    assert.ok(await sendAll(uploads(client, 20), { isProxy: true, meanwhile }) < 1_000);
  },
);

http2Test("HTTP/2: a proxy does not wait behind a refused body", roomFor(40), async (client) => {
  const all = [new Upload(client, "PUT /nowhere"), new Upload(client)];
  assert.ok(await sendAll(all, { isProxy: true }) < limits.bodyStallMs);
  assert.deepEqual(statuses(all), ["200", "404"]);
});

http2Test("HTTP/2: a body has its time for each 64 KiB", roomFor(40), async (client) => {
  const all = uploads(client, 1);
  assert.ok(await sendAll(all, { roundMs: 6_000 }) > limits.bodyTimeoutMs);
  assert.deepEqual(statuses(all), ["200"]);
  const slower = uploads(client, 1);
  await sendAll(slower, { roundMs: 11_000 });
  assert.deepEqual(statuses(slower), ["408"]);
});

http2Test(
  "HTTP/2: all connections share the windows, but each gets some",
  roomFor(48),
  async (client, harness) => {
    const put = (one: Http2Client, length = 40_000) =>
      one.begin(PUT, { body: "v".repeat(length), isOpen: true });
    const granted = async (one: Http2Client) => {
      const answers = Array.from({ length: 14 }, () => put(one));
      await one.wait(50);
      return answers.filter(({ granted }) => granted > VALUE_BYTES).length;
    };
    const other = await Http2Client.of(harness);
    assert.deepEqual([await granted(client), await granted(other)], [12, MIN]);
    const excessive = put(other, WINDOW_DEFAULT + 1);
    await other.wait(50);
    assert.equal(excessive.reset, Code.flowControl);
    for (const { socket } of [client, other]) socket.close();
    assert.equal(await granted(await Http2Client.of(harness)), 12);
  },
);
