/** Compares Keva's codec of Protocol Buffers with two libraries, on etcd's messages. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import process from "node:process";
import { TXN_REQUEST } from "../../src/api/etcd/messages.ts";
import { encodeMessage } from "../../src/api/protobuf/codec.ts";
import { concat } from "../../src/base/mod.ts";
import { printed } from "../../tests/e2e/support/process.ts";
import { taskFlags } from "../../tools/command_line.ts";
import { compare, comparisonTable, type Series } from "../comparison.ts";
import { columns } from "../figures.ts";
import { type Codec, CODECS, type Item } from "./codecs.ts";
import { itemsOf, NO_EVAL, TRIALS } from "./trials.ts";

const { rounds = 9 } = taskFlags("deno run -A bench/protobuf/main.ts [--rounds N]", {
  rounds: "count",
});

const NAMES = Object.keys(CODECS);
const ITEMS = itemsOf(500);
const { key, value, revision } = ITEMS[0] as Item;
/** As Kubernetes updates an object. */
const TXN = concat(encodeMessage(TXN_REQUEST, {
  compare: [{ target: 2, key, mod_revision: BigInt(revision) }],
  success: [{ request_put: { key, value } }],
  failure: [{ request_range: { key } }],
}));

/** Each does its work so many times, and returns the bytes of the last response. */
const WORKS: [
  name: string,
  times: number,
  (codec: Codec, times: number) => Promise<Uint8Array[]>,
][] = [
  ["Txn with 4 KiB, request and response", 40_000, (codec, times) => {
    let response: Uint8Array = new Uint8Array();
    for (let i = 0; i < times; i++) {
      codec.decodeTxn(TXN);
      response = codec.txnResponse(revision + i);
    }
    return Promise.resolve([response]);
  }],
  ["range of 500 items of 4 KiB", 100, async (codec, times) => {
    let pieces: Uint8Array[] = [];
    for (let i = 0; i < times; i++) {
      pieces = await Array.fromAsync(codec.rangeResponse(ITEMS, () => {}));
    }
    return pieces;
  }],
];

/** Of all threads, because garbage is collected on others too. */
function cpuMicros(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

async function inTurn([name, times, work]: typeof WORKS[number]): Promise<Series> {
  const codecs = NAMES.map((name) => ({ name, codec: CODECS[name]!(), micros: [] as number[] }));
  let expected: Buffer | undefined;
  // The first round is a warm-up.
  for (let round = 0; round <= rounds; round++) {
    for (const { name, codec, micros } of round % 2 === 0 ? codecs : codecs.toReversed()) {
      const before = cpuMicros();
      const pieces = await work(codec, times);
      if (round > 0) micros.push((cpuMicros() - before) / times);
      const bytes = Buffer.concat(pieces);
      assert.ok(bytes.equals(expected ??= bytes), `${name} writes another response`);
      assert.ok(
        Buffer.from(TXN).equals(codec.encodeTxn(codec.decodeTxn(TXN))),
        `${name} reads another request`,
      );
    }
  }
  const values = Object.fromEntries(codecs.map(({ name, micros }) => [name, micros]));
  return { name: `${name}: CPU µs`, goal: null, values };
}

async function tried(trial: string, codec: string): Promise<string> {
  const flags = trial.includes(NO_EVAL) ? [`--v8-flags=${NO_EVAL}`] : [];
  const args = ["run", "-A", ...flags, import.meta.resolve("./trials.ts"), trial, codec];
  return (await printed(Deno.execPath(), { args })).trim();
}

const series: Series[] = [];
for (const work of WORKS) series.push(await inTurn(work));
console.log(`${comparisonTable(series.map(compare), NAMES)}\n`);

const lines = [["", ...NAMES]];
for (const trial of Object.keys(TRIALS)) {
  const line = [trial];
  for (const codec of NAMES) line.push(await tried(trial, codec));
  lines.push(line);
}
console.log(columns(lines));
