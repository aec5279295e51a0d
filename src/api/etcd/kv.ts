/**
 * etcd's KV service, for gRPC and JSON alike. Each request becomes an operation of Keva's service.
 * An operation with writes becomes a command in the log. One without is served as a read, so only
 * reads can name earlier revisions.
 */

import { err, limits, ok } from "../../base/mod.ts";
import type {
  ActionStepRequest,
  ItemStream,
  KeyValue,
  Pauser,
  ReadResult,
} from "../service/mod.ts";
import type { GrpcCallContext, Reply, ServerStreamHandler, UnaryHandler } from "../grpc/method.ts";
import type { Decoded, Encodable, StreamedList } from "../protobuf/schema.ts";
import { streamedListOf } from "../protobuf/streamed_items.ts";
import { errors } from "./errors.ts";
import type * as messages from "./messages.ts";
import {
  deleteOperation,
  putOperation,
  rangeOperation,
  toNonNegative,
  txnOperation,
} from "./operations.ts";
import {
  buildResponseHeader,
  type Header,
  type KeyValueMessage,
  keyValueOf,
  mapInBatches,
} from "./responses.ts";

type Items = Extract<ReadResult, { kind: "items" }>;
type Branch = Extract<ReadResult, { kind: "branch" }>;
type Answered = {
  readonly operation: ActionStepRequest;
  readonly result: ReadResult;
  readonly header: Header;
  readonly turns: Pauser;
};

export const range: UnaryHandler<typeof messages.RANGE_REQUEST, typeof messages.RANGE_RESPONSE> = (
  request,
  call,
) => run(rangeOperation(request), { call, isStale: request.serializable }, rangeResponse);

/** Sends the answer of Range in several messages, of which the last has the header and the count. */
export const rangeStream: ServerStreamHandler<
  typeof messages.RANGE_REQUEST,
  typeof messages.RANGE_STREAM_RESPONSE
> = (request, call) =>
  run(
    rangeOperation(request),
    { call, isStale: request.serializable },
    ({ result, header, turns }) => {
      const { items, more, count } = result as Items;
      const chunks = chunksOf(items, turns);
      const keptBytes = typeof items === "function" ? 0 : bytesOf(items);
      let chunkBytes = 0;
      let isComplete = false;
      const next = async () => {
        if (isComplete) return ok(null);
        const { done, value } = await chunks.next();
        if (value === null) return err((items as ItemStream).failure());
        isComplete = done === true;
        chunkBytes = bytesOf(value);
        const last = done && { header, more, count };
        return ok([{ range_response: { kvs: value.map(keyValue), ...last } }]);
      };
      const heldBytes = () =>
        typeof items === "function" ? items.heldBytes() + chunkBytes : keptBytes;
      return { next, heldBytes };
    },
  );

/** Yields chunks of a limited size, and returns the last one, or null if `items` has failed. */
async function* chunksOf(
  items: readonly KeyValue[] | ItemStream,
  turns: Pauser,
): AsyncGenerator<KeyValue[], KeyValue[] | null> {
  let [chunk, bytes]: [KeyValue[], number] = [[], 0];
  for await (const page of typeof items === "function" ? items() : [items]) {
    if (page === null) return null;
    for (const one of page) {
      if (bytes >= limits.turnBytesMax || chunk.length === limits.keptItemsMax) {
        yield chunk;
        await turns.pause();
        [chunk, bytes] = [[], 0];
      }
      chunk.push(one);
      bytes += bytesOf([one]);
    }
  }
  return chunk;
}

function bytesOf(items: readonly KeyValue[]): number {
  return items.reduce((sum, { key, item }) => sum + key.length + item.value.length, 0);
}

export const put: UnaryHandler<typeof messages.PUT_REQUEST, typeof messages.PUT_RESPONSE> = (
  request,
  call,
) => run(putOperation(request), { call }, putResponse);

export const deleteRange: UnaryHandler<
  typeof messages.DELETE_REQUEST,
  typeof messages.DELETE_RESPONSE
> = (request, call) => run(deleteOperation(request), { call }, deleteResponse);

export const txn: UnaryHandler<typeof messages.TXN_REQUEST, typeof messages.TXN_RESPONSE> = (
  request,
  call,
) =>
  run(txnOperation(request, call.service.transactionOperationsMax), {
    call,
    isStale: hasOnlySerializableReads(request),
  }, txnResponse);

/** Whether a transaction has only serializable reads, which this node can answer alone. */
export function hasOnlySerializableReads(
  { success, failure }: Decoded<typeof messages.TXN_REQUEST>,
): boolean {
  const operations = success.concat(failure);
  return operations.length > 0 &&
    operations.every(({ request_range }) => request_range?.serializable);
}

