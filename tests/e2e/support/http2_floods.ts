/** What HTTP/2 clients send to exhaust a node. They never read. */

import {
  Code,
  Flag,
  FrameType,
  FrameWriter,
  PREFACE,
  Setting,
} from "../../../src/api/http2/frames.ts";
import { writeRequest } from "../../api/http2/client.ts";

type Flood = (frames: FrameWriter, stream: number) => unknown;

const FULL = new Uint8Array(16_384);

/** What each sends for a stream, and for how many streams. */
export const FLOODS: Readonly<Record<string, readonly [Flood, streams: number]>> = {
  "resets": [
    (frames, stream) =>
      writeRequest(frames, { stream, line: "GET /readyz" }).reset(stream, Code.cancel),
    20_000,
  ],
  "pings": [(frames) => frames.frame({ type: FrameType.ping }, FULL.subarray(0, 8)), 200_000],
  "settings": [(frames, size) => frames.settings([[Setting.initialWindowSize, size]]), 200_000],
  "endless headers": [
    (frames, at) =>
      frames.frame(
        { type: at === 1 ? FrameType.headers : FrameType.continuation, stream: 1 },
        FULL,
      ),
    1_000,
  ],
  "claimed lengths": [
    (frames, stream) =>
      writeRequest(frames, {
        stream,
        line: "PUT /v1/storage/key/a",
        headers: { "content-length": "1000000" },
        isOpen: true,
      })
        .frame({ type: FrameType.data, stream }, FULL.subarray(0, 1)),
    600,
  ],
  "unread values": [
    (frames, stream) => writeRequest(frames, { stream, line: "GET /v1/storage/key/long" }),
    500,
  ],
  "unread copies of values": [
    (frames, stream) =>
      writeRequest(frames, {
        stream,
        line: "POST /api.KV/Get",
        headers: { "content-type": "application/grpc" },
        isOpen: true,
      })
        .frame(
          { type: FrameType.data, flags: Flag.endStream, stream },
          new TextEncoder().encode("\0\0\0\0\x06\n\x04long"),
        ),
    500,
  ],
};

/** Resolves when everything is sent, or the node has closed the connection. */
export async function flood(
  port: number,
  [write, streams]: typeof FLOODS[string],
): Promise<Deno.Conn> {
  const frames = new FrameWriter().bytes(PREFACE).settings([]);
  for (let at = 0; at < streams; at++) write(frames, 2 * at + 1);
  const connection = await Deno.connect({ hostname: "127.0.0.1", port });
  for (let bytes = frames.take(); bytes.length > 0;) {
    bytes = bytes.subarray(await connection.write(bytes).catch(() => bytes.length));
  }
  return connection;
}
