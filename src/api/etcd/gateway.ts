/** etcd's JSON gateway: the gRPC methods as POST requests with JSON, over any version of HTTP. */

import { concat, concatAndFree, EMPTY, err, lengthOf, limits, ok, utf8 } from "../../base/mod.ts";
import { invalidMessage } from "../grpc/frames.ts";
import {
  type CallError,
  type GrpcCallContext,
  type MessageStream,
  type Reply,
  replyForMissingItems,
  type ServerStreamHandler,
  shortageField,
  STREAM_STOPPED,
  type StreamHandler,
  type WaitingHandler,
} from "../grpc/method.ts";
import { refusal } from "../http/errors.ts";
import { parseJsonBody } from "../http/json_body.ts";
import {
  allOrNothingStream,
  deferredResponse,
  JSON_HEADERS,
  NO_PROXY_BUFFERING,
  type Response,
  toAsciiJsonString,
} from "../http/response.ts";
import type { Endpoint } from "../http/route.ts";
import { MessageEncoder } from "../protobuf/codec.ts";
import { encodeJsonChunks, exactNumberReviver, messageFromJson } from "../protobuf/json.ts";
import type { Decoded, Encodable, Schema } from "../protobuf/schema.ts";
import { etcdError } from "./errors.ts";

type Route<In, Out> = Pick<Endpoint, "path" | "permission" | "authorization" | "wrapsValues"> & {
  readonly input: In;
  readonly output: Out;
};

/** The HTTP status for each code of gRPC. Other codes get 500. */
const STATUSES: Readonly<Record<number, number>> = {
  3: 400,
  4: 504,
  5: 404,
  7: 403,
  8: 429,
  9: 400,
  10: 409,
  11: 400,
  12: 501,
  14: 503,
  16: 401,
};
/** The longest response that is buffered instead of streamed. Write responses always fit. */
const WHOLE_BYTES_MAX = 2 * limits.transactionResultBytesMax;
/** The maximum number of requests in a stream. The gateway receives them all in one body. */
const MESSAGES_MAX = limits.leasesPerCommandMax;
const HEADERS = { ...JSON_HEADERS, "Grpc-Metadata-Content-Type": "application/grpc" };
const LINE_FEED = 0x0a;
/** The headers that handlers read. They are copied, because the connection reuses its buffer. */
const READ_HEADERS = [
  "token",
  "authorization",
  "host",
  "x-forwarded-proto",
  "hasleader",
  "grpc-metadata-hasleader",
];

export function jsonUnary<In extends Schema, Out extends Schema>(
  route: Route<In, Out>,
  run: WaitingHandler<In, Out>,
): Endpoint {
  return endpointOf(route, async (call) => {
    const input = await messageIn(
      route.input,
      call.request.body,
      call,
    );
    const reply = input.ok ? await run(input.value, call) : input;
    if ("ok" in reply) return await unaryResponse(route.output, reply);
    const response = reply.reply.then((late) => unaryResponse(route.output, late));
    return { ...deferredResponse({ response, end: reply.end }), keepsConnection: true };
  });
}

async function unaryResponse<Out extends Schema>(
  output: Out,
  reply: Reply<Encodable<Out>>,
): Promise<Response> {
  if (!reply.ok) return gatewayProblem(reply.error);
  const response = await bodyOf(output, reply.value).catch(
    replyForMissingItems,
  );
  return response.ok ? response.value : gatewayProblem(response.error);
}

/** A method with one request, each of whose responses is a line. */
export function jsonServerStream<In extends Schema, Out extends Schema>(
  route: Route<In, Out>,
  open: ServerStreamHandler<In, Out>,
): Endpoint {
  return endpointOf(route, async (call) => {
    const input = await messageIn(route.input, call.request.body, call);
    const opened = input.ok ? await open(input.value, call) : input;
    return opened.ok ? streamOf(route.output, opened.value) : streamProblem(opened.error);
  });
}

