/** Makes HTTP routes from gRPC methods: decodes requests, and encodes responses and trailers. */

import { err, NetworkError, ok, type Result } from "../../base/mod.ts";
import {
  type Caller,
  OVERTAKEN,
  REFUSALS,
  type RequestOptions,
  type Service,
} from "../service/mod.ts";
import { describeError, type HttpError, refusal } from "../http/errors.ts";
import type { Request } from "../http/request.ts";
import {
  allOrNothingStream,
  deferredResponse,
  problemResponse,
  type Response,
} from "../http/response.ts";
import type { Endpoint } from "../http/route.ts";
import type { Decoded, Encodable, Schema } from "../protobuf/schema.ts";
import { ItemsMissingError } from "../protobuf/streamed_items.ts";
import { decodeFrame, frameDecoder, frameMessages, prepareChunkedMessage } from "./frames.ts";
import { GrpcCode, grpcStatus } from "./status.ts";

export type GrpcCallContext = {
  readonly service: Service;
  readonly caller: Caller;
  /** The request options, which contain the client's deadline from `grpc-timeout`. */
  readonly options: RequestOptions;
  readonly request: Request;
};

/** The error of a call. `message` and `grpcCode` let it imitate the error of a server like etcd. */
export type CallError = HttpError & { readonly message?: string; readonly grpcCode?: number };
export type Reply<T> = Result<T, CallError>;

export interface MessageStream<T> {
  /** Waits for further messages; null after the last one. */
  next(): Promise<Reply<readonly T[] | null>>;
  /** Called when the client or the node ends the call. May be called repeatedly. */
  end?(): void;
  /**
   * If true, `next` is still called after `end`, and returns the final messages soon.
   */
  readonly hasLastMessages?: boolean;
  /** If this returns a promise, ending the call waits for it, so that the call can finish. */
  grace?(): Promise<void> | null;
  /** The memory for the last messages and for later ones. By default it is the length of the last. */
  heldBytes?(): number;
}

/** A reply that may take any time. `end` is called if the client leaves or the node stops serving. */
export type Waiting<T> = { readonly reply: Promise<Reply<T>>; end(): void };

type Method<In, Out> = Pick<Endpoint, "path" | "permission" | "authorization" | "wrapsValues"> & {
  readonly input: In;
  readonly output: Out;
  /** Lets a protocol rewrite every error of a call, including those of the transport. */
  readonly translator?: (request: Request) => TranslateError;
};

export type TranslateError = (error: CallError) => CallError;

type Batch<Out> = Reply<readonly Encodable<Out>[] | null>;

export type UnaryHandler<In, Out> = (
  input: Decoded<In>,
  call: GrpcCallContext,
) => Reply<Encodable<Out>> | Promise<Reply<Encodable<Out>>>;

/** Like `UnaryHandler`, for a method whose short reply may have to wait. */
export type WaitingHandler<In, Out> = (
  input: Decoded<In>,
  call: GrpcCallContext,
) => ReturnType<UnaryHandler<In, Out>> | Promise<Reply<Encodable<Out>> | Waiting<Encodable<Out>>>;

export type ServerStreamHandler<In, Out> = (
  input: Decoded<In>,
  call: GrpcCallContext,
) => ReturnType<StreamHandler<In, Out>>;

export type StreamHandler<In, Out> = (
  input: MessageStream<Decoded<In>>,
  call: GrpcCallContext,
) => Reply<MessageStream<Encodable<Out>>> | Promise<Reply<MessageStream<Encodable<Out>>>>;

const CONTENT_TYPE = /^application\/grpc(\+proto)?(;|$)/i;
const HEADERS = { "content-type": "application/grpc", "grpc-accept-encoding": "identity" };
const SUCCESS = { "grpc-status": "0" };
const UNIT_MS: Readonly<Record<string, number>> = {
  H: 36e5,
  M: 6e4,
  S: 1e3,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};
/** Cuts `grpc-message` to fit clients' 8 KiB trailer limit, at 9 bytes per escaped character. */
const MESSAGE_LENGTH_MAX = 600;
const CUT_OFF = new NetworkError("reset", "the message is not complete");
export const STREAM_STOPPED = refusal("stopping", "The stream is not complete; call another node.");

