/**
 * An operator who adds and removes tokens and users. Every node lists each of them from the moment
 * that it was added, and never again once its removal was acknowledged. A name that is used again has
 * none of its former rules.
 */

import assert from "node:assert/strict";
import { loadRuleEvaluator } from "../../../src/model/access/mod.ts";
import type { Result } from "../../../src/base/mod.ts";
import { nobody, Service, type ServiceError } from "../../../src/api/service/mod.ts";
import { authOptions } from "../../support/auth_options.ts";
import { type ActorOptions, anyOf, Repeater } from "../actor.ts";
import { Asking, TIMEOUT_MS } from "../asking.ts";

await loadRuleEvaluator();

export class AccessChanges {
  readonly #options: ActorOptions;
  readonly #asking: Asking;
  readonly #repeater: Repeater;
  /** Whether each name exists. A name is left out once a change of it has had no clear answer. */
  readonly #known = new Map<string, boolean>();
  #count = 0;

  constructor(options: ActorOptions) {
    this.#options = options;
    this.#asking = new Asking(options.cluster);
    this.#repeater = new Repeater(options);
  }

  start(): void {
    if (this.#options.swarm.changesAccess) this.#repeater.start(15, () => this.#act());
  }

  finish(): void {
    this.#repeater.finish();
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
  }

  get isBusy(): boolean {
    return this.#repeater.isBusy;
  }

  async #act(): Promise<void> {
    const { random } = this.#options;
    const present = [...this.#known.keys()].filter((name) => this.#known.get(name));
    const old = random.chance(1, 2) ? anyOf(random, present) : undefined;
    const ended = [...this.#known.keys()].filter((name) => !this.#known.get(name));
    const name = old ?? anyOf(random, ended) ??
      `${random.chance(1, 2) ? "user" : "token"}-${++this.#count}`;
    const answer = await this.#ask<unknown>(({ tokens, users }) => {
      // A password would be hashed on another thread, which no seed repeats.
      if (name.startsWith("user")) {
        return old ? users.delete(nobody, name) : users.add(nobody, name, "");
      }
      return old ? tokens.revoke(nobody, name) : tokens.create(nobody, { name, roles: [] });
    });
    this.#options.trace.add(
      "operator",
      `${old ? "removes" : "adds"} ${name}: ${answer?.ok || answer?.error.code}`,
    );
    if (answer?.ok) this.#known.set(name, old === undefined);
    else if (answer?.error.effect === "none") this.#known.set(name, old !== undefined);
    else this.#known.delete(name);
    if (answer?.ok && old === undefined) await this.#addRule(name);
    const listed = await this.#ask(({ tokens }) => tokens.list(nobody));
    if (!listed?.ok) return;
    for (const [name, exists] of this.#known) {
      const isListed: boolean = listed.value.some((one) => one.name === name);
      assert.equal(isListed, exists, `${name} ${exists ? "has lost its" : "has"} access`);
    }
  }

  async #addRule(name: string): Promise<void> {
    const rule = `p, ${name}, *, read`;
    const added = await this.#ask(({ policies }) => policies.add(nobody, rule), true);
    if (added?.ok) return;
    assert.notEqual(added?.error.code, "policyExists", `${name} has a former holder's rule`);
    if (added?.error.effect !== "none") this.#known.delete(name);
  }

  #ask<T>(
    operation: (auth: Service["auth"]) => Promise<Result<T, ServiceError>>,
    required = false,
  ) {
    const { cluster, random } = this.#options;
    const id = anyOf(random, cluster.running);
    if (id === undefined) return null;
    const [replica, { clock }] = [cluster.node(id), cluster.host(id)];
    return this.#asking.ask(id, async () => {
      const auth = { ...await authOptions(replica), random, required };
      return await operation(
        new Service({ replica, clock, auth, requestTimeoutMs: TIMEOUT_MS }).auth,
      );
    });
  }
}