function streamOf<Out extends Schema>(
  output: Out,
  messages: MessageStream<Encodable<Out>>,
): Response {
  let lastBytes = 0;
  let isEnded = false;
  const next = async () => {
    lastBytes = 0;
    const reply = await messages.next();
    if (!reply.ok) return reply;
    // A client would take a stream that ends without an error for complete.
    if (reply.value === null) return isEnded ? err(STREAM_STOPPED) : reply;
    for (const message of messages.heldBytes ? [] : reply.value) {
      lastBytes += new MessageEncoder(output, message).heldBytes;
    }
    return reply;
  };
  const pieces = linesOf(output, { next });
  const stream = {
    next: async () => (await pieces.next()).value ?? null,
    end(): void {
      isEnded = true;
      messages.end?.();
    },
    heldBytes: () => messages.heldBytes?.() ?? lastBytes,
  };
  const headers = { ...HEADERS, ...NO_PROXY_BUFFERING };
  return { status: 200, headers, body: null, stream, keepsConnection: true };
}

/** A streaming method. The body has one request per line, and each response is a line too. */
export function jsonStream<In extends Schema, Out extends Schema>(
  route: Route<In, Out>,
  open: StreamHandler<In, Out>,
): Endpoint {
  return endpointOf(route, async (call) => {
    const input = await messagesIn(
      route.input,
      call.request.body,
      call,
    );
    if (!input.ok) return gatewayProblem(input.error);
    const batches = [input.value];
    const opened = await open({ next: () => Promise.resolve(ok(batches.pop() ?? null)) }, call);
    if (!opened.ok) return streamProblem(opened.error);
    const messages = opened.value;
    if (messages.end !== undefined) return streamOf(route.output, messages);
    // This stream has no more responses than requests, so it is sent as an ordinary body. That
    // lets an error have an HTTP status.
    const answers = await messages.next();
    if (!answers.ok) return streamProblem(answers.error);
    const body = concat(
      await Array.fromAsync(encodeJsonChunks(route.output, answers.value ?? [], LINE)),
    );
    return { status: 200, headers: HEADERS, body };
  });
}

function gatewayProblem(original: CallError): Response {
  const { grpcCode: code, message } = etcdError(original);
  const body = toAsciiJsonString({ error: message, code, message });
  const status = STATUSES[code] ?? 500;
  const challenge = status === 401 && { "WWW-Authenticate": message };
  return { status, headers: { ...JSON_HEADERS, ...challenge, ...shortageField(original) }, body };
}

/** The error of a stream before its first message. It has the fields of both forms of errors. */
function streamProblem(original: CallError): Response {
  const error = streamError(original);
  const body = toAsciiJsonString({ error, code: error.code, message: error.message });
  return { ...gatewayProblem(original), body };
}

function streamError(original: CallError): Record<string, number | string> {
  const { grpcCode: code, message } = etcdError(original);
  return { grpc_code: code, http_code: STATUSES[code] ?? 500, code, message };
}

const LINE = { before: '{"result":', after: "}\n" };

async function* linesOf<Out extends Schema>(
  schema: Out,
  messages: MessageStream<Encodable<Out>>,
): AsyncGenerator<Uint8Array, void> {
  while (yield* nextLines(schema, messages));
}

/**
 * Yields the lines of the next messages, and returns whether more may follow. This is a function
 * of its own so that the messages are freed when it returns. A variable in the caller's loop would
 * keep them in memory until the next ones arrive.
 */
async function* nextLines<Out extends Schema>(
  schema: Out,
  messages: MessageStream<Encodable<Out>>,
): AsyncGenerator<Uint8Array, boolean> {
  const reply = await messages.next();
  if (!reply.ok) {
    yield utf8(`${toAsciiJsonString({ error: streamError(reply.error) })}\n`);
    return false;
  }
  for (const message of reply.value ?? []) {
    yield* chunksOf(encodeJsonChunks(schema, [message], LINE));
  }
  return reply.value !== null;
}

/**
 * Joins the encoded pieces of one message into one HTTP chunk, unless it is huge, because clients
 * such as etcd3gw parse each chunk as one message.
 */
async function* chunksOf(pieces: AsyncGenerator<Uint8Array, void>): typeof pieces {
  const first = await firstPieces(pieces);
  yield concatAndFree(first.splice(0));
  yield* pieces;
}