export function unaryEndpoint<const In extends Schema, const Out extends Schema>(
  method: Method<In, Out>,
  run: WaitingHandler<In, Out>,
): Endpoint {
  return endpointOf(method, "unary", async (call) => {
    const { request } = call;
    const input = decodeFrame(method.input, request.body, request);
    const reply = input.ok ? await run(input.value, call) : input;
    if ("ok" in reply) return unaryResponse(method, request, reply);
    const response = reply.reply.then((late) => unaryResponse(method, request, late));
    return deferredResponse({ response, end: reply.end });
  });
}

function unaryResponse<Out extends Schema>(
  method: Method<unknown, Out>,
  request: Request,
  reply: Reply<Encodable<Out>>,
): Response | Promise<Response> {
  if (!reply.ok) return failure(method, request, reply.error);
  const body = frameMessages(method.output, [reply.value]);
  if (body instanceof Uint8Array) {
    return { status: 200, headers: HEADERS, body, trailers: () => SUCCESS };
  }
  const encoder = body[0] as typeof body[number];
  return prepareChunkedMessage(encoder).catch(replyForMissingItems).then((long) => {
    if (!long.ok) return failure(method, request, long.error);
    const { length, pieces } = long.value;
    const longBody = {
      length,
      heldBytes: () => encoder.heldBytes,
      pieces: allOrNothingStream(pieces),
    };
    return { status: 200, headers: HEADERS, body: null, longBody, trailers: () => SUCCESS };
  });
}

/** A server streaming method: one request and many responses. */
export function serverStreamingEndpoint<const In extends Schema, const Out extends Schema>(
  method: Method<In, Out>,
  open: ServerStreamHandler<In, Out>,
): Endpoint {
  return endpointOf(method, "server_stream", async (call) => {
    const { request } = call;
    const input = decodeFrame(method.input, request.body, request);
    const opened = input.ok ? await open(input.value, call) : input;
    if (!opened.ok) return failure(method, request, opened.error);
    return streamOf(method.output, opened.value, method.translator?.(request));
  });
}

/** A bidirectional streaming method: requests and responses may come at any time. */
export function duplexEndpoint<const In extends Schema, const Out extends Schema>(
  method: Method<In, Out>,
  open: StreamHandler<In, Out>,
): Endpoint {
  const endpoint = endpointOf(method, "bidi_stream", async (call) => {
    const { request, request: { input }, service, caller } = call;
    if (input === undefined) {
      return failure(method, request, refusal("badTarget", "A method has no query."));
    }
    const opened = await open({
      next: frameDecoder(method.input, input, service.turnsOf(caller).pause),
    }, call);
    if (!opened.ok) return failure(method, request, opened.error);
    return streamOf(method.output, opened.value, method.translator?.(request));
  });
  return { ...endpoint, isDuplex: true };
}

/** A method that refuses every call, without waiting for the end of its request. */
export function unimplemented(path: string, message: string): Endpoint {
  const method = { path, permission: "public", input: {}, output: {} } as const;
  return duplexEndpoint(method, () => err({ ...refusal("notImplemented", message), message }));
}

function streamOf<Out extends Schema>(
  output: Out,
  messages: MessageStream<Encodable<Out>>,
  translate: TranslateError | undefined,
): Response {
  let error: CallError | null = null;
  let long: AsyncGenerator<Uint8Array, void> | null = null;
  let longBytes = 0;
  /** Ends a pending wait for messages, which could otherwise last until the client sends again. */
  let interrupt = (): void => {};
  const next = async (): Promise<Uint8Array | null> => {
    const piece = long && (await long.next()).value;
    if (piece) return error === null ? piece : Promise.reject(CUT_OFF);
    [long, longBytes] = [null, 0];
    if (error !== null && !messages.hasLastMessages) return null;
    const reply = await new Promise<Batch<Out>>((resolve, reject) => {
      interrupt = () => resolve(ok(null));
      messages.next().then(resolve, reject);
    });
    if (!reply.ok) error = reply.error;
    if (!reply.ok || reply.value === null) return null;
    const bytes = frameMessages(output, reply.value);
    if (bytes instanceof Uint8Array) return bytes;
    longBytes = bytes.reduce((sum, { heldBytes }) => sum + heldBytes, 0);
    long = (async function* () {
      for (const encoder of bytes) {
        const message = await prepareChunkedMessage(encoder);
        if (!message.ok) throw new NetworkError("reset", message.error.detail);
        yield* message.value.pieces;
      }
    })();
    return await next();
  };
  const endNow = (): void => {
    error ??= STREAM_STOPPED;
    if (!messages.hasLastMessages) interrupt();
    messages.end?.();
  };
  const end = (): void => {
    const grace = messages.grace?.();
    if (grace) void grace.then(endNow);
    else endNow();
  };
  const trailers = () => error === null ? SUCCESS : statusFields(error, translate);
  const stream = { next, end, heldBytes: () => messages.heldBytes?.() ?? longBytes };
  return { status: 200, headers: HEADERS, body: null, stream, trailers };
}

