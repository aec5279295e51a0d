/**
 * etcd's Watch service: one stream on which a client creates and cancels many watches. Each watch
 * is a cursor into the node's history of changes (`service/watch/range_watches.ts`).
 */

import { compareBytes, err, limits, ok } from "../../base/mod.ts";
import type {
  Change,
  ChangeStream,
  Pauser,
  RangeWatchRequest,
  Service,
  StreamEvent,
  WatchStream,
} from "../service/mod.ts";
import type { MessageStream, Reply, StreamHandler } from "../grpc/method.ts";
import { isFromGoClient } from "../http/go_client.ts";
import { withCachedEncoding } from "../protobuf/codec.ts";
import type { Decoded, Encodable } from "../protobuf/schema.ts";
import { streamedListOf } from "../protobuf/streamed_items.ts";
import { clientRequiresLeader, etcdError } from "./errors.ts";
import { EVENT, type WATCH_CREATE, type WATCH_REQUEST, type WATCH_RESPONSE } from "./messages.ts";
import { keysOf, toNonNegative } from "./operations.ts";
import { buildResponseHeader, keyValueOf, mapInBatches } from "./responses.ts";

type Request = Decoded<typeof WATCH_REQUEST>;
type Event = Encodable<typeof EVENT>;
type Response = Encodable<typeof WATCH_RESPONSE>;

type Watch = RangeWatchRequest & {
  readonly id: bigint;
  readonly wantsPrevious: boolean;
  readonly allowsFragments: boolean;
};

/** etcd's numbers for event types. The filters NOPUT and NODELETE have the same numbers. */
const PUT = 0;
const DELETE = 1;
/** The watch id in responses that are about the whole stream, or about a watch that was refused. */
const NO_ID = -1n;
const FIRST_KEY = Uint8Array.of(0);
/** The size at which a watch response is split into fragments: etcd's request size limit. */
const FRAGMENT_BYTES = 1.5 * 1024 * 1024;
/** The estimated size of an encoded event, without its keys and values. */
const EVENT_BYTES = 96;

export const watch: StreamHandler<typeof WATCH_REQUEST, typeof WATCH_RESPONSE> = async (
  input,
  { service, caller, request },
) => {
  const isGo = isFromGoClient(request);
  const opened = await service.rangeWatches.open<Watch>(caller, {
    needsLeader: clientRequiresLeader(request),
  });
  return opened.ok
    ? ok(
      new WatchSession(service, opened.value, {
        input,
        isGo,
        turns: service.turnsOf(caller),
      }),
    )
    : opened;
};

type SessionOptions = {
  readonly input: MessageStream<Request>;
  readonly isGo: boolean;
  readonly turns: Pauser;
};

