/**
 * The callers of the shared cluster. Three are modest, and two of these are replicas of one
 * application. The greedy one takes all that it can, and tries the leases of the others. An
 * administrator changes quotas, and ends the leases of the greedy one.
 */

import assert from "node:assert/strict";
import { type Result, sleep, utf8 } from "../../../src/base/mod.ts";
import type { Service, ServiceError } from "../../../src/api/service/mod.ts";
import { ADMIN, APP_1, APP_2, GREEDY, SOLO, type Tenant } from "../../api/service/kv/tenants.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import type { Asking } from "../asking.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";
import { contend } from "./locks.ts";
import type { Referee } from "./referee.ts";

export type CallersOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly trace: Pick<Trace, "add">;
  readonly asking: Asking;
  readonly referee: Referee;
  readonly onWrong: (error: unknown) => void;
};

type Answer = Result<unknown, ServiceError>;
type Request = { readonly what: string; readonly send: (service: Service) => Promise<Answer> };

const THINK_MS_MAX = 400;
const QUOTA_PREFIXES = ["", "app/", "greedy/", "greedy/", "greedy/1"];
const BURST = 16;

export class Callers {
  readonly #options: CallersOptions;
  /** The newest lease that each application has asked for, by its prefix. */
  readonly #leases = new Map<string, bigint>();
  /** Modest callers number their leases, so that these are easy to guess. */
  #lastId = 0n;
  #floodKeys = 0;
  #active = true;
  running = 0;

  constructor(options: CallersOptions) {
    this.#options = options;
  }

  start(): void {
    for (const [at, caller] of [SOLO, APP_1, APP_2].entries()) {
      this.#repeat(1, () => this.#holdLease(caller));
      if (at >= this.#options.swarm.keyedCallers) continue;
      const sent = { count: 0 };
      this.#repeat(2, () => this.#writeOnce(caller, sent));
    }
    for (const caller of [APP_1, APP_2, APP_1, APP_2]) {
      this.#repeat(1, () => contend(this.#options, caller));
    }
    this.#repeat(3, () => this.#flood());
    this.#repeat(1, () => this.#guess(this.#lastId - BigInt(this.#options.random.below(3))));
    this.#repeat(4, () => this.#administer());
  }

  finish(): void {
    this.#active = false;
  }

  #repeat(slowness: number, act: () => Promise<unknown>): void {
    const { cluster, random, onWrong } = this.#options;
    const run = async () => {
      for (this.running++; this.#active; await act()) {
        await sleep(cluster.clock, 1 + random.below(slowness * THINK_MS_MAX));
      }
      this.running--;
    };
    void run().catch(onWrong);
  }

  async #holdLease(caller: Tenant): Promise<void> {
    const { random, referee } = this.#options;
    const id = this.#leases.get(caller.prefix);
    if (id === undefined || random.chance(1, 5)) {
      const grant = { id: ++this.#lastId, ttlMs: 500 + random.below(1_000) };
      this.#leases.set(caller.prefix, grant.id);
      const send = ({ leases }: Service) => leases.grant(caller, grant);
      // The greedy caller's node cannot know this lease yet.
      await Promise.all([
        this.#ask(caller, { what: `grant ${grant.id}`, send }),
        this.#guess(grant.id),
      ]);
      return;
    }
    const answer = await this.#ask(caller, this.#useOfLease(caller, id));
    if (answer?.ok !== false || !referee.owned.has(id)) return;
    const { code, detail } = answer.error;
    assert.notEqual(
      code,
      "forbidden",
      `${caller.name} cannot use its application's lease: ${detail}`,
    );
  }

  /** Sends a new request, or repeats one of the latest. */
  #writeOnce(caller: Tenant, sent: { count: number }): Promise<unknown> {
    const { random, referee } = this.#options;
    const number = random.chance(1, 2)
      ? ++sent.count
      : Math.max(0, sent.count - random.below(referee.keptRequests));
    const put = { key: utf8(`${caller.prefix}once`), value: utf8(`${number}`), contentType: "" };
    const send = (service: Service) => service.put(caller, put, { idempotencyKey: `${number}` });
    return this.#ask(caller, { what: `request ${number}`, send });
  }

  #guess(id: bigint): Promise<unknown> {
    return this.#ask(GREEDY, this.#useOfLease(GREEDY, id > 0n ? id : 1n));
  }

  #useOfLease(caller: Tenant, lease: bigint): Request {
    const { random } = this.#options;
    const put = { ...this.#putOf(caller), lifetime: { lease } };
    const step = { ...put, kind: "put", lease, returnsPrevious: false } as const;
    const renew = ({ leases }: Service) => leases.renew(caller, [lease]);
    const uses: [string, Request["send"]][] = [
      ["renew", renew],
      ["renew", renew],
      ["revoke", ({ leases }) => leases.revoke(caller, lease)],
      ["put in", (service) => service.put(caller, put)],
      ["action in", ({ actions }) => actions.run(caller, step, { consistency: "linearizable" })],
      ["transaction in", (service) => {
        return service.transact(caller, {
          checks: [],
          steps: [{ kind: "put", ...put }],
          elseSteps: [],
        });
      }],
    ];
    const [what, send] = uses[random.below(uses.length)] as typeof uses[number];
    return { what: `${what} ${lease}`, send };
  }

  /** The idempotency keys are those that the others use too. */
  #flood(): Promise<unknown> {
    const { random } = this.#options;
    return Promise.all(Array.from({ length: BURST }, () => {
      const options = { idempotencyKey: `${++this.#floodKeys}` };
      const lifetime = random.chance(1, 2) && { lifetime: { afterMs: 1 + random.below(1_000) } };
      const put = { ...this.#putOf(GREEDY), ...lifetime };
      const request: Request = random.chance(3, 4)
        ? { what: "grant", send: ({ leases }) => leases.grant(GREEDY, { ttlMs: 60_000 }, options) }
        : { what: "put", send: (service) => service.put(GREEDY, put, options) };
      return this.#ask(GREEDY, request);
    }));
  }

  #administer(): Promise<unknown> {
    const { random } = this.#options;
    if (random.chance(1, 8)) {
      const send = ({ leases }: Service) => leases.revokeAllOf(ADMIN, GREEDY.name);
      return this.#ask(ADMIN, { what: "revoke all", send });
    }
    const prefix = QUOTA_PREFIXES[random.below(QUOTA_PREFIXES.length)] as string;
    const bytesMax = prefix.startsWith(GREEDY.prefix) ? 400 : 3_000;
    const quotaBytes = random.chance(1, 6) ? null : random.below(bytesMax);
    const send = ({ quotas }: Service) => quotas.set(ADMIN, { prefix: utf8(prefix), quotaBytes });
    return this.#ask(ADMIN, { what: `quota ${quotaBytes} for "${prefix}"`, send });
  }

  #putOf({ prefix }: Tenant): { key: Uint8Array; value: Uint8Array; contentType: string } {
    const { random } = this.#options;
    const key = utf8(`${prefix}${random.below(5)}`);
    return { key, value: new Uint8Array(random.below(60)), contentType: "t" };
  }

  async #ask({ name }: Tenant, { what, send }: Request): Promise<Answer | null> {
    const { cluster, random, asking, trace } = this.#options;
    const id = cluster.ids[random.below(cluster.ids.length)] as string;
    if (!cluster.isRunning(id)) return null;
    const answer = await asking.ask(id, send);
    trace.add(name, `${id}: ${what}: ${answer?.ok ? "done" : answer?.error.code ?? "no answer"}`);
    return answer;
  }
}