function endpointOf(
  method: Method<unknown, unknown>,
  grpcType: NonNullable<Endpoint["grpcType"]>,
  respond: (call: GrpcCallContext) => Promise<Response>,
): Endpoint {
  const handle: Endpoint["handle"] = (request, service, caller) => {
    if (!request.isHttp2 || !CONTENT_TYPE.test(request.header("content-type") ?? "")) {
      const detail = "This is a gRPC method; call it with application/grpc over HTTP/2.";
      return problemResponse(refusal("contentTypeInvalid", detail));
    }
    const options = optionsOf(request);
    if (!options.ok) return failure(method, request, options.error);
    return respond({ service, caller, options: options.value, request });
  };
  const { path, permission, authorization, wrapsValues } = method;
  const problem = (error: HttpError, request: Request) => failure(method, request, error);
  return {
    method: "POST",
    path,
    permission,
    authorization,
    wrapsValues,
    grpcType,
    handle,
    problem,
  };
}

/** The reply for a streamed list that broke off before anything was sent. Rethrows other errors. */
export function replyForMissingItems(error: unknown): Reply<never> {
  if (!(error instanceof ItemsMissingError)) throw error;
  // The client may not have named a revision, and then would not understand "compacted".
  return err(error.failure === REFUSALS.compacted ? OVERTAKEN : error.failure);
}

function optionsOf(request: Request): Reply<RequestOptions> {
  const timeout = request.header("grpc-timeout");
  if (timeout === null) return ok({ call: request });
  const [, count, unit = ""] = /^(\d{1,8})([HMSmun])$/.exec(timeout) ?? [];
  if (count === undefined) {
    return err(
      refusal("malformedRequest", "grpc-timeout must be a number and a unit, such as 5S."),
    );
  }
  return ok({ call: request, timeoutMs: Math.ceil(Number(count) * (UNIT_MS[unit] as number)) });
}

/** Builds a "trailers-only" error response, the only form that gRPC clients retry on their own. */
function failure(method: Method<unknown, unknown>, request: Request, error: CallError): Response {
  const headers = { ...HEADERS, ...statusFields(error, method.translator?.(request)) };
  return { status: 200, countedStatus: describeError(error).status, headers, body: null };
}

function statusFields(
  original: CallError,
  translate: TranslateError | undefined,
): Record<string, string> {
  const error = translate?.(original) ?? original;
  const { code, message } = grpcStatus(error);
  // HTTP 413 and 507 become RESOURCE_EXHAUSTED. `grpcStatus` does not do this, because the REST
  // routes in `dkv/` also call it, and must report other codes for these errors.
  const isExhausted = [413, 507].includes(describeError(error).status);
  return {
    "grpc-status": String(error.grpcCode ?? (isExhausted ? GrpcCode.resourceExhausted : code)),
    "grpc-message": fieldValueOf(error.message ?? message),
    "keva-code": error.code,
    "keva-effect": error.effect,
    ...shortageField(error),
  };
}

/** Tells which pool is short in a field of its own, because clients compare the text of etcd. */
export function shortageField({ code, detail }: CallError): Record<string, string> {
  const isShortage = code === "overloaded" || code === "memoryLimit";
  return isShortage ? { "keva-detail": fieldValueOf(detail) } : {};
}

function fieldValueOf(text: string): string {
  return text.slice(0, MESSAGE_LENGTH_MAX).toWellFormed()
    .replace(/[^ -$&-~]+| $/g, encodeURIComponent);
}
