/** The three operations of KV Connect. Each takes a request and returns the response. */

import {
  concat,
  EMPTY,
  err,
  lengthOf,
  limits,
  MEMORY_COSTS,
  NetworkError,
  ok,
  type Result,
  setU32At,
} from "../../base/mod.ts";
import { versionstampOf } from "../../model/mod.ts";
import type { Caller, KeyValue, Service } from "../service/mod.ts";
import { reserveDecoded } from "../http/body_memory.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import type { Request } from "../http/request.ts";
import {
  allOrNothingStream,
  NO_PROXY_BUFFERING,
  type Response,
  type ResponseStream,
} from "../http/response.ts";
import { decodeMessageWithCause, encodeMessage, MessageEncoder } from "../protobuf/codec.ts";
import type { Decoded, Schema } from "../protobuf/schema.ts";
import { streamedListOf } from "../protobuf/streamed_items.ts";
import type { Database } from "./database.ts";
import {
  READ_INPUT,
  READ_OUTPUT,
  Status,
  WATCH_INPUT,
  WATCH_OUTPUT,
  WRITE_INPUT,
  WRITE_OUTPUT,
} from "./messages.ts";

type Call = { readonly service: Service; readonly caller: Caller; readonly database: Database };
type Answer = Promise<Result<Response, HttpError>>;

const HEADERS = { "Content-Type": "application/x-protobuf" };
const WATCH_HEADERS = { "Content-Type": "application/octet-stream", ...NO_PROXY_BUFFERING };
const KEEPALIVE = new Uint8Array(4);

/**
 * The response to a write that may or may not have happened. Clients would repeat the write after a
 * 5xx status, but an empty message makes them throw an error instead.
 */
export const UNKNOWN_OUTCOME_RESPONSE: Response = {
  status: 200,
  countedStatus: 504,
  headers: HEADERS,
  body: EMPTY,
};

export const OPERATIONS: ReadonlyMap<string, (request: Request, call: Call) => Answer> = new Map([
  ["snapshot_read", read],
  ["atomic_write", write],
  ["watch", watch],
]);

async function read(request: Request, { service, caller, database }: Call): Answer {
  const wanted = parse(READ_INPUT, request, (read) => database.rangesOf(read));
  const found = wanted.ok ? await service.readRanges(caller, wanted.value) : wanted;
  if (!found.ok) return found;
  const entryOf = ({ key, item }: KeyValue) => database.entryOf(key, item);
  const ranges = found.value.map((items) => ({
    entries: typeof items === "function" ? streamedListOf(items, entryOf) : items.map(entryOf),
  }));
  const output = { ranges, isStronglyConsistent: true, status: Status.success };
  if (found.value.every(Array.isArray)) return ok(responseOf(encodeMessage(READ_OUTPUT, output)));
  // A read of up to 64 MiB cannot be split, because clients take a short page for the last one.
  const encoder = new MessageEncoder(READ_OUTPUT, output);
  await encoder.measure();
  const stream = {
    ...allOrNothingStream(encoder.pieces(EMPTY)),
    heldBytes: () => encoder.heldBytes,
  };
  return ok({ status: 200, headers: HEADERS, body: null, stream });
}

async function write(request: Request, { service, caller, database }: Call): Answer {
  const wanted = parse(WRITE_INPUT, request, (write) => database.transactionOf(write));
  const done = wanted.ok ? await service.transact(caller, wanted.value) : wanted;
  if (!done.ok) return done;
  const { failedCheck, revision } = done.value;
  const output = failedCheck === null
    ? { status: Status.success, versionstamp: versionstampOf(revision) }
    : { status: Status.checkFailed, failedChecks: [failedCheck] };
  return ok(responseOf(encodeMessage(WRITE_OUTPUT, output)));
}

/** Streams changes of keys. An error ends the stream; the client sees it when it reconnects. */
async function watch(request: Request, { service, caller, database }: Call): Answer {
  const wanted = parse(WATCH_INPUT, request, (watch) => database.keysOf(watch));
  const begun = wanted.ok ? await service.watchKeys(caller, wanted.value) : wanted;
  if (!begun.ok) return begun;
  const next = async (): Promise<Uint8Array | null> => {
    const states = await begun.value.next();
    if (states === null) return null;
    if (states.length === 0) return KEEPALIVE;
    // Every key is marked as changed, because Deno would show null for an unchanged one. Clients
    // find the real changes by comparing versionstamps.
    const keys = states.map(({ key, item }) => ({
      changed: true,
      entry: item && database.entryOf(key, item),
    }));
    const message = concat([
      KEEPALIVE,
      ...encodeMessage(WATCH_OUTPUT, { status: Status.success, keys }),
    ]);
    setU32At(message, 0, message.length - KEEPALIVE.length);
    return message;
  };
  const stream = { next, end: () => begun.value.end() };
  return ok({ status: 200, headers: WATCH_HEADERS, body: null, stream });
}

function parse<S extends Schema, T>(
  schema: S,
  request: Request,
  convert: (message: Decoded<S>) => Result<T, HttpError>,
): Result<T, HttpError> {
  const decoded = decodeMessageWithCause(schema, request.body);
  if (!decoded.ok) {
    return err(refusal("bodyInvalid", `The message is not valid: ${decoded.error.message}.`));
  }
  const refused = reserveDecoded(request, decoded.value.elements * MEMORY_COSTS.operation);
  return refused === null ? convert(decoded.value.message) : err(refused);
}

function responseOf(pieces: Uint8Array[]): Response {
  const isLong = lengthOf(pieces) > limits.turnBytesMax;
  const content = isLong ? { body: null, stream: streamOf(pieces) } : { body: concat(pieces) };
  return { status: 200, headers: HEADERS, ...content };
}

/** Streams a long response without copying it whole. */
function streamOf(pieces: readonly Uint8Array[]): ResponseStream {
  let at = 0;
  let isEnded = false;
  const heldBytes = lengthOf(pieces);
  return {
    heldBytes: () => heldBytes,
    next() {
      if (at === pieces.length) return Promise.resolve(null);
      if (isEnded) return Promise.reject(new NetworkError("reset", "the read was given up"));
      const from = at;
      for (let bytes = 0; at < pieces.length && bytes < limits.turnBytesMax; at++) {
        bytes += (pieces[at] as Uint8Array).length;
      }
      return Promise.resolve(concat(pieces.slice(from, at)));
    },
    end: () => void (isEnded = true),
  };
}
