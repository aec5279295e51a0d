/** What is tried once with a codec, in a process of its own so that its peak memory is known. */

import { Buffer } from "node:buffer";
import { setImmediate } from "node:timers/promises";
import { TXN_REQUEST } from "../../src/api/etcd/messages.ts";
import { encodeMessage } from "../../src/api/protobuf/codec.ts";
import { concat, hex, utf8 } from "../../src/base/mod.ts";
import { number } from "../figures.ts";
import { randomValue } from "../load/session.ts";
import { mainThreadMs, peakBytesOf, usageOf } from "../usage.ts";
import { type Codec, CODECS, type Item } from "./codecs.ts";

const MIB = 1024 * 1024;
const VALUE_BYTES = 4096;
/** V8 gets it for the last trial. */
export const NO_EVAL = "--disallow-code-generation-from-strings";

export function itemsOf(count: number): Item[] {
  return Array.from({ length: count }, (_, i) => ({
    key: utf8(`/registry/pods/default/pod-${i}`),
    value: randomValue(VALUE_BYTES),
    revision: 1_000_000 + i,
  }));
}

export const TRIALS: Readonly<Record<string, (codec: Codec) => string | Promise<string>>> = {
  "range of 100 MB: longest pause, memory": (codec) => rangeCost(codec, itemsOf(24_000)),
  "range of 400 MB: longest pause, memory": (codec) => rangeCost(codec, itemsOf(96_000)),
  "2 MiB of empty operations": async (codec) => {
    const bytes = Buffer.alloc(2 * MIB, Uint8Array.of(0x12, 0));
    let outcome = "";
    const cost = await costOf(() => void (outcome = outcomeOf(codec, bytes)));
    return `${outcome}: ${cost}`;
  },
  "5,000 nested transactions": (codec) => {
    const field = (number: number, content: Uint8Array) =>
      concat(encodeMessage({ content: [number, "bytes", "oneof"] } as const, { content }));
    let bytes: Uint8Array = new Uint8Array();
    for (let depth = 0; depth < 5_000; depth++) bytes = field(2, field(4, bytes));
    return outcomeOf(codec, bytes);
  },
  "exact 64-bit numbers": (codec) => {
    const success = [2n ** 63n - 1n, 1n - 2n ** 63n].map((lease) => ({ request_put: { lease } }));
    const bytes = concat(encodeMessage(TXN_REQUEST, { success }));
    return becomes(codec, bytes, hex(bytes));
  },
  "oneof keeps a 0": (codec) => becomes(codec, Uint8Array.fromHex("0a023000"), "0a023000"),
  "oneof keeps only the last": (codec) =>
    becomes(codec, Uint8Array.fromHex("0a0430012002"), "0a022002"),
  [`works with ${NO_EVAL}`]: (codec) =>
    outcomeOf(codec, new Uint8Array()) === "accepted" ? "yes" : "no",
};

function rangeCost(codec: Codec, items: readonly Item[]): Promise<string> {
  return costOf(async (pause) => {
    for await (const _ of codec.rangeResponse(items, pause)) {
      pause();
      await setImmediate(); // In place of the write to a connection.
    }
  });
}

function becomes(codec: Codec, request: Uint8Array, expected: string): string {
  return hex(codec.encodeTxn(codec.decodeTxn(request))) === expected ? "yes" : "no";
}

function outcomeOf(codec: Codec, request: Uint8Array): string {
  try {
    codec.decodeTxn(request);
    return "accepted";
  } catch (error) {
    return /call stack/.test(String(error)) ? "stack overflow" : "refused";
  }
}

/** The longest CPU time between two pauses, and how far the memory has risen. */
async function costOf(run: (pause: () => void) => void | Promise<void>): Promise<string> {
  Deno.writeTextFileSync("/proc/self/clear_refs", "5"); // Resets the peak.
  const { rssBytes } = usageOf(Deno.pid);
  let [lastMs, longestMs] = [mainThreadMs(Deno.pid), 0];
  const pause = (): void => {
    const nowMs = mainThreadMs(Deno.pid);
    [lastMs, longestMs] = [nowMs, Math.max(longestMs, nowMs - lastMs)];
  };
  await run(pause);
  pause();
  return `${number(longestMs)} ms, ${number((peakBytesOf(Deno.pid) - rssBytes) / MIB)} MiB`;
}

if (import.meta.main) {
  const [trial = "", codec = ""] = Deno.args;
  console.log(await TRIALS[trial]!(CODECS[codec]!()));
}
