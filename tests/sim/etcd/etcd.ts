/**
 * The use of etcd's API in the simulated cluster: clients and a watcher, checked against a model.
 *
 * The model has leases end in cluster time, with exactly their items. Here it is checked that a lease
 * also lasts in real time, counted from when its last acknowledged renewal was sent.
 */

import assert from "node:assert/strict";
import type { Lease } from "../../../src/state/kv/mod.ts";
import type { Node } from "../../../src/node/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { Service } from "../../../src/api/service/mod.ts";
import { RandomActions } from "../../state/kv/random_actions.ts";
import { TIMEOUT_MS } from "../asking.ts";
import type { Expiries } from "../clients/expiries.ts";
import { type ClientsOptions, EtcdClients } from "./clients.ts";
import { NO_CHECKS, type Tally } from "./parts.ts";
import { PREFIX, Referee } from "./referee.ts";
import { EtcdWatcher } from "./watcher.ts";

export type EtcdOptions =
  & Pick<ClientsOptions, "cluster" | "random" | "swarm" | "trace" | "onAcknowledged" | "onWrong">
  & Pick<ClientsOptions, "isDamaged">
  & { readonly expiries: Expiries };

type Renewal = { readonly revision: number; readonly sentAt: number; readonly ttlMs: number };

const TTL_MS_MAX = 6_000;

export class Etcd {
  readonly tally: Tally = { ...NO_CHECKS };
  readonly #options: EtcdOptions;
  readonly #referee: Referee;
  readonly #clients: EtcdClients;
  readonly #watcher: EtcdWatcher;
  readonly #services = new WeakMap<Node, Service>();
  /** Of each lease that exists. Clients may use its id again after it has ended. */
  readonly #renewals = new Map<bigint, Renewal[]>();
  readonly #ends: { id: bigint; revision: number; hasExpired: boolean }[] = [];

  constructor(options: EtcdOptions) {
    this.#options = options;
    const { random, onWrong } = options;
    const referee = this.#referee = new Referee({ onEnded: this.#ended, onWrong });
    const { model } = referee;
    const actions = new RandomActions({ random, model, prefix: PREFIX, ttlMsMax: TTL_MS_MAX });
    const parts = { ...options, referee, actions, tally: this.tally, serviceOf: this.#serviceOf };
    this.#clients = new EtcdClients({ ...parts, onRenewed: this.#renewed });
    this.#watcher = new EtcdWatcher(parts);
  }

  /** Whether all calls and leases have ended, and all events were delivered. */
  get isQuiet(): boolean {
    const { leases } = this.#referee.model;
    return this.#clients.running === 0 && leases.size === 0 &&
      this.#watcher.isCurrent;
  }

  start(): void {
    this.#clients.start();
    void this.#watcher.run().catch(this.#options.onWrong);
  }

  /** Call it after every event, which may have given a node a new state. */
  check(): void {
    const { cluster } = this.#options;
    for (const id of cluster.running) this.#referee.follow(cluster.node(id).state);
  }

  nodeEnded(id: string): void {
    this.#clients.nodeEnded(id);
    this.#watcher.nodeEnded(id);
  }

  /** Lets the clients go on after `finish`. */
  resume(): void {
    this.#clients.start();
  }

  finish(): void {
    this.#clients.finish();
    this.#watcher.hurry();
  }

  /** Call it when all is quiet. */
  conclude(): void {
    this.#clients.assertAppliedOnce();
    this.#watcher.stop();
    this.#referee.stop();
  }

  readonly #serviceOf = (id: string): Service => {
    const { cluster } = this.#options;
    const [replica, { clock }] = [cluster.node(id), cluster.host(id)];
    const service = this.#services.get(replica) ??
      new Service({ replica, clock, hash: nativeHash(), requestTimeoutMs: TIMEOUT_MS });
    this.#services.set(replica, service);
    return service;
  };

  /** The answer may arrive after the end of the lease. */
  readonly #renewed = ({ id, ttlMs }: Lease, call: Omit<Renewal, "ttlMs">): void => {
    const renewal = { ...call, ttlMs };
    const end = this.#ends.find((end) => end.id === id && end.revision > call.revision);
    if (end === undefined) this.#renewals.set(id, [...this.#renewals.get(id) ?? [], renewal]);
    else if (end.hasExpired) this.#assertLasted(id, renewal);
  };

  readonly #ended = (id: bigint, hasExpired: boolean): void => {
    this.#ends.push({ id, hasExpired, revision: this.#referee.model.applied });
    const renewals = this.#renewals.get(id) ?? [];
    this.#renewals.delete(id);
    if (!hasExpired) return;
    for (const renewal of renewals) this.#assertLasted(id, renewal);
    if (renewals.length > 0) this.tally["expired leases"]++;
  };

  #assertLasted(id: bigint, { revision, sentAt, ttlMs }: Renewal): void {
    const ageMs = this.#options.cluster.clock.now() - sentAt;
    assert.ok(
      this.#options.expiries.hasLasted(sentAt, ttlMs),
      `lease ${id} expires ${ageMs} ms after its renewal ${revision} for ${ttlMs} ms`,
    );
  }
}
