/**
 * A client that writes a few keys, and often reverts them to an earlier revision. It knows their items
 * at each revision that it was told, and a read after a revert must show exactly those.
 */

import assert from "node:assert/strict";
import { latin1Text, sleep, utf8 } from "../../../src/base/mod.ts";
import { CONFLICT_RULES } from "../../../src/model/mod.ts";
import { prefixRange } from "../../../src/api/service/key_ranges.ts";
import { nobody } from "../../../src/api/service/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import { anyOf } from "../actor.ts";
import { Asking } from "../asking.ts";

export type RevertsOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly onAcknowledged: (index: number) => void;
  readonly onWrong: (error: unknown) => void;
};

type Items = Readonly<Record<string, string>>;

type Step = { readonly revision: number; readonly items: Items; readonly job?: string | undefined };

const KEYS = ["a", "b", "c", "d"];
const JOBS = ["0000000a", "0000000b"];
const PAUSE_MS_MAX = 600;
const REMEMBERED_MAX = 20;
/** A node may lack the history, but nobody else writes these keys, and they are few. */
const NO_CONFLICT = /^(?!conditionFailed|stepFailed|parameterInvalid)/;

export class Reverts {
  readonly #options: RevertsOptions;
  readonly #asking: Asking;
  #active = true;
  #round = 0;
  #writes = 0;
  /** The items under the present prefix, after each write. */
  #known: Step[] = [];

  constructor(options: RevertsOptions) {
    this.#options = options;
    this.#asking = new Asking(options.cluster);
  }

  start(): void {
    void this.#run().catch(this.#options.onWrong);
  }

  finish(): void {
    this.#active = false;
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
  }

  get #prefix(): string {
    return `undo/${this.#round}/`;
  }

  async #run(): Promise<void> {
    const { cluster, random } = this.#options;
    while (this.#active) {
      await (this.#known.length > 1 && random.chance(1, 3) ? this.#revert() : this.#write());
      await sleep(cluster.clock, 1 + random.below(PAUSE_MS_MAX));
    }
  }

  async #write(): Promise<void> {
    const { random } = this.#options;
    const name = KEYS[random.below(KEYS.length)] as string;
    const [key, text] = [utf8(this.#prefix + name), `v${this.#writes++}`];
    const { [name]: old, ...others } = this.#known.at(-1)?.items ?? {};
    const deletes = old !== undefined && random.chance(1, 3);
    const asJob = anyOf(random, JOBS);
    const answer = await this.#ask<{ revision: number }>((service) =>
      deletes
        ? service.delete(nobody, key, { asJob })
        : service.put(nobody, { key, value: utf8(text), contentType: "" }, { asJob })
    );
    if (answer?.ok) {
      this.#note(answer.value.revision, deletes ? others : { ...others, [name]: text }, asJob);
    }
  }

  async #revert(): Promise<void> {
    const { random } = this.#options;
    const conflicts = anyOf(random, CONFLICT_RULES);
    const steps = this.#known.slice(random.below(this.#known.length));
    const later = steps.slice(conflicts === "fail" ? -1 : random.below(steps.length));
    const [since, until] = [steps[0]!.revision, later[0]!.revision];
    const job = conflicts !== "fail" && random.chance(1, 2) ? anyOf(random, JOBS) : undefined;
    const span = steps.filter(({ revision }) => revision <= until);
    const items = Object.fromEntries(KEYS.flatMap((name) => {
      const [{ before, after }, now] = [effectOf(span, name, job), steps.at(-1)!.items[name]];
      const text = before === after || (conflicts === "skip" && now !== after) ? now : before;
      return text === undefined ? [] : [[name, text]];
    }));
    const prefix = utf8(this.#prefix);
    const request = {
      keys: prefixRange(prefix),
      since,
      until,
      conflicts,
      job: job ? parseInt(job, 16) : undefined,
      inParts: false,
    };
    const answer = await this.#ask((service) => service.history.revert(nobody, request, {}));
    if (!answer?.ok) return assert.match(answer?.error.code ?? "", NO_CONFLICT);
    this.#note(answer.value.revision, items);
    const listed = await this.#ask((service) =>
      service.list(
        nobody,
        { prefix, limit: 10, values: true, reverse: false },
        { consistency: "linearizable" },
      )
    );
    if (!listed?.ok) return;
    const found = listed.value.items.map((
      { key, item },
    ) => [latin1Text(key.subarray(prefix.length)), item && latin1Text(item.value)]);
    assert.deepEqual(Object.fromEntries(found), items, `a revert to ${since} gives other items`);
  }

  #note(revision: number, items: Items, job?: string): void {
    this.#options.onAcknowledged(revision);
    this.#known = [...this.#known, { revision, items, job }].slice(-REMEMBERED_MAX);
  }

  /** After a write that may have happened, the client goes on under another prefix. */
  async #ask<T>(operation: Parameters<typeof Asking.prototype.ask<T>>[1]) {
    const { cluster: { running }, random } = this.#options;
    const id = running[random.below(Math.max(1, running.length))];
    const answer = id === undefined ? undefined : await this.#asking.ask(id, operation);
    if (answer === null || (answer?.ok === false && answer.error.effect === "unknown")) {
      [this.#round, this.#known] = [this.#round + 1, []];
    }
    return answer;
  }
}

/** The values of a key around its last consecutive changes by `job`, or around all its changes. */
function effectOf(steps: readonly Step[], name: string, job: string | undefined) {
  const changes = steps.slice(1).map((step, at) => ({
    before: steps[at]!.items[name],
    after: step.items[name],
    counts: job === undefined || step.job === job,
  })).filter(({ before, after }) => before !== after);
  const upToLast = changes.slice(0, changes.findLastIndex(({ counts }) => counts) + 1);
  const first = upToLast[upToLast.findLastIndex(({ counts }) => !counts) + 1];
  return { before: first?.before, after: upToLast.at(-1)?.after };
}
