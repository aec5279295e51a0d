/** The load generator for etcd's API counts only correct answers of a store that the test controls. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { frame } from "../../bench/etcd/frames.ts";
import { grpcProtocol } from "../../bench/etcd/load.ts";
import { runJob } from "../../bench/load/job.ts";
import type { Load, LoadJob } from "../../bench/target.ts";
import { WATCHES, type Workload } from "../../bench/workload.ts";
import * as etcd from "../../src/api/etcd/messages.ts";
import { decodeFrame, frameMessages } from "../../src/api/grpc/frames.ts";
import { Flag, FrameType, FrameWriter, PREFACE } from "../../src/api/http2/frames.ts";
import { writeField } from "../../src/api/http2/hpack.ts";
import type { Decoded, Encodable, Schema } from "../../src/api/protobuf/schema.ts";
import { workload } from "./support.ts";

type Mistake =
  | "errors"
  | "compares"
  | "short range"
  | "long range"
  | "repeats"
  | "loses"
  | "other value";
type Item = { key: Uint8Array; value: Uint8Array; mod_revision: number };

/** As much of etcd as the generator uses. */
class Store {
  mistake: Mistake | undefined;
  puts = 0;
  events = 0;
  readonly #items = new Map<string, Item>();
  readonly #watches: ((item: Item) => void)[] = [];

  async serve(tcp: Deno.Conn): Promise<void> {
    const writer = tcp.writable.getWriter();
    const send = (bytes: Uint8Array) => void writer.write(bytes).catch(() => {});
    send(new FrameWriter().windowUpdate(0, 2 ** 30).take());
    let [input, at, headers] = [Buffer.alloc(0), PREFACE.length, ""];
    for await (const bytes of tcp.readable) {
      input = Buffer.concat([input, bytes]);
      while (input.length >= at + 9 && input.length >= at + 9 + input.readUIntBE(at, 3)) {
        const [type, stream] = [input[at + 3], input.readUInt32BE(at + 5)];
        const payload = input.subarray(at + 9, at + 9 + input.readUIntBE(at, 3));
        [input, at] = [input.subarray(at + 9 + payload.length), 0];
        if (type === FrameType.headers) headers = payload.toString("latin1");
        if (type !== FrameType.data) continue;
        const reply = (message: Uint8Array) => send(frame({ type, stream }, message));
        if (headers.includes("Watch")) this.#watch(payload, reply);
        else {
          reply(this.#answer(headers, payload));
          const block = new FrameWriter();
          writeField(block, "grpc-status", this.mistake === "errors" ? "14" : "0");
          const flags = Flag.endHeaders | Flag.endStream;
          send(frame({ type: FrameType.headers, flags, stream }, block.take()));
        }
      }
    }
  }

  #answer(headers: string, request: Uint8Array): Uint8Array {
    if (headers.includes("Put")) {
      return encoded(etcd.PUT_RESPONSE, this.#put(decoded(etcd.PUT_REQUEST, request)));
    }
    const header = { revision: this.puts };
    if (headers.includes("Range")) {
      const { key, range_end } = decoded(etcd.RANGE_REQUEST, request);
      const kvs = [...this.#items].filter(([name]) =>
        name >= key.toHex() && name < range_end.toHex()
      )
        .sort(([a], [b]) => a < b ? -1 : 1).map(([, item]) => item);
      if (this.mistake === "short range") kvs.pop();
      if (this.mistake === "long range") kvs.push(kvs[0]!);
      return encoded(etcd.RANGE_RESPONSE, { header, kvs });
    }
    const { compare, success, failure } = decoded(etcd.TXN_REQUEST, request);
    const { key, mod_revision } = compare[0]!;
    assert.equal(failure[0]!.request_range!.key.toHex(), key.toHex());
    const isEqual = Number(mod_revision) === this.#items.get(key.toHex())?.mod_revision;
    if (!isEqual || this.mistake === "compares") return encoded(etcd.TXN_RESPONSE, { header });
    const put = this.#put(success[0]!.request_put!);
    return encoded(etcd.TXN_RESPONSE, {
      ...put,
      succeeded: true,
      responses: [{ response_put: put }],
    });
  }

  #put({ key, value }: Omit<Item, "mod_revision">): { header: { revision: number } } {
    const item = { key, value, mod_revision: ++this.puts };
    this.#items.set(key.toHex(), item);
    for (const watch of this.#watches) watch(item);
    return { header: { revision: this.puts } };
  }

  /** All requests of a stream have the same length. */
  #watch(requests: Buffer, reply: (message: Uint8Array) => void): void {
    const count = requests.length / (5 + requests.readUInt32BE(1));
    const tell = (response: Encodable<typeof etcd.WATCH_RESPONSE>) => {
      const responses = Array.from({ length: count }, (_, id) => ({
        ...response,
        // The number of events is right, but one watch gets those of another.
        watch_id: BigInt(this.mistake === "repeats" && response.events && id === 1 ? 0 : id),
      }));
      if (this.mistake === "loses" && response.events) responses.pop();
      reply(frameMessages(etcd.WATCH_RESPONSE, responses) as Uint8Array);
    };
    tell({ created: true });
    this.#watches.push((kv) => {
      this.events += count;
      tell({ events: [{ kv: this.mistake === "other value" ? { ...kv, value: kv.key } : kv }] });
    });
  }
}

