/** Frames and messages between nodes. */

import { ByteWriter } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import { decodeMessage, encodeMessage, messageBytes } from "../../../src/consensus/peers/codec.ts";
import {
  encodeFrame,
  type Frame,
  FrameReader,
  writeFrame,
} from "../../../src/consensus/peers/frame.ts";
import {
  checkGreeting,
  decodeHello,
  decodeWelcomeOrRefusal,
  encodeHello,
  encodeLinkRenewalHello,
  encodeRefusal,
  encodeWelcome,
  type Greeting,
  isCall,
  isLinkRenewalHello,
  printableNodeId,
  type SelfIdentity,
} from "../../../src/consensus/peers/handshake.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { ENDS, EXAMPLES } from "../../consensus/peers/arbitraries.ts";
import { joined } from "../mutate.ts";
import type { Target } from "../target.ts";
import { expect, expectPrintable, expectSame } from "./check.ts";

const hash = nativeHash();
const FRAME_HEADER_BYTES = encodeFrame(hash, 0).length;
const FRAME_BYTES_MAX = 4 * 1024;
const BUFFER_BYTES = 64 * 1024;

const SELF: SelfIdentity = {
  id: "n2",
  cluster: new Uint8Array(16).fill(7),
  directory: new Uint8Array(16).fill(9),
  boot: 3,
  levels: LEVELS,
};

export const peerFrames: Target = {
  name: "peer-frames",
  smokeCases: 5_000,
  seeds: () => [...EXAMPLES.map(encoded), joined(...EXAMPLES.slice(0, 4).map(encoded))],
  repair: repairFrames,
  run(input) {
    const whole = readFrames(input, input.length);
    const step = 1 + input.length % 61;
    const pieces = readFrames(input, step);
    expect(
      whole.error === pieces.error && whole.frames.length === pieces.frames.length,
      () => `read at once: ${whole.frames.length} ${whole.error}; by ${step}: ${pieces.error}`,
    );
    const writer = new ByteWriter();
    for (const [at, { kind, body }] of whole.frames.entries()) {
      expectSame((pieces.frames[at] as Frame).body, body, "a frame that was read in parts");
      writeFrame(writer, hash, kind, (writer) => writer.raw(body));
    }
    expectSame(writer.view(), input.subarray(0, writer.length), "frames that were encoded again");
    const decoded = whole.frames.map((frame) => decodeMessage(frame, ENDS).ok ? "m" : "e");
    return `${decoded.join("").slice(0, 6)} ${whole.error ?? ""}`;
  },
};

/** Messages. The first byte is the kind, the others are the body. */
export const peerMessages: Target = {
  name: "peer-messages",
  smokeCases: 15_000,
  seeds: () => EXAMPLES.map(bodyOf),
  run(input) {
    const frame = { kind: input[0] ?? 0, body: input.subarray(1) };
    const decoded = decodeMessage(frame, ENDS);
    if (!decoded.ok) return decoded.error;
    const { value } = decoded;
    const writer = new ByteWriter();
    encodeMessage(writer, hash, value);
    expectSame(writer.view().subarray(FRAME_HEADER_BYTES - 1), input, "written again");
    expect(messageBytes(value) < 1024 + 8 * input.length, () => `${messageBytes(value)} bytes`);
    return value.kind === "raft" ? value.message.kind : value.kind;
  },
};

export const greetings: Target = {
  name: "greetings",
  smokeCases: 12_500,
  seeds: () =>
    [
      encodeHello(hash, { ...SELF, id: "n1" }, "n2"),
      encodeLinkRenewalHello(hash, { ...SELF, id: "n1" }, "n2"),
      encodeWelcome(hash, { ...SELF, id: "n1" }, "n2"),
      encodeRefusal(
        hash,
        { code: "other", reason: "n1 belongs to cluster 00, but n2 to 01" },
        { self: SELF, to: { ...SELF, from: "n1", to: "n2" } },
      ),
    ].map((frame) => frame.subarray(FRAME_HEADER_BYTES - 1)),
  run(input) {
    const frame = { kind: input[0] ?? 0, body: input.subarray(1) };
    const hello = decodeHello(frame);
    const answer = decodeWelcomeOrRefusal(frame);
    expect(
      !(hello.ok && answer.ok),
      () => "a greeting was decoded both as a request and as an answer",
    );
    if (!answer.ok) expectPrintable(answer.error.reason, "the refusal");
    const greeting = hello.ok ? hello : answer;
    if (!greeting.ok) {
      const errors = [hello.ok ? "" : hello.error, answer.ok ? "" : answer.error.reason];
      return errors.find((error) => !/^refused|^the /.test(error)) ?? "refused";
    }
    const checked = checkGreeting(greeting.value, SELF);
    if (!checked.ok) expectPrintable(checked.error.reason, "the reason");
    expect(
      printableNodeId(greeting.value.from).length < 1000,
      () => "the name of a peer is too long for a log line",
    );
    if (checked.ok) expectGreetingAgain(greeting.value, input, frame);
    return checked.ok
      ? "welcome"
      : /too old|belongs|wants|claims/.exec(checked.error.reason)?.[0] ?? "";
  },
};

function expectGreetingAgain(greeting: Greeting, input: Uint8Array, frame: Frame): void {
  const self = { ...greeting, id: greeting.from };
  const asked = isLinkRenewalHello(frame) ? encodeLinkRenewalHello : encodeHello;
  const encode = decodeHello(frame).ok ? asked : encodeWelcome;
  const again = encode(hash, self, greeting.to);
  // A call differs from other greetings only in its kind.
  const skipped = isCall(frame) ? 1 : 0;
  expectSame(
    again.subarray(FRAME_HEADER_BYTES - 1 + skipped),
    input.subarray(skipped),
    "written again",
  );
}

function encoded(message: typeof EXAMPLES[number]): Uint8Array {
  const writer = new ByteWriter();
  encodeMessage(writer, hash, message);
  return writer.finish();
}

function bodyOf(message: typeof EXAMPLES[number]): Uint8Array {
  return encoded(message).slice(FRAME_HEADER_BYTES - 1);
}

/** Reads all frames up to the first error from a stream that arrives in parts of `step` bytes. */
function readFrames(input: Uint8Array, step: number): { frames: Frame[]; error?: string } {
  const reader = new FrameReader(hash, FRAME_BYTES_MAX);
  const frames: Frame[] = [];
  for (let at = 0; at < input.length;) {
    const space = reader.space();
    expect(
      space.length > 0 && space.length <= BUFFER_BYTES,
      () => `${space.length} bytes of space`,
    );
    const piece = input.subarray(at, at + Math.min(step, space.length));
    space.set(piece);
    reader.filled(piece.length);
    at += piece.length;
    for (;;) {
      const next = reader.next();
      if (!next.ok) return { frames, error: next.error };
      if (next.value === null) break;
      frames.push(next.value);
    }
  }
  return { frames };
}

/** Corrects the checksum of each frame. */
function repairFrames(bytes: Uint8Array): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let at = 0; at + FRAME_HEADER_BYTES <= bytes.length;) {
    const end = at + 4 + view.getUint32(at, true);
    if (end > bytes.length || end < at + FRAME_HEADER_BYTES) return;
    view.setUint32(at + 4, hash.crc32(bytes.subarray(at + 8, end)), true);
    at = end;
  }
}
