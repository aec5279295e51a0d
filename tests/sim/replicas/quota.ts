/** Writes and deletes long values, so that the cluster reaches its quota again and again. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import type { Mutation } from "../../../src/state/kv/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import type { Fleet } from "./fleet.ts";

const KEYS = 20;
const VALUE_BYTES_MAX = 60_000;

export class QuotaLoad {
  readonly #fleet: Fleet;
  readonly #random: SeededRandom;
  /** The content types of refused puts. Each put has its own. */
  readonly #refused = new Set<string>();
  /** By index. */
  readonly #digests = new Map<number, string>();
  #puts = 0;

  constructor(fleet: Fleet, seed: number) {
    this.#fleet = fleet;
    this.#random = new SeededRandom(seed).fork();
  }

  get refusals(): number {
    return this.#refused.size;
  }

  send(): void {
    const { pods, clock } = this.#fleet;
    const random = this.#random;
    const node = pods[random.below(pods.length)]?.node;
    if (node === undefined || !random.chance(1, 3)) return;
    const key = utf8(`long ${random.below(KEYS)}`);
    const contentType = `put/${++this.#puts}`;
    const mutation: Mutation = random.chance(1, 4)
      ? { kind: "delete", key }
      : { kind: "put", key, value: new Uint8Array(random.below(VALUE_BYTES_MAX)), contentType };
    void node.execute({ checks: [], mutations: [mutation] }, clock.now() + 2_000).then((done) => {
      if (!done.ok || done.value.kind !== "refused") return;
      if (mutation.kind === "delete") this.#fleet.failures.push("a delete was refused");
      this.#refused.add(contentType);
    });
  }

  check(): void {
    for (const { name, node } of this.#fleet.pods) {
      if (node === undefined) continue;
      const digest = this.#digests.get(node.applied) ?? node.digest;
      this.#digests.set(node.applied, digest);
      assert.ok(digest === node.digest, `${name} disagrees about entry ${node.applied}`);
      for (let at = 0; at < KEYS; at++) {
        const contentType: string = node.state.find(utf8(`long ${at}`))?.contentType ?? "";
        assert.ok(!this.#refused.has(contentType), `${name} has a put that was refused`);
      }
    }
  }
}
