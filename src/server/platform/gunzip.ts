/** Decompresses gzip. */

import { DecodeError } from "../../base/mod.ts";
import { nodeStream, nodeZlib } from "./built_ins.ts";

const CHUNK_BYTES = 256 * 1024;

/**
 * Decompresses only as much as the caller reads; `DecompressionStream` would expand each chunk at
 * once. Throws what `chunks` throws, or {@link DecodeError} if the data is damaged.
 */
export async function* gunzip(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  const input = nodeStream().Readable.from(copies(chunks), { highWaterMark: 1 });
  try {
    yield* nodeStream().pipeline(
      input,
      nodeZlib().createGunzip({ chunkSize: CHUNK_BYTES }),
      () => {},
    );
  } catch (error) {
    const { code, message } = error as { code?: unknown; message: string };
    throw String(code).startsWith("Z_") ? new DecodeError(message) : error;
  }
}

/** Copies each chunk, because streams read ahead and the source may reuse its buffer. */
async function* copies(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, void> {
  for await (const chunk of chunks) yield new Uint8Array(chunk);
}
