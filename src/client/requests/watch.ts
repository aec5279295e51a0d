/**
 * Watches of keys and of the members, which reconnect when their connection breaks.
 *
 * Invariant: a watch of keys gets every change under the prefix, in order and each exactly once, or
 * a `reset`. So each connection continues after the last event, or, if there was none, at the
 * position where the connection before it began.
 */

import { abortableBody } from "../../base/mod.ts";
import { pause } from "../deadline.ts";
import { KevaError, notKevaError } from "../error.ts";
import {
  decodeWatchEvent,
  type EventDecoder,
  parseEventData,
  readEvents,
} from "../encoding/event_stream.ts";
import { Interruption } from "./interruption.ts";
import { isFrameworkSignal } from "../runtime.ts";
import type { Stream, Transport } from "../transport/transport.ts";
import type {
  InterruptionOptions,
  MemberUpdate,
  PartialOptions,
  ReadableWatchEvent,
} from "../types.ts";

export type WatchRequest = InterruptionOptions & PartialOptions & {
  readonly target: string;
  readonly prefix: Uint8Array;
  /** Whether only the key `prefix` is wanted. */
  readonly isExact: boolean;
  readonly transactions: boolean;
  /** Whether the existing items come first. Has no effect with `after`. */
  readonly initial: boolean;
  /** The id of the event after which to begin. */
  readonly after: string | undefined;
  /** The timeout until each response begins. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Whether a node that is cut off from the others will do. */
  readonly isStale: boolean;
};

type StreamRequest = Pick<WatchRequest, "target" | "timeoutMs" | "signal" | "onPartial"> & {
  /** Whether to leave a node that is not ready. */
  mayMove(): boolean;
};

/** A watch reconnects after this long without data. Nodes send an event every ten seconds. */
const SILENCE_MS_MAX = 30_000;
/** The pause before a new connection. It doubles after each failure, up to the maximum. */
const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 2_000;
const MEMBERS_PAUSE_MS = 250;
/**
 * Accepting problem+json makes a node that cannot serve the watch fail at once, so that the client
 * can try another.
 */
const ACCEPT = "text/event-stream, application/problem+json";
/** A node answers a position in the future with a `reset`. */
const LOST_ID = "999999999999999";

export async function* watch(
  transport: Transport,
  request: WatchRequest,
): AsyncGenerator<ReadableWatchEvent, void, void> {
  const handle = new WatchHandle(request.prefix);
  transport.watches.add(handle);
  try {
    yield* follow(transport, { ...request, handle });
  } finally {
    transport.watches.delete(handle);
  }
}

/** Lets the client reset a running watch. */
class WatchHandle {
  readonly prefix: Uint8Array;
  connection: WatchConnection | undefined;
  isReset = false;

  constructor(prefix: Uint8Array) {
    this.prefix = prefix;
  }

  reset(): void {
    this.isReset = true;
    this.connection?.end();
  }
}

async function* follow(
  transport: Transport,
  { handle, ...request }: WatchRequest & { readonly handle: WatchHandle },
): AsyncGenerator<ReadableWatchEvent, void, void> {
  const position = new Position(request);
  let pauseMs = PAUSE_MS_MIN;
  const interruption = new Interruption(request);
  // Among the initial items, a new connection would cost a reset.
  const mayMove = () => !request.isStale && !position.isAmongItems;
  for (let isFirst = true; request.signal?.aborted !== true; isFirst = false) {
    if (handle.isReset) position.lose();
    handle.isReset = false;
    const connection = handle.connection = new WatchConnection(transport, { ...request, mayMove });
    try {
      let isOpening = true;
      const headers = {
        ...position.connect(),
        ...request.transactions && { "keva-transactions": "true" },
        ...request.isExact && { "keva-exact": "true" },
      };
      for await (const event of connection.events(headers, decodeWatchEvent)) {
        if (handle.isReset) break;
        if (event.kind === "reset" && event.partial) connection.reportPartial();
        const isStart = isOpening && position.isStart(event, connection.startId);
        isOpening = false;
        interruption.end();
        if (isStart) continue;
        if (position.takeReset()) yield { kind: "reset", revision: position.revision };
        position.moveTo(event);
        pauseMs = PAUSE_MS_MIN;
        if (request.isExact && "key" in event && event.key.length > request.prefix.length) continue;
        yield event;
      }
      position.startAt(connection.startId);
    } catch (error) {
      position.startAt(connection.startId);
      if (connection.isRejected || isFrameworkSignal(error)) throw error;
      if (request.signal?.aborted) return;
      if (error instanceof KevaError && !handle.isReset) {
        if (isFirst) throw error;
        interruption.note(error);
      }
    } finally {
      connection.end();
    }
    await pause(pauseMs, request.signal);
    pauseMs = Math.min(pauseMs * 2, PAUSE_MS_MAX);
  }
}

