/**
 * GET /v1/storage/watch: changes as Server-Sent Events. Browsers read them with `EventSource`,
 * which also resumes a broken watch.
 *
 * The id of an event is a position among the changes: `42` is after all changes of revision 42,
 * `42.0` after the first of them. A client that sends the last id it received gets every later
 * change once. A new watch therefore begins with an event that has an id. Initial items have no id,
 * and the `reset` before them clears the previous one, so a client that loses its connection while
 * it receives them starts again from the beginning.
 */

import { EMPTY, err, limits, ok } from "../../base/mod.ts";
import {
  type Caller,
  type Cursor,
  ENCODED_VALUE_FACTOR,
  type Service,
  type ServiceError,
  type Watch,
  type WatchEvent,
  type WatchRequest,
} from "../service/mod.ts";
import { Accept } from "../http/accept.ts";
import { defineRoute, mapOk, type Parsed } from "../http/define_route.ts";
import { describeError } from "../http/errors.ts";
import { JsonWriter } from "../http/json_bytes.ts";
import type { Request } from "../http/request.ts";
import { EVENT_STREAM_HEADERS, type ResponseStream } from "../http/response.ts";
import { READ_ERRORS, type Route, success, textParameter } from "../http/route.ts";
import { itemFields, PARTIAL_HEADER } from "./item_fields.ts";
import {
  consistency,
  flag,
  invalidParameter,
  moment,
  optional,
  parseMomentParameter,
  prefixParameters,
  REVISION_ERRORS,
} from "./parameters.ts";

export const watchRoute: Route = defineRoute({
  method: "GET",
  path: "/v1/storage/watch",
  id: "watch",
  summary: "Changes under a prefix, as they happen",
  description: "Changes under a prefix as Server-Sent Events, in order and each once, until the " +
    "connection ends. If the caller may see only a part of the keys, the answer has the header " +
    "Keva-Partial, and a reset has `partial`.",
  permission: "watch",
  query: {
    ...prefixParameters,
    // `from` is validated later, and only if no Last-Event-ID overrides it.
    from: optional(
      moment("Begin with the changes of this revision, or those after this time"),
      (text) => ok(text),
    ),
    initial: flag("Begin with the items that there are."),
    consistency: {
      ...consistency,
      description:
        "linearizable begins after every write acknowledged before; stale asks no other node.",
    },
  },
  headers: {
    "Last-Event-ID": textParameter("The id of the last event that was seen: go on behind it.", "1"),
    "Keva-Transactions": textParameter(
      "With true, a progress event follows the last change of each transaction.",
      "true",
    ),
    "Keva-Exact": textParameter("With true, only the key that equals prefix is watched.", "true"),
  },
  responses: success("Events, without an end.", { "text/event-stream": null }),
  errors: [...READ_ERRORS, ...REVISION_ERRORS, "keyTooLong"],
  async run({ request, service, caller, query: { prefix = EMPTY, from, initial, consistency } }) {
    const lastEventId = request.header("last-event-id") || null;
    const start = lastEventId === null
      ? startOf(from)
      : mapOk(resumed(lastEventId), (after) => ({ after }));
    if (!start.ok) return start;
    const resumes = lastEventId !== null;
    const marksRevisions = request.header("keva-transactions") === "true";
    const isExact = request.header("keva-exact") === "true";
    const watch = {
      prefix,
      isExact,
      initial,
      ...start.value,
      resumes,
      consistency,
      marksRevisions,
    };
    // A client that loses its connection during the initial items must get them again. Without an
    // event id it would resume at `from` and skip them, so they are preceded by the id 0.
    const idBeforeItems = from === undefined ? "" : "0";
    const stream = new EventStream({ service, caller, request: watch, idBeforeItems });
    const waits = waitsForLeader(request);
    const refused = await stream.begin();
    if (refused !== null && !(isRetryable(refused) && waits)) return err(refused);
    const headers = initial || from !== undefined || resumes || refused !== null
      ? EVENT_STREAM_HEADERS
      : { ...EVENT_STREAM_HEADERS, "Keva-Revision": String(stream.revision) };
    const partial = stream.isPartial && PARTIAL_HEADER;
    return ok({ status: 200, headers: { ...headers, ...partial }, body: null, stream });
  },
});

/** Makes a browser reconnect after 1 s; its default is 3 s. */
const RETRY_LINE = "retry: 1000\n";
/** How often a watch tries to start while there is no leader, before its stream ends. */
const WAITS_MAX = 2;
const EVENT_ID = /^(0|[1-9][0-9]{0,14})(?:\.([0-9]{1,9}))?$/;

/**
 * Whether a watch waits for a leader instead of failing. It does for `EventSource`, which gives up
 * after any status but 200, but not for a client that accepts `application/problem+json`.
 */
function waitsForLeader(request: Request): boolean {
  const accept = new Accept(request.header("accept"));
  if (accept.names("application/problem+json")) return false;
  return accept.names("text/event-stream") || request.header("last-event-id") !== null;
}

type EventStreamOptions = {
  readonly service: Service;
  readonly caller: Caller;
  readonly request: WatchRequest;
  /**
   * The event id of the `reset` before the initial items. An empty id clears the client's last id.
   */
  readonly idBeforeItems: string;
};

class EventStream implements ResponseStream {
  readonly #options: EventStreamOptions;
  #watch: Watch | null = null;
  #isOpened = false;
  #ended = false;
  /**
   * Resolves to the error if the watch is refused, or to null once it begins or the stream ends.
   */
  readonly #waited = Promise.withResolvers<ServiceError | null>();

