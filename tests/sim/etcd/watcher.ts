/**
 * A client with several watches on one stream, which speaks the messages of etcd's API. It asks for
 * progress, cancels watches, reads slowly, and resumes on other nodes. `WatchModel` checks what it gets.
 */

import assert from "node:assert/strict";
import { watch as openStream } from "../../../src/api/etcd/watch.ts";
import { type KEY_VALUE, WATCH_REQUEST, WATCH_RESPONSE } from "../../../src/api/etcd/messages.ts";
import type { GrpcCallContext } from "../../../src/api/grpc/method.ts";
import { decodeMessage, encodeMessage } from "../../../src/api/protobuf/codec.ts";
import type { Decoded, Encodable, Schema } from "../../../src/api/protobuf/schema.ts";
import { compareBytes, concat, latin1Text, ok, sleep } from "../../../src/base/mod.ts";
import type { KeyOrRange } from "../../../src/state/kv/mod.ts";
import type { Node } from "../../../src/node/mod.ts";
import { nobody } from "../../../src/api/service/mod.ts";
import type { Event, Row } from "../../state/kv/revision_model.ts";
import { WatchModel } from "../../state/kv/watch_model.ts";
import { valueOf } from "../../support/value_of.ts";
import { THINK_MS_MIN } from "./clients.ts";
import type { Parts } from "./parts.ts";

type Response = Decoded<typeof WATCH_RESPONSE>;

const WATCHES = 3;
const STAY_MS_MAX = 8_000;
const ALL_WATCHES = -1n;
const DELETE = 1;
/** The position of a watch from the present on, until its node has said which revision that is. */
const UNKNOWN = -1;

/** One stream, with its requests. */
class Session {
  readonly node: Node;
  readonly watches = new Map<bigint, WatchModel>();
  /** The ids of those whose creation was confirmed. */
  readonly created = new Set<bigint>();
  readonly over = Promise.withResolvers<void>();
  isOver = false;
  #requests: Decoded<typeof WATCH_REQUEST>[] = [];
  #arrived = (): void => {};

  constructor(node: Node) {
    this.node = node;
  }

  send(request: Encodable<typeof WATCH_REQUEST>): void {
    this.#requests.push(transmitted(WATCH_REQUEST, request));
    this.#arrived();
  }

