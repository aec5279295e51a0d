/**
 * The client protocol of NATS, and a key-value bucket on it. A bucket is a stream of JetStream that
 * keeps the last message of each subject, and a key is a subject.
 */

import { concat } from "../../src/base/mod.ts";
import { randomValue } from "../load/session.ts";
import { KEY_BYTES, type Operation } from "../workload.ts";

export const STREAM = "KV_bench";
export const KEY_PREFIX = "$KV.bench.";

const KEY_MARK = "#".repeat(KEY_BYTES);
const ENCODER = new TextEncoder();

/** The fields that are used of JetStream's answers. */
export type Answer = {
  readonly error?: { readonly code: number; readonly description: string };
  readonly seq?: number;
  readonly message?: { readonly seq: number; readonly data?: string };
  readonly cluster?: {
    readonly leader?: string;
    readonly replicas?: readonly { readonly current: boolean }[];
  };
};

/** Subscribes to the answers, whose subjects begin with `inbox`. */
export function opening(inbox: string): Uint8Array {
  return ENCODER.encode(`CONNECT {"verbose":false,"pedantic":false}\r\nSUB ${inbox}.* 1\r\n`);
}

export function publication(
  subject: string,
  { replyTo, body }: { replyTo: string; body: Uint8Array },
): Uint8Array {
  const head = ENCODER.encode(`PUB ${subject} ${replyTo} ${body.length}\r\n`);
  return concat([head, body, ENCODER.encode("\r\n")]);
}

/** Encodes a request once. The function that it returns puts a key into the same bytes. */
export function template(
  operation: Operation,
  { replyTo, valueBytes }: { replyTo: string; valueBytes: number },
): (key: Uint8Array) => Uint8Array {
  const subject = `${KEY_PREFIX}${KEY_MARK}`;
  const isWrite = operation === "write";
  const body = isWrite ? randomValue(valueBytes) : ENCODER.encode(`{"last_by_subj":"${subject}"}`);
  // Only the stream's leader answers MSG.GET. DIRECT.GET may be answered by a replica that lags.
  const bytes = publication(isWrite ? subject : `$JS.API.STREAM.MSG.GET.${STREAM}`, {
    replyTo,
    body,
  });
  const keyAt = bytes.indexOf(KEY_MARK.charCodeAt(0));
  return (key) => {
    bytes.set(key, keyAt);
    if (isWrite) bytes.set(key, bytes.length - 2 - valueBytes);
    return bytes;
  };
}

export type Receiver = { message(subject: string, body: string): void; ping(): void };

/**
 * Passes on all that is complete in `text`, which has a character for each byte, and returns the
 * position after it. Throws if the node reports an error.
 */
export function parse(text: string, receiver: Receiver): number {
  for (let at = 0;;) {
    let end = text.indexOf("\r\n", at);
    if (end === -1) return at;
    const words = text.slice(at, end).split(" ");
    if (words[0] === "-ERR") throw new Error(words.join(" "));
    if (words[0] === "PING") receiver.ping();
    if (words[0] === "MSG") {
      const start = end + 2;
      end = start + Number(words.at(-1));
      if (end + 2 > text.length) return at;
      receiver.message(words[1] as string, text.slice(start, end));
    }
    at = end + 2;
  }
}