  constructor(options: EventStreamOptions) {
    this.#options = options;
  }

  /** The revision that the watch has reached, or 0 if it has not started. */
  get revision(): number {
    return this.#watch?.revision ?? 0;
  }

  get isPartial(): boolean {
    return this.#watch?.isPartial === true;
  }

  /** Starts the watch. Returns an error if it cannot start, or null. */
  async begin(timeout: { readonly timeoutMs?: number } = {}): Promise<ServiceError | null> {
    const { service, caller, request } = this.#options;
    const watch = await service.watch(caller, request, timeout);
    if (!watch.ok) return watch.error;
    this.#watch = watch.value;
    if (this.#ended) watch.value.end();
    return null;
  }

  async next(): Promise<Uint8Array | null> {
    if (this.#watch === null) {
      if (this.#ended) return null;
      void this.#wait().then(this.#waited.resolve, this.#waited.reject);
      const refused = await this.#waited.promise;
      if (refused !== null) return await this.#encode([{ kind: "closed", error: refused }]);
    }
    if (this.#watch === null) return null;
    if (!this.#isOpened) {
      this.#isOpened = true;
      const opening = this.#opening();
      if (opening !== null && !this.#ended) return await this.#encode([opening]);
    }
    const events = await this.#watch.next();
    if (events === null) return null;
    const bytes = await this.#encodeInRoom(events);
    return this.#ended ? null : bytes;
  }

  end(): void {
    this.#ended = true;
    this.#waited.resolve(null);
    this.#watch?.end();
  }

  /** Waits for a leader. If that takes too long, the stream ends and the client reconnects. */
  async #wait(): Promise<ServiceError | null> {
    const timeoutMs = this.#options.service.requestTimeoutMsMax;
    for (let left = WAITS_MAX; left > 0 && !this.#ended; left--) {
      const refused = await this.begin({ timeoutMs });
      if (refused === null) return null;
      if (!isRetryable(refused)) {
        this.#ended = true;
        return refused;
      }
      if (refused.code !== "noLeader" && refused.code !== "timeout") break;
    }
    this.end();
    return null;
  }

  /**
   * The first event of a new watch: `progress` with an id to resume from, or `reset` before items.
   */
  #opening(): WatchEvent | null {
    const { initial, after } = this.#options.request;
    if (after !== undefined) return null;
    const { revision } = this;
    return { kind: initial ? "reset" : "progress", revision };
  }

  /** Long events are encoded over several turns, in which other watches must not take their room. */
  #encodeInRoom(events: readonly WatchEvent[]): Promise<Uint8Array> {
    const { service, caller } = this.#options;
    let bytes = 0;
    for (const event of events) if (event.kind === "put") bytes += event.item.value.length;
    const encoded = this.#encode(events);
    if (bytes < limits.longReadBytes) return encoded;
    return service.turnsOf(caller).awaitDisk(encoded, ENCODED_VALUE_FACTOR * bytes);
  }

  async #encode(events: readonly WatchEvent[]): Promise<Uint8Array> {
    const { service, caller, request: { initial }, idBeforeItems } = this.#options;
    const writer = new JsonWriter(service.turnsOf(caller));
    for (const event of events) {
      const isBeforeItems = event.kind === "reset" && initial;
      const id = idBeforeItems === "" ? "id:" : `id: ${idBeforeItems}`;
      const idLines = isBeforeItems ? `${id}\n${RETRY_LINE}` : idLine(event);
      writer.raw(`event: ${event.kind}\n${idLines}data: `);
      await writer.object(dataOf(event));
      writer.raw("\n\n");
    }
    return await writer.finish();
  }
}

function isRetryable(error: ServiceError): boolean {
  return describeError(error).retryAfterSeconds !== null;
}

function dataOf(event: WatchEvent): Record<string, unknown> {
  switch (event.kind) {
    case "put":
      return { key: event.key, ...itemFields(event.item), value: event.item.value };
    case "delete":
      return { key: event.key, revision: event.at.revision };
    case "closed": {
      const { code, detail, isValueLost } = event.error;
      return { code, detail, ...isValueLost && { isValueLost } };
    }
    case "reset":
      return { revision: event.revision, ...event.isPartial && { partial: true } };
    default:
      return { revision: event.revision };
  }
}

/** The `id:` line of an event, or nothing if a watch cannot resume after this event. */
function idLine(event: WatchEvent): string {
  if (event.kind === "closed") return "";
  if (event.kind !== "put" && event.kind !== "delete") return `id: ${event.revision}\n`;
  return event.at === undefined ? "" : `id: ${idText(event.at)}\n`;
}

function idText({ revision, position }: Cursor): string {
  return position === Infinity ? `${revision}` : `${revision}.${position}`;
}

/** Converts `?from=`: the first revision whose changes are sent, or the time after which they are. */
function startOf(from: string | undefined): Parsed<Pick<WatchRequest, "after" | "since">> {
  if (from === undefined) return ok({});
  return mapOk(
    parseMomentParameter(from, "from"),
    (moment) =>
      typeof moment === "number"
        ? { after: { revision: moment - 1, position: Infinity } }
        : { since: moment },
  );
}

function resumed(lastEventId: string): Parsed<Cursor> {
  const parts = EVENT_ID.exec(lastEventId);
  if (parts === null) return invalidParameter("Last-Event-ID is not the id of a watch event.");
  const [, revision, position] = parts;
  return ok({
    revision: Number(revision),
    position: position === undefined ? Infinity : Number(position),
  });
}
