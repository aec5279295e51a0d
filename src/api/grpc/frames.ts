/** The framing of gRPC messages: each has a prefix with a compression flag and its length. */

import {
  concat,
  DecodeError,
  EMPTY,
  err,
  limits,
  MEMORY_COSTS,
  ok,
  pooledBytes,
  type Result,
} from "../../base/mod.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { reserveDecoded } from "../http/body_memory.ts";
import type { Request, RequestStream } from "../http/request.ts";
import { bigEndianU32At } from "../http2/frames.ts";
import { decodeMessageWithCause, MessageEncoder } from "../protobuf/codec.ts";
import { type Decoded, type Encodable, type Schema, TooManyError } from "../protobuf/schema.ts";

export const MESSAGE_HEAD_BYTES = 5;
/** The longest response message. gRPC clients keep its length in a signed 32-bit integer. */
const MESSAGE_BYTES_MAX = 2 ** 31 - 1 - MESSAGE_HEAD_BYTES;
/** The size limit of a streamed request message, which has at most two keys and some numbers. */
const STREAMED_BYTES_MAX = 4 * limits.keyBytesMax;
/** The most messages decoded per event loop turn. That many lease renewals fit one log entry. */
const MESSAGES_PER_TURN_MAX = limits.leasesPerCommandMax;

/** A message that is encoded piece by piece as it is sent. `length` is the total in bytes. */
export type ChunkedMessage = {
  readonly length: number;
  readonly pieces: AsyncGenerator<Uint8Array, void>;
};

export function invalidMessage(cause: DecodeError): HttpError {
  const error = refusal("bodyInvalid", `The message is not valid: ${cause.message}.`);
  return cause instanceof TooManyError ? { ...error, hasTooManyElements: true } : error;
}

export function decodeFrame<S extends Schema>(
  schema: S,
  frame: Uint8Array,
  request: Pick<Request, "reserve"> = {},
): Result<Decoded<S>, HttpError> {
  const length = frame.length - MESSAGE_HEAD_BYTES;
  if (length < 0 || bigEndianU32At(frame, 1) !== length) {
    return err(refusal("bodyInvalid", "The request must be exactly one message."));
  }
  if (frame[0] !== 0) {
    return err(refusal("notImplemented", "Send the message without compression."));
  }
  const decoded = decodeMessageWithCause(schema, frame.subarray(MESSAGE_HEAD_BYTES));
  if (!decoded.ok) return err(invalidMessage(decoded.error));
  const refused = reserveDecoded(request, decoded.value.elements * MEMORY_COSTS.operation);
  return refused === null ? ok(decoded.value.message) : err(refused);
}

/** Returns a function that reads the next batch of request messages, or null after the last one. */
export function frameDecoder<S extends Schema>(
  schema: S,
  input: RequestStream,
  pause: () => Promise<void>,
): () => Promise<Result<Decoded<S>[] | null, HttpError>> {
  let rest = EMPTY;
  let count = 0;
  return async () => {
    if (count >= MESSAGES_PER_TURN_MAX) await pause().then(() => count = 0);
    const messages: Decoded<S>[] = [];
    while (count < MESSAGES_PER_TURN_MAX) {
      const length = rest.length < MESSAGE_HEAD_BYTES ? 0 : bigEndianU32At(rest, 1);
      if (length > STREAMED_BYTES_MAX) {
        const detail = `The message has ${length} bytes; ${STREAMED_BYTES_MAX} are allowed.`;
        return err(refusal("valueTooLarge", detail));
      }
      if (rest.length >= MESSAGE_HEAD_BYTES + length) {
        const message = decodeFrame(schema, rest.subarray(0, MESSAGE_HEAD_BYTES + length));
        if (!message.ok) return message;
        messages.push(message.value);
        rest = rest.subarray(MESSAGE_HEAD_BYTES + length);
        count++;
        continue;
      }
      if (messages.length > 0) break;
      const more = await input.next();
      if (more === null) {
        return rest.length > 0
          ? err(invalidMessage(new DecodeError("it is incomplete")))
          : ok(null);
      }
      rest = rest.length === 0 ? more : concat([rest, more]);
    }
    return ok(messages);
  };
}

/** Returns all messages in one buffer, or their encoders if they are too long for that. */
export function frameMessages<S extends Schema>(
  schema: S,
  messages: readonly Encodable<S>[],
): Uint8Array | MessageEncoder<S>[] {
  const encoders = messages.map((message) => new MessageEncoder(schema, message));
  const length = encoders.reduce((sum, { length }) => sum + MESSAGE_HEAD_BYTES + length, 0);
  if (length > 2 * limits.turnBytesMax || encoders.some((one) => one.hasLongLists)) {
    return encoders;
  }
  const bytes = pooledBytes(length);
  let at = 0;
  for (const encoder of encoders) at = encoder.writeTo(bytes, writeHead(bytes, at, encoder));
  return bytes;
}

/**
 * Prepares a long message for streaming. Rejects if one of its `StreamedList` fields cannot be
 * read.
 */
export async function prepareChunkedMessage<S extends Schema>(
  encoder: MessageEncoder<S>,
): Promise<Result<ChunkedMessage, HttpError>> {
  await encoder.measure();
  const { length } = encoder;
  if (length > MESSAGE_BYTES_MAX) {
    const detail = `The response would have ${length} bytes, more than gRPC allows; set a limit.`;
    return err(refusal("parameterInvalid", detail));
  }
  const head = new Uint8Array(MESSAGE_HEAD_BYTES);
  writeHead(head, 0, encoder);
  return ok({ length: MESSAGE_HEAD_BYTES + length, pieces: encoder.pieces(head) });
}

function writeHead(bytes: Uint8Array, at: number, { length }: { readonly length: number }): number {
  for (let i = 1; i < MESSAGE_HEAD_BYTES; i++) bytes[at + i] = length >>> 32 - 8 * i;
  return at + MESSAGE_HEAD_BYTES;
}
