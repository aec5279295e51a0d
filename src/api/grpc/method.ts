/** A gRPC method as a route: a request with one message, and a response with trailers. */

import { concat, err, lengthOf, ok, type Result } from "../../base/mod.ts";
import type { Caller, RequestOptions, Service } from "../../service/mod.ts";
import { explain, type HttpError, refusal } from "../http/errors.ts";
import type { Request } from "../http/request.ts";
import { problemResponse, type Response } from "../http/response.ts";
import type { Endpoint } from "../http/route.ts";
import { bigU32At } from "../http2/frames.ts";
import {
  type Decoded,
  decodeMessage,
  type Encodable,
  encodeMessage,
  type Schema,
} from "../protobuf/codec.ts";
import { grpcStatus } from "./status.ts";

export type Call = {
  readonly service: Service;
  readonly caller: Caller;
  /** With the deadline of the client. */
  readonly options: RequestOptions;
};

/** `message` replaces the usual text, for clients that compare it. */
type CallError = HttpError & { readonly message?: string };
export type Reply<T> = Result<T, CallError>;

export interface MessageStream<T> {
  /** Waits for further messages; null after the last one. */
  next(): Promise<Reply<readonly T[] | null>>;
  /** Called when the client or the node ends the call. */
  end?(): void;
}

type Method<In, Out> = Pick<Endpoint, "path" | "permission"> & {
  readonly input: In;
  readonly output: Out;
};

/** Before each message: whether it is compressed, and its length. */
export const MESSAGE_HEAD_BYTES = 5;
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
/** Clients refuse more than 8 KiB of trailers, and a character may take 9 bytes. */
const MESSAGE_LENGTH_MAX = 600;
const RESOURCE_EXHAUSTED = 8;
const STOPPED = refusal("stopping", "The stream is not complete; call another node.");

export function unary<const In extends Schema, const Out extends Schema>(
  method: Method<In, Out>,
  run: (input: Decoded<In>, call: Call) => Reply<Encodable<Out>> | Promise<Reply<Encodable<Out>>>,
): Endpoint {
  return endpointOf(method, async (input, call) => {
    const reply = await run(input, call);
    if (!reply.ok) return failure(reply.error);
    const body = framed(method.output, [reply.value]);
    return { status: 200, headers: HEADERS, body, trailers: () => SUCCESS };
  });
}

export function streaming<const In extends Schema, const Out extends Schema>(
  method: Method<In, Out>,
  open: (input: Decoded<In>, call: Call) => MessageStream<Encodable<Out>>,
): Endpoint {
  return endpointOf(method, async (input, call) => {
    const messages = open(input, call);
    let first: Awaited<ReturnType<typeof messages.next>> | null = await messages.next();
    if (!first.ok) return failure(first.error);
    let error: CallError | null = null;
    const next = async (): Promise<Uint8Array | null> => {
      if (error !== null) return null;
      const reply = first ?? await messages.next();
      first = null;
      if (!reply.ok) error = reply.error;
      return reply.ok && reply.value !== null ? framed(method.output, reply.value) : null;
    };
    const end = (): void => {
      error ??= STOPPED;
      messages.end?.();
    };
    const trailers = () => error === null ? SUCCESS : statusFields(error);
    return { status: 200, headers: HEADERS, body: null, stream: { next, end }, trailers };
  });
}

function endpointOf<In extends Schema>(
  { path, permission, input }: Method<In, unknown>,
  respond: (input: Decoded<In>, call: Call) => Promise<Response>,
): Endpoint {
  const handle: Endpoint["handle"] = (request, service, caller) => {
    if (!request.isHttp2 || !CONTENT_TYPE.test(request.header("content-type") ?? "")) {
      const detail = "This is a gRPC method; call it with application/grpc over HTTP/2.";
      return problemResponse(refusal("contentTypeInvalid", detail));
    }
    const [options, message] = [optionsOf(request), messageIn(request.body, input)];
    if (!options.ok) return failure(options.error);
    if (!message.ok) return failure(message.error);
    return respond(message.value, { service, caller, options: options.value });
  };
  return { method: "POST", path, permission, handle, problem: failure };
}

function optionsOf(request: Request): Reply<RequestOptions> {
  const timeout = request.header("grpc-timeout");
  if (timeout === null) return ok({});
  const [, count, unit = ""] = /^(\d{1,8})([HMSmun])$/.exec(timeout) ?? [];
  if (count === undefined) {
    return err(
      refusal("malformedRequest", "grpc-timeout must be a number and a unit, such as 5S."),
    );
  }
  return ok({ timeoutMs: Math.ceil(Number(count) * (UNIT_MS[unit] as number)) });
}

function messageIn<In extends Schema>(body: Uint8Array, schema: In): Reply<Decoded<In>> {
  if (body.length < MESSAGE_HEAD_BYTES || bigU32At(body, 1) !== body.length - MESSAGE_HEAD_BYTES) {
    return err(refusal("bodyInvalid", "The request must be exactly one message."));
  }
  if (body[0] !== 0) return err(refusal("notImplemented", "Send the message without compression."));
  const message = decodeMessage(schema, body.subarray(MESSAGE_HEAD_BYTES));
  return message.ok
    ? message
    : err(refusal("bodyInvalid", `The message is not valid: ${message.error}.`));
}

function framed<Out extends Schema>(schema: Out, messages: readonly Encodable<Out>[]): Uint8Array {
  return concat(messages.flatMap((message) => {
    const pieces = encodeMessage(schema, message);
    const length = lengthOf(pieces);
    return [Uint8Array.of(0, length >> 24, length >> 16, length >> 8, length), ...pieces];
  }));
}

/** Without a message, the status is in the headers. Only then may a client retry by itself. */
function failure(error: CallError): Response {
  const headers = { ...HEADERS, ...statusFields(error) };
  return { status: 200, countedStatus: explain(error).status, headers, body: null };
}

function statusFields(error: CallError): Record<string, string> {
  const { code, message } = grpcStatus(error);
  const text = (error.message ?? message).slice(0, MESSAGE_LENGTH_MAX).toWellFormed();
  // dkv's REST routes keep the codes that they have always had for these.
  const isExhausted = [413, 507].includes(explain(error).status);
  return {
    "grpc-status": String(isExhausted ? RESOURCE_EXHAUSTED : code),
    "grpc-message": text.replace(/[^ -$&-~]+| $/g, encodeURIComponent),
    "keva-code": error.code,
    "keva-effect": error.effect,
  };
}