class WatchSession implements MessageStream<Response> {
  readonly hasLastMessages = true;
  readonly #isGo: boolean;
  readonly #service: Service;
  readonly #turns: Pauser;
  readonly #stream: WatchStream<Watch>;
  readonly #input: MessageStream<Request>;
  /** The watches by id. Null marks a watch that ended by compaction, but is not yet cancelled. */
  readonly #watches = new Map<bigint, Watch | null>();
  #nextId = 0n;
  /** The client's unanswered requests. No more are read meanwhile, which gives backpressure. */
  #arrived: Reply<readonly Request[] | null> | null = null;
  /** The final events, once `end` was called. */
  #last: Promise<StreamEvent<Watch>[]> | null = null;
  /** The long revision that is being sent, with its further messages if it is sent in fragments. */
  #long: {
    readonly changes: ChangeStream;
    readonly fragments?: AsyncGenerator<Reply<Response[]>, void>;
  } | null = null;

  constructor(
    service: Service,
    stream: WatchStream<Watch>,
    { input, isGo, turns }: SessionOptions,
  ) {
    this.#isGo = isGo;
    this.#service = service;
    this.#turns = turns;
    this.#stream = stream;
    this.#input = input;
    void this.#read();
  }

  async next(): Promise<Reply<Response[] | null>> {
    const fragment = (await this.#long?.fragments?.next())?.value;
    if (fragment) return fragment;
    this.#long = null;
    while (this.#last === null) {
      // Each batch waits for its turn, or a stream that always has events would never let others in.
      await (this.#arrived === null ? this.#stream.wait() : this.#stream.yield());
      if (this.#last !== null) break;
      const arrived = this.#arrived ?? NONE;
      if (!arrived.ok) return arrived;
      this.#arrived = null;
      // The watches continue even after the client has sent its last request.
      if (arrived.value !== null) void this.#read();
      const responses: Response[] = [];
      for (const request of arrived.value ?? []) {
        const { create_request } = request;
        const answer = create_request ? this.#create(create_request) : ok(this.#answer(request));
        if (!answer.ok) return answer;
        if (answer.value !== null) responses.push(answer.value);
      }
      const events = this.#stream.take();
      if (!events.ok) return events;
      for (const event of events.value) this.#report(event, responses);
      if (responses.length > 0) return ok(responses);
      if (this.#long !== null) return await this.next();
    }
    const responses: Response[] = [];
    for (const event of (await this.#last).splice(0)) this.#report(event, responses);
    return ok(responses.length > 0 ? responses : null);
  }

  heldBytes(): number {
    const long = this.#long;
    const fragmentBytes = long?.fragments ? FRAGMENT_BYTES : 0;
    return this.#stream.takenBytes + (long?.changes.heldBytes() ?? 0) + fragmentBytes;
  }

  end(): void {
    this.#last ??= this.#stream.handOver({ mayBeUnasked: this.#isGo });
    this.#stream.end();
  }

  async #read(): Promise<void> {
    this.#arrived = await this.#input.next();
    this.#stream.wake();
  }

  #answer({ cancel_request, progress_request }: Request): Response | null {
    if (progress_request && this.#watches.size > 0) this.#stream.requestProgress();
    if (cancel_request === undefined) return null;
    const { watch_id } = cancel_request;
    const watch = this.#watches.get(watch_id);
    if (!this.#watches.delete(watch_id)) return null;
    if (watch) this.#stream.remove(watch);
    return { header: buildResponseHeader(this.#service), watch_id, canceled: true };
  }

  #create(request: Decoded<typeof WATCH_CREATE>): Reply<Response> {
    // The keys are copied, so that the watch does not keep the whole request buffer in memory.
    const key = request.key.length === 0 ? FIRST_KEY : request.key.slice();
    const keys = keysOf(key, request.range_end.slice());
    if ("end" in keys && keys.end !== null && compareBytes(key, keys.end) >= 0) {
      return this.#refused("mvcc: watcher range is empty");
    }
    if (request.watch_id !== 0n && this.#watches.has(request.watch_id)) {
      return this.#refused("mvcc: duplicate watch ID provided on the WatchStream");
    }
    while (request.watch_id === 0n && this.#watches.has(this.#nextId)) this.#nextId++;
    const watch = {
      id: request.watch_id || this.#nextId,
      keys,
      from: request.start_revision < 0 ? 1 : toNonNegative(request.start_revision),
      wantsProgress: request.progress_notify,
      omitsPuts: request.filters.includes(PUT),
      omitsDeletes: request.filters.includes(DELETE),
      wantsPrevious: request.prev_kv,
      allowsFragments: request.fragment,
    };
    const added = this.#stream.add(watch);
    if (!added.ok) {
      const { code, detail } = added.error;
      // Clients give up a cancelled watch, but repeat one whose stream has failed.
      if (code === "joining") return added;
      if (code === "overloaded") return this.#refused(`keva: ${detail}`);
      const { message } = etcdError(added.error);
      return this.#refused(REASON_PREFIXES[code] ? REASON_PREFIXES[code] + message : message);
    }
    if (request.watch_id === 0n) this.#nextId++;
    this.#watches.set(watch.id, watch);
    const header = buildResponseHeader(this.#service, added.value);
    return ok({ header, watch_id: watch.id, created: true });
  }

  #refused(reason: string): Reply<Response> {
    const header = buildResponseHeader(this.#service);
    return ok({ header, watch_id: NO_ID, created: true, canceled: true, cancel_reason: reason });
  }

  #report(event: StreamEvent<Watch>, responses: Response[]): void {
    const service = this.#service;
    const watch_id = event.watch?.id ?? NO_ID;
    if (event.kind === "compacted") {
      // As in etcd, the id stays in use until the client cancels the watch and gets a response.
      if (this.#watches.size > limits.watchesPerStreamMax) this.#watches.delete(watch_id);
      else this.#watches.set(watch_id, null);
      const header = buildResponseHeader(service, 0);
      responses.push({ header, watch_id, canceled: true, compact_revision: event.revision });
      return;
    }
    const header = buildResponseHeader(service, event.revision);
    if (event.kind === "progress") return void responses.push({ header, watch_id });
    const { watch } = event;
    // A watch that a compaction has overtaken still gets `prev_kv`, or a change would look like a new key.
    const compacted = Math.min(service.compacted, watch.from);
    const convert = (change: Change) => eventOf(change, watch, compacted);
    if (event.kind === "longRevision") {
      const { changes } = event;
      const fragments = longFragments(changes, { header, watch_id }, convert);
      this.#long = { changes, ...watch.allowsFragments && { fragments } };
      if (watch.allowsFragments) return;
      return void responses.push({ header, watch_id, events: streamedListOf(changes, convert) });
    }
    const parts = watch.allowsFragments ? fragmentsOf(event.changes) : [event.changes];
    for (const part of parts) {
      const events = ((part[0] as Change).revision > compacted && sharedEvents(part, watch)) ||
        mapInBatches(part, convert, this.#turns);
      responses.push({ header, watch_id, events, fragment: part !== parts.at(-1) });
    }
  }
}

const NONE = ok(null);

/** Prefixes for `cancel_reason`: etcd sends the whole gRPC error text, which clients compare. */
const REASON_PREFIXES: Readonly<Record<string, string>> = {
  forbidden: "rpc error: code = PermissionDenied desc = ",
  unauthenticated: "rpc error: code = Unauthenticated desc = ",
};

/** Encoded events for changes that several watches get: index 0 without `prev_kv`, 1 with it. */
const shared = new WeakMap<readonly Change[], (Event[] | undefined)[]>();

/**
 * Returns the encoded events for `changes`, cached for all watches that get them. Returns undefined
 * if there are too many, or for the first watch that asks, because it may be the only one.
 */
function sharedEvents(changes: readonly Change[], watch: Watch): Event[] | undefined {
  const known = shared.get(changes);
  if (known === undefined) return void shared.set(changes, []);
  if (changes.length > limits.keptItemsMax) return undefined;
  return known[Number(watch.wantsPrevious)] ??= changes.map((change) =>
    withCachedEncoding(EVENT, eventOf(change, watch))
  );
}

/** As in etcd, a change in the `compacted` revision has no `prev_kv`, since that is older. */
function eventOf(change: Change, { wantsPrevious }: Watch, compacted = 0): Event {
  const { key, revision, item } = change;
  const previous = wantsPrevious && revision > compacted ? change.previous : null;
  return {
    type: item === null ? DELETE : PUT,
    kv: item === null ? { key, mod_revision: revision } : keyValueOf(key, item),
    prev_kv: previous === null ? undefined : keyValueOf(key, previous),
  };
}

/** The last fragment is held back until the next page shows whether another one follows. */
async function* longFragments(
  changes: ChangeStream,
  common: Response,
  convert: (change: Change) => Event,
): AsyncGenerator<Reply<Response[]>, void> {
  let rest: Change[] = [];
  for await (const page of changes()) {
    if (page === null) return yield err(changes.failure());
    const parts = fragmentsOf([...rest, ...page]);
    rest = parts.pop() ?? [];
    for (const part of parts) yield ok([{ ...common, events: part.map(convert), fragment: true }]);
  }
  yield ok([{ ...common, events: rest.map(convert) }]);
}

function fragmentsOf(changes: readonly Change[]): Change[][] {
  const parts: Change[][] = [];
  let bytes = Infinity;
  for (const change of changes) {
    const { key, item, previous } = change;
    const size = EVENT_BYTES + 2 * key.length + (item?.value.length ?? 0) +
      (previous?.value.length ?? 0);
    if (bytes + size > FRAGMENT_BYTES) {
      parts.push([]);
      bytes = 0;
    }
    parts.at(-1)?.push(change);
    bytes += size;
  }
  return parts;
}
