/**
 * Watches of one key, for clients that write it. A write is complete when every watch has received its
 * event, so a store that falls behind or loses events is not counted as fast.
 */

import * as etcd from "../../src/api/etcd/messages.ts";
import { encodeMessage, MessageReader } from "../../src/api/protobuf/codec.ts";
import { concat } from "../../src/base/mod.ts";
import { type Protocol, type Session, valueFault } from "../load/session.ts";
import { WATCHES } from "../workload.ts";
import { CallFrames, encodeRequestHeaders } from "./frames.ts";
import { type Check, Http2Connection } from "./http2.ts";

const WATCHES_PER_STREAM = 10;
const EVENT_MS_MAX = 10_000;

const { watch_id: [ID], created: [CREATED], canceled: [CANCELED], events: [EVENTS] } =
  etcd.WATCH_RESPONSE;
/** The answers that confirm a watch are counted like the events of this revision. */
const CREATION = 0;

type Watching = { readonly key: Uint8Array; readonly valueBytes: number };

export class Watched implements Protocol {
  readonly #writes: Protocol;
  readonly #ports: readonly number[];
  readonly #connections: Http2Connection[] = [];
  /** By revision, because events may arrive before the answer to their write. */
  readonly #counts = new Map<number, number>();
  readonly #waiting = new Map<number, () => void>();
  #opened: Promise<string | null> | undefined;
  /** The first fault of any watch. It fails all further writes. */
  #fault: string | null = null;

  constructor(writes: Protocol, ports: readonly number[]) {
    this.#writes = writes;
    this.#ports = ports;
  }

  session(port: number, valueBytes: number): Session {
    const writer = this.#writes.session(port, valueBytes);
    return {
      get revision() {
        return writer.revision;
      },
      ask: async (operation, key) =>
        await (this.#opened ??= this.#open({ key, valueBytes })) ??
          await writer.ask(operation, key) ?? await this.#received(writer.revision),
    };
  }

  close(): void {
    this.#writes.close();
    for (const connection of this.#connections) connection.close();
  }

  async #open(watching: Watching): Promise<string | null> {
    for (const port of this.#ports) this.#connections.push(await Http2Connection.connect(port));
    const create = concat(
      encodeMessage(etcd.WATCH_REQUEST, { create_request: { key: watching.key } }),
    );
    for (let stream = 0; stream < WATCHES / WATCHES_PER_STREAM; stream++) {
      const node = stream % this.#ports.length;
      const frames = new CallFrames(
        encodeRequestHeaders("/etcdserverpb.Watch/Watch", `127.0.0.1:${this.#ports[node]}`),
        ...Array.from({ length: WATCHES_PER_STREAM }, () => create),
      );
      void this.#connections[node]!.call(frames, this.#streamCheck(watching))
        .then((fault) => this.#fail(`a stream of watches ended: ${fault}`));
    }
    return await this.#received(CREATION);
  }

  /** The revisions of each watch must grow, so a full count means that each has the event once. */
  #streamCheck({ key, valueBytes }: Watching): Check {
    const latest = new Map<number, number>();
    const count = (id: number, revision: number): void => {
      if (revision <= (latest.get(id) ?? -1)) this.#fail("wrong: an event is repeated or late");
      latest.set(id, revision);
      const count = (this.#counts.get(revision) ?? 0) + 1;
      this.#counts.set(revision, count);
      if (count === WATCHES) this.#waiting.get(revision)?.();
    };
    return (bytes, start, end) => {
      let id = 0;
      for (const message = new MessageReader(bytes, start, end); message.next();) {
        if (message.number === ID) id = message.value;
        if (message.number === CREATED) count(id, CREATION);
        if (message.number === CANCELED) this.#fail("a watch was canceled");
        if (message.number !== EVENTS) continue;
        const event = message.inner();
        const item = event.find(etcd.EVENT.kv[0]) ? event.inner() : event;
        const revision = item.find(etcd.KEY_VALUE.mod_revision[0]) ? item.value : CREATION;
        const fault = item.find(etcd.KEY_VALUE.value[0])
          ? valueFault(item, key, valueBytes)
          : "wrong: no value";
        if (fault === null) count(id, revision);
        else this.#fail(fault);
      }
      return null;
    };
  }

  /** Waits until all watches have this revision. Returns the fault, or null. */
  async #received(revision: number): Promise<string | null> {
    if (this.#fault === null && this.#counts.get(revision) !== WATCHES) {
      const timer = setTimeout(() => this.#fail("wrong: a watch misses an event"), EVENT_MS_MAX);
      await new Promise<void>((resolve) => this.#waiting.set(revision, resolve));
      clearTimeout(timer);
      this.#waiting.delete(revision);
    }
    return this.#fault;
  }

  #fail(fault: string): void {
    this.#fault ??= fault;
    for (const wake of this.#waiting.values()) wake();
  }
}