  async next(): Promise<{ ok: true; value: Decoded<typeof WATCH_REQUEST>[] }> {
    if (this.#requests.length === 0) await new Promise<void>((resolve) => this.#arrived = resolve);
    return ok(this.#requests.splice(0));
  }

  readonly end = (): void => {
    this.isOver = true;
    this.over.resolve();
  };
}

export class EtcdWatcher {
  readonly #parts: Parts;
  readonly #watches: WatchModel[];
  #session: Session | null = null;
  readonly #compacted = new Set<bigint>();
  #ids = 0n;
  #isHurried = false;
  #active = true;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#watches = Array.from({ length: WATCHES }, () => this.#newWatch());
  }

  /** Whether it has all events so far. */
  get isCurrent(): boolean {
    return this.#watches.every((watch) => watch.position !== UNKNOWN && watch.isCurrent);
  }

  async run(): Promise<void> {
    const { cluster, random, actions, swarm, onWrong } = this.#parts;
    while (this.#active) {
      const id = actions.pick(cluster.ids);
      if (cluster.isRunning(id)) {
        const session = this.#session = new Session(cluster.node(id));
        const stayMsMax = this.#isHurried
          ? STAY_MS_MAX
          : Math.max(STAY_MS_MAX, 8 * swarm.thinkMsMax);
        const stay = cluster.clock.after(1 + random.below(stayMsMax), session.end);
        cluster.host(id).clock.soon(() => void this.#follow(session).then(session.end, onWrong));
        await session.over.promise;
        stay.cancel();
      }
      await sleep(cluster.clock, 1 + random.below(THINK_MS_MIN));
    }
  }

  /** From now on, it reads without pauses and keeps its watches. */
  hurry(): void {
    this.#isHurried = true;
  }

  stop(): void {
    this.#active = false;
    this.#session?.end();
  }

  nodeEnded(id: string): void {
    if (this.#session?.node.id === id) this.#session.end();
  }

  #newWatch(): WatchModel {
    const { actions, referee: { model } } = this.#parts;
    const future = model.applied + actions.pick([1, 5, 30]);
    const position = actions.pick([UNKNOWN, actions.revision() - 1, future]);
    const keys = actions.keys();
    return new WatchModel(model, isEmpty(keys) ? actions.all : keys, position);
  }

  async #follow(session: Session): Promise<void> {
    const { cluster, random, swarm, serviceOf, onWrong } = this.#parts;
    if (session.isOver) return;
    const hasLeader = `${random.chance(1, 2)}`;
    const request = { header: () => hasLeader } as unknown as GrpcCallContext["request"];
    const call = { service: serviceOf(session.node.id), caller: nobody, options: {}, request };
    const opened = await openStream(session, call);
    if (!opened.ok) return;
    const stream = opened.value;
    void session.over.promise.then(() => stream.end?.());
    if (session.isOver) return;
    for (const watch of this.#watches) this.#create(session, watch);
    void this.#interfere(session).catch(onWrong);
    while (true) {
      const responses = await stream.next();
      if (!responses.ok || responses.value === null) return;
      for (const response of responses.value) {
        const { events = [] } = response;
        const all = typeof events === "function"
          ? (await Array.fromAsync(events())).flat()
          : events;
        if (session.isOver) return;
        this.#hear(session, transmitted(WATCH_RESPONSE, { ...response, events: all }));
      }
      const restMsMax = this.#isHurried ? 0 : 4 * swarm.watcherRestMsMax;
      if (restMsMax > 0) await sleep(cluster.clock, random.below(restMsMax));
    }
  }

  async #interfere(session: Session): Promise<void> {
    const { cluster, random, actions, swarm } = this.#parts;
    const { clock } = cluster.host(session.node.id);
    while (!session.isOver && !this.#isHurried) {
      if (random.chance(2, 3)) session.send({ progress_request: {} });
      else {
        session.send({
          cancel_request: { watch_id: actions.pick([...session.watches.keys()]) },
        });
      }
      await sleep(clock, 1 + random.below(4 * Math.max(THINK_MS_MIN, swarm.safetyMs / 100)));
    }
  }

  #create(session: Session, watch: WatchModel): void {
    const { keys, position } = watch;
    session.watches.set(++this.#ids, watch);
    session.send({
      create_request: {
        ...keys instanceof Uint8Array
          ? { key: keys }
          : { key: keys.start, range_end: keys.end ?? Uint8Array.of(0) },
        watch_id: this.#ids,
        start_revision: position + 1,
        prev_kv: true,
        progress_notify: this.#parts.random.chance(1, 2),
      },
    });
  }

  #hear(session: Session, response: Response): void {
    const { tally } = this.#parts;
    const { watch_id: id, header: { revision }, events } = response;
    assert.equal(response.cancel_reason, "");
    if (id === ALL_WATCHES) {
      for (const one of session.created) session.watches.get(one)?.progress(revision);
      return void tally["progress responses"]++;
    }
    const watch = session.watches.get(id);
    // As in etcd, a cancellation is answered even if the watch was compacted meanwhile.
    const isCancelled = response.canceled && response.compact_revision === 0;
    if (isCancelled && this.#compacted.delete(id)) return;
    if (response.compact_revision > 0) this.#compacted.add(id);
    assert.ok(watch !== undefined, "a watch gets a response after its end");
    assert.equal(response.created, !session.created.has(id), "a watch is not created first");
    if (response.created) {
      session.created.add(id);
      if (watch.position === UNKNOWN) watch.position = revision;
      else tally["resumed watches"]++;
    } else if (response.canceled) this.#ended(session, watch, response);
    else if (events.length > 0) {
      watch.events(events.map(eventOf));
      tally["watch events"] += events.length;
    } else {
      watch.progress(revision);
      tally["progress responses"]++;
    }
  }

  #ended(session: Session, watch: WatchModel, { watch_id, compact_revision }: Response): void {
    const { random, tally, trace } = this.#parts;
    session.watches.delete(watch_id);
    session.created.delete(watch_id);
    if (compact_revision > 0) {
      trace.add(
        "etcd",
        `${session.node.id}: watch ${watch_id} is compacted to ${compact_revision}`,
      );
      watch.compacted(compact_revision, session.node.state.history.floor);
      tally["compacted watches"]++;
    }
    const next = compact_revision > 0 || random.chance(1, 3) ? watch : this.#newWatch();
    this.#watches[this.#watches.indexOf(watch)] = next;
    this.#create(session, next);
  }
}

function isEmpty(keys: KeyOrRange): boolean {
  return "end" in keys && keys.end !== null && compareBytes(keys.start, keys.end) >= 0;
}

function transmitted<S extends Schema>(schema: S, message: Encodable<S>): Decoded<S> {
  return valueOf(decodeMessage(schema, concat(encodeMessage(schema, message))));
}

function eventOf({ type, kv, prev_kv }: Response["events"][number]): Event {
  const previous = prev_kv.key.length === 0 ? null : rowOf(prev_kv);
  const row = rowOf(kv);
  return { revision: row.revision, key: row.key, row: type === DELETE ? null : row, previous };
}

function rowOf(kv: Decoded<typeof KEY_VALUE>): Row {
  const { create_revision: created, mod_revision: revision, version, lease } = kv;
  return {
    key: latin1Text(kv.key),
    value: latin1Text(kv.value),
    created,
    revision,
    version,
    lease,
  };
}