/** Watches the members. Each event lists all of them, so a reconnect needs no position. */
export async function* watchMembers(
  transport: Transport,
  options: Pick<WatchRequest, "timeoutMs" | "signal" | "onInterrupted">,
): AsyncGenerator<MemberUpdate, void, void> {
  const { signal } = options;
  const interruption = new Interruption(options);
  const request = { ...options, target: "/v1/members/watch", mayMove: () => false };
  for (let isFirst = true; signal?.aborted !== true; isFirst = false) {
    const connection = new WatchConnection(transport, request);
    try {
      const updates = connection.events(
        {},
        ({ event, data }) => event === "members" ? parseEventData(data) as MemberUpdate : null,
      );
      for await (const update of updates) {
        interruption.end();
        yield update;
      }
    } catch (error) {
      if (signal?.aborted) return;
      if (error instanceof KevaError) {
        if (isFirst) throw error;
        interruption.note(error);
      }
    } finally {
      connection.end();
    }
    await pause(MEMBERS_PAUSE_MS, signal);
  }
}

/** How far the caller has received events. */
class Position {
  revision = 0;
  readonly #initial: boolean;
  #id: string | undefined;
  /** Whether initial items are being received, which have no ids to continue from. */
  isAmongItems = false;
  /** Whether the last connection broke while it was sending the existing items. */
  #needsReset = false;

  constructor({ initial, after }: WatchRequest) {
    this.#initial = initial;
    this.#id = after;
  }

  /** Returns the header with which a new connection continues from this position. */
  connect(): Record<string, string> {
    this.#needsReset = this.isAmongItems;
    return this.#id === undefined ? {} : { "last-event-id": this.#id };
  }

  /**
   * Whether the caller needs a `reset` first, because the initial items are sent again and some may
   * have been deleted since. True only once per connection.
   */
  takeReset(): boolean {
    const needsReset = this.#needsReset;
    this.#needsReset = false;
    return needsReset;
  }

  moveTo({ kind, revision, id }: ReadableWatchEvent): void {
    // After a restore from a backup, the cluster continues from an older revision.
    this.revision = kind === "reset" ? revision : Math.max(this.revision, revision);
    // After a reset, a watch with `initial` gets all items again.
    if (kind === "reset" && this.#initial) this.#id = undefined;
    else if (id !== undefined) this.#id = id;
    this.isAmongItems = this.#id === undefined;
  }

  /** Whether an event only marks the start of a connection, so that the caller does not need it. */
  isStart({ kind, id }: ReadableWatchEvent, startId: string | undefined): boolean {
    if (this.#id !== undefined) return false;
    return this.#initial ? kind === "reset" : kind === "progress" && id === startId;
  }

  /** Makes the next connection begin with a `reset`. */
  lose(): void {
    this.#id &&= LOST_ID;
  }

  /** If no event has given a position yet, resumes where the last connection began. */
  startAt(startId: string | undefined): void {
    this.#id ??= startId;
  }
}

class WatchConnection {
  /** The event id after which this connection's events begin, if the node sent one. */
  startId: string | undefined;
  /** Whether `onPartial` has thrown, which ends the watch instead of only this connection. */
  isRejected = false;
  readonly #transport: Transport;
  readonly #request: StreamRequest;
  readonly #ending = new AbortController();
  readonly #end = (): void => this.#ending.abort();
  #stream: Stream | undefined;
  #silence: ReturnType<typeof setTimeout> | undefined;

  constructor(transport: Transport, request: StreamRequest) {
    this.#transport = transport;
    this.#request = request;
    request.signal?.addEventListener("abort", this.#end);
    if (request.signal?.aborted) this.#end();
  }

  async *events<T>(
    from: Record<string, string>,
    decode: EventDecoder<T>,
  ): AsyncGenerator<T, void, void> {
    const { target, timeoutMs } = this.#request;
    const { signal } = this.#ending;
    const headers = { accept: ACCEPT, ...from };
    const request = { method: "GET", target, headers, timeoutMs, signal } as const;
    const { endpoint, response } = await this.#transport.open(request);
    const { body } = response;
    if (body === null || !response.headers.get("content-type")?.startsWith("text/event-stream")) {
      throw notKevaError(`${response.url} did not answer with events`);
    }
    this.startId = response.headers.get("keva-revision") ?? undefined;
    if (response.headers.has("keva-partial")) this.reportPartial();
    this.#stream = { endpoint, move: () => this.#request.mayMove() && this.#end() };
    this.#transport.streams.add(this.#stream);
    const beforeRead = (): void => this.#startTimeout();
    for await (const event of readEvents(abortableBody(body, signal), { decode, beforeRead })) {
      clearTimeout(this.#silence); // the caller may take any time to process the event
      yield event;
    }
  }

  reportPartial(): void {
    this.isRejected = true;
    this.#request.onPartial?.();
    this.isRejected = false;
  }

  end(): void {
    if (this.#stream) this.#transport.streams.delete(this.#stream);
    clearTimeout(this.#silence);
    this.#request.signal?.removeEventListener("abort", this.#end);
    this.#end();
  }

  #startTimeout(): void {
    clearTimeout(this.#silence);
    this.#silence = setTimeout(this.#end, SILENCE_MS_MAX);
  }
}