export const compact: UnaryHandler<
  typeof messages.COMPACTION_REQUEST,
  typeof messages.HEADER_ONLY_RESPONSE
> = async (
  { revision },
  { service, caller, options },
) => {
  const done = await service.actions.compact(caller, toNonNegative(revision), options);
  return done.ok ? ok({ header: buildResponseHeader(service, done.value.revision) }) : done;
};

async function run<T>(
  operation: Reply<ActionStepRequest>,
  { call, isStale = false }: { readonly call: GrpcCallContext; readonly isStale?: boolean },
  respond: (answered: Answered) => T,
): Promise<Reply<T>> {
  if (!operation.ok) return operation;
  const { service, caller, options } = call;
  const consistency = isStale ? "stale" : "linearizable";
  const done = await service.actions.run(caller, operation.value, { consistency, ...options });
  if (!done.ok) return done.error.code === "valueTooLarge" ? err(errors.tooLarge) : done;
  const { revision, result } = done.value;
  const header = buildResponseHeader(service, revision);
  return ok(
    respond({ operation: operation.value, result, header, turns: service.turnsOf(caller) }),
  );
}

function rangeResponse(
  { result, header, turns }: Answered,
): Encodable<typeof messages.RANGE_RESPONSE> {
  const { items, more, count } = result as Items;
  return { header, kvs: keyValuesOf(items, turns), more, count };
}

function putResponse({ result, header }: Answered): Encodable<typeof messages.PUT_RESPONSE> {
  const [previous] = (result as Items).items as readonly KeyValue[];
  return { header, prev_kv: previous && keyValue(previous) };
}

function deleteResponse(
  { result, header, turns }: Answered,
): Encodable<typeof messages.DELETE_RESPONSE> {
  const { items, count } = result as Items;
  return { header, deleted: count, prev_kvs: keyValuesOf(items, turns) };
}

function txnResponse(answered: Answered): Encodable<typeof messages.TXN_RESPONSE> {
  const revision = answered.header.revision as number;
  const isChanged = hasChanged(answered.operation, answered.result);
  return branchResponse(answered, { revision, present: isChanged ? revision - 1 : revision });
}

/**
 * Builds the response to the branch that a transaction took. Results before its first write carry
 * the revision before the transaction, and later ones carry the new revision.
 */
function branchResponse(
  answered: Answered,
  revisions: { readonly revision: number; present: number },
): Encodable<typeof messages.TXN_RESPONSE> {
  const { header, turns } = answered;
  const { succeeded, results } = answered.result as Branch;
  const operations = taken(answered.operation, succeeded);
  const responses = results.map((result, at) => {
    const operation = operations[at] as ActionStepRequest;
    if (operation.kind === "if") {
      return {
        response_txn: branchResponse({ operation, result, header: {}, turns }, revisions),
      };
    }
    if (hasChanged(operation, result)) revisions.present = revisions.revision;
    const inner = { operation, result, header: { revision: revisions.present }, turns };
    switch (operation.kind) {
      case "range":
        return { response_range: rangeResponse(inner) };
      case "put":
        return { response_put: putResponse(inner) };
      case "delete":
        return { response_delete_range: deleteResponse(inner) };
    }
  });
  return { header, succeeded, responses };
}

function hasChanged(operation: ActionStepRequest, result: ReadResult): boolean {
  if (result.kind === "items") {
    return operation.kind === "put" || (operation.kind === "delete" && result.count > 0);
  }
  const operations = taken(operation, result.succeeded);
  return result.results.some((one, at) => hasChanged(operations[at] as ActionStepRequest, one));
}

function taken(operation: ActionStepRequest, succeeded: boolean): readonly ActionStepRequest[] {
  const { steps, elseSteps } = operation as Extract<ActionStepRequest, { kind: "if" }>;
  return succeeded ? steps : elseSteps;
}

function keyValuesOf(
  items: readonly KeyValue[] | ItemStream,
  turns: Pauser,
): KeyValueMessage[] | StreamedList<KeyValueMessage> {
  if (typeof items === "function") return streamedListOf(items, keyValue);
  const list = mapInBatches(items, keyValue, turns);
  if (Array.isArray(list)) return list;
  const bytes = bytesOf(items);
  return Object.assign(list, { heldBytes: () => bytes });
}

function keyValue({ key, item }: KeyValue): KeyValueMessage {
  return keyValueOf(key, item);
}
