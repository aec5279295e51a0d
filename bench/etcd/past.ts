/** Gives a node a past through etcd's API, reads it, and compares the answers with what was written. */

import assert from "node:assert/strict";
import * as m from "../../src/api/etcd/messages.ts";
import { decodeMessage, encodeMessage } from "../../src/api/protobuf/codec.ts";
import type { Decoded, Encodable, Schema } from "../../src/api/protobuf/schema.ts";
import { concat, utf8 } from "../../src/base/mod.ts";
import { textOf } from "../../tests/e2e/support/kv.ts";
import { until } from "../../tests/support/wait.ts";
import { VALUE_BYTES } from "../workload.ts";
import { CallFrames, encodeRequestHeaders } from "./frames.ts";
import { Http2Connection } from "./http2.ts";

const FOLDERS = Array.from({ length: 100 }, (_, at) => `pods/${at}/`);
const PAGE_KEYS = 500;
const BATCH_KEYS = 100;
const OTHER_KEYS = 1_000;
/** One in so many keys that are read has changed since. */
const CHANGED_EVERY = 10;
/** Reads take turns with so many revisions, so that no store can repeat its last answer. */
const REVISIONS = 200;

type Item = { readonly key: string; readonly value: string; readonly revision: number };

export class Past {
  readonly #port: number;
  readonly #connection: Http2Connection;
  /** The items under pods/ at all of `#revisions`, in key order. */
  readonly #old: Item[] = [];
  readonly #revisions: number[] = [];
  /** The later changes under pods/. */
  readonly #changes: Item[] = [];
  /** A last change in each folder, which shows that a watch has reached the present. */
  #latest: Item[] = [];
  #turn = 0;

  constructor(port: number, connection: Http2Connection) {
    this.#port = port;
    this.#connection = connection;
  }

  /** Writes `keys` keys, and then changes some of them, evenly among `others` other changes. */
  async write({ keys, others }: { keys: number; others: number }): Promise<void> {
    const all = Array.from({ length: keys }, (_, at) => `${FOLDERS[at % FOLDERS.length]}${at}`)
      .sort();
    for (let at = 0; at < keys; at += BATCH_KEYS) {
      this.#old.push(...await this.put(all.slice(at, at + BATCH_KEYS)));
    }
    while (this.#revisions.length < REVISIONS) {
      this.#revisions.push((await this.put(["mark"]))[0]!.revision);
    }
    for (let done = 0; done < others;) {
      await Promise.all(Array.from({ length: OTHER_KEYS / BATCH_KEYS }, () => {
        const batch = Array.from({ length: BATCH_KEYS }, () => `other/${done++ % OTHER_KEYS}`);
        return this.put(batch, 16);
      }));
      while (this.#changes.length * CHANGED_EVERY < keys * Math.min(1, done / others)) {
        this.#changes.push(...await this.put([all[this.#changes.length * CHANGED_EVERY]!]));
      }
    }
    this.#latest = await this.put(FOLDERS.map((folder) => `${folder}latest`));
  }

  /** Gives the keys new values in one transaction. */
  async put(keys: readonly string[], valueBytes = VALUE_BYTES): Promise<Item[]> {
    const items = keys.map((key) => ({ key, value: `${this.#turn++}`.padEnd(valueBytes, ".") }));
    const success = items.map(({ key, value }) => ({
      request_put: { key: utf8(key), value: utf8(value) },
    }));
    const frames = this.#frames("KV/Txn", m.TXN_REQUEST, [{ success }]);
    const { header } = await this.#call(frames, m.HEADER_ONLY_RESPONSE);
    return items.map((item) => ({ ...item, revision: header.revision }));
  }

  /** Lists page by page. Revision 0 is the present. */
  async list(prefix: string, revision = 0): Promise<Item[]> {
    const items: Item[] = [];
    const request = { ...rangeOf(prefix), revision, limit: PAGE_KEYS };
    while (true) {
      const { kvs, more } = await this.#range(request);
      items.push(...kvs.map(itemOf));
      if (!more) return items;
      request.key = utf8(`${items.at(-1)!.key}\0`);
    }
  }

  /** Reads a random one of the keys that have changed since. */
  async readOld(): Promise<void> {
    const item = this.#old[Math.floor(Math.random() * this.#changes.length) * CHANGED_EVERY]!;
    const { kvs } = await this.#range({ key: utf8(item.key), revision: this.#nextRevision() });
    assert.deepEqual(kvs.map(itemOf), [item]);
  }

  async listOld(): Promise<void> {
    assert.deepEqual(await this.list("pods/", this.#nextRevision()), this.#old);
  }

  /** Resumes a watch of each folder, on a new connection. */
  async resumeWatches(): Promise<void> {
    const start_revision = this.#nextRevision();
    const requests = FOLDERS.map((folder, at) => ({
      create_request: { ...rangeOf(folder), start_revision, watch_id: BigInt(at + 1) },
    }));
    const expected = [...this.#changes, ...this.#latest];
    const seen = FOLDERS.map((): Item[] => []);
    const connection = await Http2Connection.connect(this.#port);
    let fault: string | null = null;
    void connection.call(
      this.#frames("Watch/Watch", m.WATCH_REQUEST, requests),
      (bytes, ...span) => {
        const { watch_id, canceled, events } = decoded(m.WATCH_RESPONSE, bytes.slice(...span));
        if (canceled) fault = "a watch was cancelled";
        seen[Number(watch_id) - 1]?.push(...events.map(({ kv }) => itemOf(kv)));
        return null;
      },
    ).then((reason) => fault = reason ?? "the watches have ended");
    await until("all events", () => fault !== null || seen.flat().length >= expected.length);
    assert.ifError(fault);
    connection.close("done");
    assert.deepEqual(seen, FOLDERS.map((one) => expected.filter(({ key }) => key.startsWith(one))));
  }

  #nextRevision(): number {
    return this.#revisions[this.#turn++ % REVISIONS]!;
  }

  #range(request: Encodable<typeof m.RANGE_REQUEST>): Promise<Decoded<typeof m.RANGE_RESPONSE>> {
    return this.#call(this.#frames("KV/Range", m.RANGE_REQUEST, [request]), m.RANGE_RESPONSE);
  }

  #frames<S extends Schema>(method: string, schema: S, requests: Encodable<S>[]): CallFrames {
    return new CallFrames(
      encodeRequestHeaders(`/etcdserverpb.${method}`, `127.0.0.1:${this.#port}`),
      ...requests.map((request) => concat(encodeMessage(schema, request))),
    );
  }

  async #call<S extends Schema>(frames: CallFrames, schema: S): Promise<Decoded<S>> {
    let answer = new Uint8Array();
    const fault = await this.#connection.call(frames, (bytes, start, end) => {
      answer = bytes.slice(start, end);
      return null;
    });
    assert.ifError(fault);
    return decoded(schema, answer);
  }
}

function decoded<S extends Schema>(schema: S, bytes: Uint8Array): Decoded<S> {
  const message = decodeMessage(schema, bytes);
  assert.ok(message.ok);
  return message.value;
}

function itemOf({ key, value, mod_revision }: Decoded<typeof m.KEY_VALUE>): Item {
  return { key: textOf(key), value: textOf(value), revision: mod_revision };
}

function rangeOf(folder: string): { key: Uint8Array; range_end: Uint8Array } {
  return { key: utf8(folder), range_end: utf8(`${folder.slice(0, -1)}0`) };
}
