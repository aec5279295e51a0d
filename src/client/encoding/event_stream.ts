/** Decodes the Server-Sent Events of a watch. */

import { createParser, type EventSourceMessage } from "eventsource-parser";
import { KevaError, notKevaError } from "../error.ts";
import { bytesFromJsonField, pickLeaseOrExpiry } from "./json_fields.ts";
import type { ReadableWatchEvent } from "../types.ts";
import { readable } from "./values.ts";

/** Decodes one event. Returns null for kinds of events that this version does not know. */
export type EventDecoder<T> = (message: EventSourceMessage) => T | null;

/**
 * Yields the events in `body`, and reads only as much as the caller consumes, so that a slow caller
 * does not fill the memory. The node buffers nothing for it either. Calls `beforeRead` each time
 * before it waits for the node.
 */
export async function* readEvents<T>(
  body: ReadableStream<Uint8Array>,
  { decode, beforeRead }: { readonly decode: EventDecoder<T>; readonly beforeRead: () => void },
): AsyncGenerator<T, void, void> {
  const messages: EventSourceMessage[] = [];
  const parser = createParser({ onEvent: (message) => void messages.push(message) });
  const decoder = new TextDecoder();
  const reader = body.getReader();
  try {
    while (true) {
      beforeRead();
      const { done, value } = await reader.read();
      if (done) return;
      parser.feed(decoder.decode(value, { stream: true }));
      for (const message of messages.splice(0)) {
        const event = decode(message);
        if (event !== null) yield event;
      }
    }
  } finally {
    // Closes the connection if the caller has left the loop. Otherwise this has no effect.
    await reader.cancel().catch(() => {});
  }
}

export function decodeWatchEvent(
  { event: kind, data, id }: EventSourceMessage,
): ReadableWatchEvent | null {
  const fields = parseEventData(data);
  // An empty id means that a watch cannot continue after this event.
  const common = { revision: Number(fields["revision"]), ...id && { id } };
  switch (kind) {
    case "put": {
      const [key, value] = [bytesIn(fields, "key"), bytesIn(fields, "value")];
      const contentType = String(fields["contentType"] ?? "");
      return readable({ kind, key, value, contentType, ...pickLeaseOrExpiry(fields), ...common });
    }
    case "delete":
      return readable({ kind, key: bytesIn(fields, "key"), ...common });
    case "synced":
    case "progress":
      return { kind, ...common };
    case "reset":
      return { kind, ...common, ...fields["partial"] === true && { partial: true } };
    case "closed":
      // Every new connection would end at the same value.
      if (fields["isValueLost"] !== true) return null;
      throw new KevaError({
        code: "dataWrong",
        effect: "none",
        message: String(fields["detail"]),
        next: 'Run "keva doctor".',
      });
    default:
      return null;
  }
}

export function parseEventData(data: string): Record<string, unknown> {
  try {
    return JSON.parse(data);
  } catch (cause) {
    const next = "Check the proxies between this client and the node.";
    throw notKevaError("an event of the watch is not JSON", { next, cause });
  }
}

function bytesIn(fields: Record<string, unknown>, name: string): Uint8Array {
  const bytes = bytesFromJsonField(fields, name);
  if (bytes === undefined) throw notKevaError(`an event of the watch has no ${name}`);
  return bytes;
}
