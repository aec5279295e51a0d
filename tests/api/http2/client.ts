/** An HTTP/2 client that sends any frames, and records the answers. */

import assert from "node:assert/strict";
import { type Frame, FrameReader } from "../../../src/api/http2/frame_reader.ts";
import {
  bigEndianU32At,
  Flag,
  FRAME_PAYLOAD_BYTES_MAX,
  FrameType,
  FrameWriter,
  PREFACE,
} from "../../../src/api/http2/frames.ts";
import { HpackDecoder, writeField } from "../../../src/api/http2/hpack.ts";
import { latin1Bytes, latin1Text } from "../../../src/base/mod.ts";
import { type Client, Harness, type Options } from "../support.ts";

type Server = Pick<Harness, "clock" | "connect">;

type Sent = {
  readonly headers?: Readonly<Record<string, string>>;
  /** One character for each byte. */
  readonly body?: string;
  /** The request does not end. */
  readonly isOpen?: boolean;
};

/** It is updated when frames arrive. `fields` has headers and trailers. */
export type Answer = {
  readonly stream: number;
  readonly fields: Record<string, string>;
  body: string;
  isComplete: boolean;
  /** The sum of the window updates. */
  granted: number;
  reset?: number;
};

/** `line` is the method and the path. */
export function writeRequest(
  frames: FrameWriter,
  request: Sent & { stream: number; line: string },
): FrameWriter {
  const { stream, line, headers, body = "", isOpen } = request;
  const [method = "", path = ""] = line.split(" ");
  const endAt = (at: number) => !isOpen && at >= body.length ? Flag.endStream : 0;
  frames.begin({ type: FrameType.headers, flags: Flag.endHeaders | endAt(0), stream });
  const fields = {
    ":method": method,
    ":scheme": "http",
    ":path": path,
    ":authority": "n1",
    ...headers,
  };
  for (const [name, value] of Object.entries(fields)) writeField(frames, name, value);
  frames.end();
  for (let at = 0; at < body.length;) {
    const part = latin1Bytes(body.slice(at, at += FRAME_PAYLOAD_BYTES_MAX));
    frames.frame({ type: FrameType.data, flags: endAt(at), stream }, part);
  }
  return frames;
}

export class Http2Client {
  /** Sent by the next `wait`. */
  readonly frames = new FrameWriter().bytes(PREFACE).settings([]);
  readonly goAways: { last: number; code: number }[] = [];
  readonly #answers = new Map<number, Answer>();
  readonly #hpack = new HpackDecoder();
  readonly #reader = new FrameReader(PREFACE);

  private constructor(readonly harness: Server, readonly socket: Client) {}

  static async of(harness: Server, host?: string): Promise<Http2Client> {
    return new Http2Client(harness, await harness.connect(host));
  }

  begin(line: string, sent: Sent = {}): Answer {
    const stream = 2 * this.#answers.size + 1;
    const answer = { stream, fields: {}, body: "", isComplete: false, granted: 0 };
    this.#answers.set(stream, answer);
    writeRequest(this.frames, { ...sent, stream, line });
    return answer;
  }

  trailers(answer: Answer, fields: Answer["fields"], flags: number = Flag.endStream): Answer {
    const { stream } = answer;
    this.frames.begin({ type: FrameType.headers, flags: Flag.endHeaders | flags, stream });
    for (const [name, value] of Object.entries(fields)) writeField(this.frames, name, value);
    this.frames.end();
    return answer;
  }

  async ask(line: string, sent: Sent = {}): Promise<Answer> {
    const answer = this.begin(line, sent);
    await this.wait();
    return answer;
  }

  /** Lets virtual time pass. */
  async wait(ms = 100): Promise<void> {
    if (this.frames.length > 0) this.socket.send(this.frames.take().slice());
    await this.harness.clock.advance(ms);
    for (let bytes = latin1Bytes(this.socket.take()); bytes.length > 0;) {
      const space = this.#reader.space().subarray(0, bytes.length);
      space.set(bytes.subarray(0, space.length));
      this.#reader.received(space.length);
      bytes = bytes.subarray(space.length);
      for (let frame; (frame = this.#reader.next());) this.#take(frame);
    }
  }

  #take({ type, flags, stream, payload }: Frame): void {
    const number = bigEndianU32At(payload, 0);
    if (type === FrameType.goAway) {
      this.goAways.push({ last: number, code: bigEndianU32At(payload, 4) });
    }
    const answer = this.#answers.get(stream);
    if (answer === undefined) return;
    if (type === FrameType.resetStream) return void (answer.reset = number);
    if (type === FrameType.windowUpdate) return void (answer.granted += number);
    assert.ok(!answer.isComplete, "a frame after the end of its stream");
    answer.isComplete = (flags & Flag.endStream) !== 0;
    if (type === FrameType.data) return void (answer.body += latin1Text(payload));
    const fields = this.#hpack.decode(payload);
    assert.ok(fields.ok);
    Object.assign(answer.fields, Object.fromEntries(fields.value));
  }
}

export function http2Test(
  name: string,
  options: Options,
  run: (client: Http2Client, harness: Harness) => Promise<void>,
): void {
  Deno.test(name, async () => {
    const harness = await Harness.start(options);
    await run(await Http2Client.of(harness), harness);
    await harness.stop();
    assert.deepEqual(harness.logged.filter((line) => line.startsWith("error")), []);
  });
}