/** Reads pieces until they end or have more than `WHOLE_BYTES_MAX` bytes. */
async function firstPieces(pieces: AsyncGenerator<Uint8Array, void>): Promise<Uint8Array[]> {
  const first: Uint8Array[] = [];
  while (lengthOf(first) <= WHOLE_BYTES_MAX) {
    const { value } = await pieces.next();
    if (value === undefined) break;
    first.push(value);
  }
  return first;
}

function endpointOf(
  { path, permission, authorization, wrapsValues }: Route<unknown, unknown>,
  respond: (call: GrpcCallContext) => Promise<Response>,
): Endpoint {
  const handle: Endpoint["handle"] = (arrived, service, caller) => {
    const headers = new Map(READ_HEADERS.map((name) => [name, arrived.header(name)]));
    const { method, body, certified, fingerprint, isSecure = false, anonymous } = arrived;
    const header = (name: string) => headers.get(name) ?? null;
    const request = {
      method,
      target: EMPTY,
      body,
      certified,
      fingerprint,
      isSecure,
      header,
      anonymous,
      reserve: (bytes: number) => arrived.reserve?.(bytes) ?? null,
    };
    return respond({ service, caller, options: {}, request });
  };
  const problem = gatewayProblem;
  const flags = { wrapsValues, isForAnyHost: true, movesOn: "hangUp" } as const;
  return { method: "POST", path, permission, authorization, ...flags, handle, problem };
}

async function bodyOf<S extends Schema>(
  schema: S,
  message: Encodable<S>,
): Promise<Reply<Response>> {
  const pieces = encodeJsonChunks(schema, [message]);
  const first = await firstPieces(pieces);
  if (lengthOf(first) <= WHOLE_BYTES_MAX) {
    return ok({ status: 200, headers: HEADERS, body: concatAndFree(first) });
  }
  const all = async function* (): AsyncGenerator<Uint8Array, void> {
    while (first.length > 0) yield first.shift() as Uint8Array;
    yield* pieces;
  };
  const source = new MessageEncoder(schema, message);
  const heldBytes = () => lengthOf(first) + source.heldBytes;
  const stream = { ...allOrNothingStream(all()), heldBytes };
  return ok({ status: 200, headers: HEADERS, body: null, stream, keepsConnection: true });
}

/** Decodes a request message from a JSON body. An empty body counts as `{}`. */
async function messageIn<S extends Schema>(
  schema: S,
  body: Uint8Array,
  call: GrpcCallContext,
): Promise<Reply<Decoded<S>>> {
  const { service, caller, request } = call;
  const scale = Math.ceil(service.transactionOperationsMax / limits.transactionOperationsMax);
  const options = { reviver: exactNumberReviver, valuesMax: scale * limits.jsonValuesMax };
  const parsed = isBlank(body)
    ? ok(ok({}))
    : await parseJsonBody({ ...request, body }, service.turnsOf(caller), options);
  if (!parsed.ok) return parsed;
  const json = parsed.value;
  if (!json.ok) return err(refusal("bodyInvalid", `The body is not valid. ${json.error}`));
  const message = messageFromJson(schema, json.value);
  return message.ok ? message : err(invalidMessage(message.error));
}

async function messagesIn<S extends Schema>(
  schema: S,
  body: Uint8Array,
  call: GrpcCallContext,
): Promise<Reply<Decoded<S>[]>> {
  const single = await messageIn(schema, body, call);
  if (single.ok) return ok([single.value]);
  if (single.error.code === "memoryLimit") return single;
  const messages: Decoded<S>[] = [];
  for (let [start, lines] = [0, 0]; start < body.length; lines++) {
    if (lines === MESSAGES_MAX) {
      return err(refusal("bodyInvalid", `The body has more than ${MESSAGES_MAX} lines.`));
    }
    const end = body.indexOf(LINE_FEED, start) + 1 || body.length;
    const line = body.subarray(start, start = end);
    if (isBlank(line)) continue;
    const message = await messageIn(schema, line, call);
    if (!message.ok) return message;
    messages.push(message.value);
  }
  return messages.length === 0 ? single : ok(messages);
}

function isBlank(text: Uint8Array): boolean {
  return text.every((byte) => byte <= 0x20);
}