function decoded<S extends Schema>(schema: S, bytes: Uint8Array): Decoded<S> {
  const message = decodeFrame(schema, bytes);
  assert.ok(message.ok);
  return message.value;
}

function encoded<S extends Schema>(schema: S, message: Encodable<S>): Uint8Array {
  return frameMessages(schema, [message]) as Uint8Array;
}

/** Fills the store, which then begins to make the mistake, and runs a round. */
async function round(load: Workload, mistake?: Mistake): Promise<Load & { store: Store }> {
  const store = new Store();
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const serving = Array.fromAsync(listener, (tcp) => [store.serve(tcp).catch(ignoreReset)]);
  const run = (job: LoadJob) => {
    const whole = { job, ports: [listener.addr.port] };
    return runJob(whole, grpcProtocol(whole), () => {});
  };
  try {
    assert.deepEqual((await run({ kind: "fill", data: load.data, clients: 8 })).errors, {});
    store.mistake = mistake;
    return { ...await run({ kind: "round", workload: load, warmupMs: 0, measureMs: 100 }), store };
  } finally {
    listener.close();
    await Promise.all((await serving).flat());
  }
}

function ignoreReset(error: unknown): void {
  if (error instanceof assert.AssertionError) throw error;
}

/** More clients than keys, so that they meet at a key. */
const COMPARE = workload({ grpc: "compare", data: { keys: 5, valueBytes: 4096 }, clients: 8 });
const PREFIX = workload({
  grpc: "prefix",
  data: { keys: 300, valueBytes: 32, grouped: true },
  readShare: 1,
  clients: 2,
});
const WATCH = workload({ grpc: "watch", data: { keys: 1, valueBytes: 32 }, hot: true, clients: 2 });

for (const load of [COMPARE, PREFIX, WATCH]) {
  Deno.test(`correct answers are counted: ${load.grpc}`, async () => {
    const { operations, errors, store } = await round(load);
    assert.deepEqual(errors, {});
    assert.ok(operations > 0);
    if (load === WATCH) assert.equal(store.events, (store.puts - 1) * WATCHES);
  });
}

const WRONG: [load: Workload, mistake: Mistake, fault: string][] = [
  [COMPARE, "errors", "grpc-status 14"],
  [COMPARE, "compares", "wrong: the compare failed"],
  [PREFIX, "short range", "wrong: too few items"],
  [PREFIX, "long range", "wrong: too many items"],
  [WATCH, "repeats", "wrong: an event is repeated or late"],
  [WATCH, "loses", "wrong: a watch misses an event"],
  [WATCH, "other value", "wrong: the length of the value"],
];

for (const [load, mistake, fault] of WRONG) {
  Deno.test(`a wrong answer is not counted: ${fault}`, async () => {
    const { operations, errors } = await round(load, mistake);
    assert.equal(operations, 0);
    assert.ok(fault in errors, JSON.stringify(errors));
  });
}
