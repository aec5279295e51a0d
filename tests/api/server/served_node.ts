/** A node of a simulated cluster behind the HTTP server, and its clients on every protocol. */

import assert from "node:assert/strict";
import * as deno from "../../../src/api/deno_kv/messages.ts";
import { serveHttp } from "../../../src/api/mod.ts";
import { decodeMessage, encodeMessage } from "../../../src/api/protobuf/codec.ts";
import { concat, u32At } from "../../../src/base/mod.ts";
import { type Access, Service } from "../../../src/api/service/mod.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import { SimNetwork } from "../../support/sim_network.ts";
import { valueOf } from "../../support/value_of.ts";
import { bytes, type Call, EtcdClient, type Input, text } from "../etcd/support.ts";
import { type Answer, Http2Client } from "../http2/client.ts";
import { Client } from "../support.ts";

/** Keys with this prefix are also those of the Deno KV database `db`. */
export const PREFIX = "deno/db/";
export const ALL_ITEMS = { key: bytes(PREFIX), range_end: bytes("deno/db0") };
const ADDRESS = { host: "server", port: 380 };
const WINDOW_BYTES = 16 * 1024 * 1024;

/** A key without the prefix, and its value. */
export type Pair = [name: string, value: string];

export function pairOf({ key, value }: { key: Uint8Array; value: Uint8Array }): Pair {
  return [text(key).slice(PREFIX.length), text(value)];
}

export class ServedNode {
  private constructor(readonly service: Service, readonly http2: Http2Client) {}

  static async of(cluster: SimCluster, id: string, access?: Access): Promise<ServedNode> {
    const { clock } = cluster;
    const network = new SimNetwork(clock, new SeededRandom(1), { fragment: false });
    const service = new Service({ replica: cluster.node(id), clock, access });
    await serveHttp({
      network: network.on(ADDRESS.host),
      clock,
      log: new MemoryLog(),
      service,
      address: ADDRESS,
      limits: {},
      hosts: ["n1"],
    });
    const connect = async () =>
      new Client(await cluster.wait(network.on("client").dial(ADDRESS, 1_000)), clock);
    return new ServedNode(service, await Http2Client.of({ clock, connect }));
  }

  /** Lets virtual time pass until the client has received enough. */
  async until(holds: () => boolean): Promise<void> {
    for (let left = 1_000; !holds(); left--) {
      assert.ok(left > 0, "the client waits in vain");
      await this.http2.wait(10);
    }
  }

  async complete(answer: Answer): Promise<Answer> {
    await this.until(() => answer.isComplete || answer.reset !== undefined);
    return answer;
  }

  begin(line: string, body = ""): Answer {
    const answer = this.http2.begin(line, { body, headers: { "x-denokv-version": "3" } });
    this.http2.frames.windowUpdate(0, WINDOW_BYTES).windowUpdate(answer.stream, WINDOW_BYTES);
    return answer;
  }

  ask(line: string, body = ""): Promise<Answer> {
    return this.complete(this.begin(line, body));
  }

  get(name: string, query = ""): Promise<Answer> {
    return this.ask(`GET /v1/storage/key/${PREFIX}${name}${query}`);
  }

  /** Reads all pages. */
  async list(query = ""): Promise<Pair[]> {
    const pairs: Pair[] = [];
    for (let after = "";;) {
      const line = `GET /v1/storage/keys?prefix=${PREFIX}&values=true${query}${after}`;
      const { items, next } = JSON.parse((await this.ask(line)).body);
      pairs.push(...items.map(pairOfJson));
      if (!next) return pairs;
      after = `&after=${items.at(-1).key}`;
    }
  }

  watch(query: string): Answer {
    return this.begin(`GET /v1/storage/watch?prefix=${PREFIX}&${query}`);
  }

  open<N extends Parameters<EtcdClient["open"]>[0]>(name: N, request: Input<N>): Call<N> {
    return new EtcdClient(this.http2).open(name).send(request).allow(WINDOW_BYTES);
  }

  async range(request: Input<"KV/Range">): Promise<Pair[]> {
    const call = this.open("KV/Range", { ...ALL_ITEMS, ...request }).endRequest();
    await this.complete(call.answer);
    assert.equal(call.status, "0");
    return (await call.take(0)).flatMap(({ kvs }) => kvs.map(pairOf));
  }

  beginDenoKvRead(): Answer {
    const ranges = [{ start: bytes("\0"), end: bytes("\xff"), limit: deno.LIMITS.entries }];
    const input = text(concat(encodeMessage(deno.READ_INPUT, { ranges })));
    return this.begin("POST /deno/db/snapshot_read", input);
  }

  watchDenoKv(name: string): Answer {
    const input = encodeMessage(deno.WATCH_INPUT, { keys: [{ key: bytes(name) }] });
    return this.begin("POST /deno/db/watch", text(concat(input)));
  }
}

function pairOfJson({ key, value }: { key: string; value: string }): Pair {
  return [key.slice(PREFIX.length), value];
}

/** The complete events of a REST watch besides progress: a pair for a put, else their kind. */
export function eventsOf({ body }: Answer): (Pair | string)[] {
  return body.split("\n\n").slice(0, -1).flatMap((block) => {
    const [, kind = "", data = ""] = /^event: (\w+)\n[^]*?data: (.*)$/.exec(block) ?? [];
    return kind === "progress" ? [] : [kind === "put" ? pairOfJson(JSON.parse(data)) : kind];
  });
}

export function denoKvPairsOf({ body }: Answer): Pair[] {
  return valueOf(decodeMessage(deno.READ_OUTPUT, bytes(body))).ranges
    .flatMap(({ entries }) => entries.map(({ key, value }): Pair => [text(key), text(value)]));
}

/** The values in the complete messages of a Deno KV watch of one key. */
export function valuesOf({ body }: Answer): string[] {
  const values: string[] = [];
  for (let rest = bytes(body); rest.length >= 4 && rest.length >= 4 + u32At(rest, 0);) {
    const end = 4 + u32At(rest, 0);
    const { keys } = valueOf(decodeMessage(deno.WATCH_OUTPUT, rest.subarray(4, end)));
    values.push(...keys.map(({ entry }) => text(entry.value)));
    rest = rest.subarray(end);
  }
  return values;
}
