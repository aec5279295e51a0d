/** Questions to nodes of the simulated cluster, through the service that every protocol calls. */

import type { Clock, Result } from "../../src/base/mod.ts";
import type { Node } from "../../src/node/mod.ts";
import { Service, type ServiceError } from "../../src/api/service/mod.ts";
import type { SeededRandom } from "../support/seeded_random.ts";
import type { SimCluster } from "../support/sim_cluster.ts";
import { anyOf } from "./actor.ts";

/** Longer than any deadline of a node. After this time, a request counts as unanswered. */
const PATIENCE_MS = 8_000;
export const TIMEOUT_MS = 5_000;

export class Asking {
  readonly #cluster: SimCluster;
  readonly #serviceOf: typeof openService;
  readonly #services = new WeakMap<Node, Service>();
  /** The open requests to each node. Calling an entry ends the request without an answer. */
  readonly #open = new Map<string, Set<() => void>>();

  /** Without `serviceOf`, each process gets a service that has no access control. */
  constructor(cluster: SimCluster, serviceOf = openService) {
    this.#cluster = cluster;
    this.#serviceOf = serviceOf;
  }

  /** The process of `id` has ended, so its open requests get no answer. */
  nodeEnded(id: string): void {
    for (const giveUp of this.#open.get(id) ?? []) giveUp();
  }

  /** Asks a random running node. Null without an answer, or if none runs. */
  askAny<T>(
    random: SeededRandom,
    operation: (service: Service) => Promise<Result<T, ServiceError>>,
  ): Promise<Result<T, ServiceError> | null> {
    const id = anyOf(random, this.#cluster.running);
    return id === undefined ? Promise.resolve(null) : this.ask(id, operation);
  }

  /** Null without an answer. A paused node gets the request when it continues. */
  ask<T>(
    id: string,
    operation: (service: Service) => Promise<Result<T, ServiceError>>,
  ): Promise<Result<T, ServiceError> | null> {
    const cluster = this.#cluster;
    const host = cluster.host(id);
    const node = cluster.node(id);
    const open = this.#open.get(id) ?? new Set();
    this.#open.set(id, open);
    return new Promise((resolve) => {
      const finish = (answer: Result<T, ServiceError> | null) => {
        open.delete(giveUp);
        patience.cancel();
        resolve(answer);
      };
      const giveUp = () => finish(null);
      const patience = cluster.clock.after(PATIENCE_MS, giveUp);
      open.add(giveUp);
      host.clock.soon(() => {
        const service = this.#services.get(node) ?? this.#serviceOf(node, host.clock);
        this.#services.set(node, service);
        void operation(service).then(finish);
      });
    });
  }
}

function openService(replica: Node, clock: Clock): Service {
  return new Service({ replica, clock, requestTimeoutMs: TIMEOUT_MS });
}
