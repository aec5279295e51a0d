/**
 * Every revision that a node calls reachable reads as the items were when it was the present one,
 * whether the node has applied those changes or fetched them, and however much of them is indexed.
 */

import assert from "node:assert/strict";
import { EMPTY, latin1Text } from "../../../src/base/mod.ts";
import {
  finishPaced,
  type KeyRange,
  type Steps,
  type StoredItem,
} from "../../../src/state/kv/mod.ts";
import { type ActorOptions, anyOf, Repeater } from "../actor.ts";

type Options = ActorOptions & { readonly isInTrouble: (id: string) => boolean };

const ALL: KeyRange = { start: EMPTY, end: null };
const READS = 30;

export class PastReads {
  readonly #options: Options;
  readonly #repeater: Repeater;
  readonly #model = new Map<number, string[]>();

  constructor(options: Options) {
    this.#options = options;
    this.#repeater = new Repeater(options);
  }

  start(): void {
    const { cluster, random, swarm, onWrong } = this.#options;
    // A node that applies a command wrongly would spoil the model.
    if (swarm.hasWrongData) return;
    this.#repeater.start(READS, () => {
      const id = anyOf(random, cluster.running);
      if (id === undefined) return;
      const { state } = cluster.node(id);
      this.read(id).catch(onWrong);
      this.#model.set(state.applied, state.range(ALL, false).map(textOf).toArray());
    });
  }

  finish(): void {
    this.#repeater.finish();
  }

  async read(id: string): Promise<void> {
    const { cluster, random, isInTrouble } = this.#options;
    const { state } = cluster.node(id);
    const isReachable = (revision: number) =>
      cluster.isRunning(id) && cluster.node(id).state === state &&
      !cluster.node(id).parts.isStopped() &&
      revision >= state.history.floor && revision <= state.applied;
    const revision = anyOf(random, [...this.#model.keys()].filter(isReachable));
    if (revision === undefined) return;
    const [view, wanted] = [state.at(revision), this.#model.get(revision)];
    const run = <T>(steps: Steps<T>) =>
      finishPaced(steps, () => Promise.resolve(isReachable(revision)));
    const where = `revision ${revision} on ${id}`;
    const failed = () =>
      assert.ok(!isReachable(revision) || isInTrouble(id), `${where} is unreadable`);
    const found: string[] = [];
    for (let rest: KeyRange | null = ALL; rest !== null;) {
      const range: KeyRange = rest;
      const page = await run(view.page(range, false, 20));
      if (page === null) return failed();
      const replaced = page.items.filter((one) => state.find(one.key)?.revision !== one.revision);
      if (!(await state.values.readAll(replaced, "peer")).ok) return failed();
      found.push(...page.items.map(textOf));
      rest = page.rest;
    }
    assert.deepEqual(found, wanted, `${where} reads other items`);
    assert.equal(
      await run(view.count(ALL)) ?? found.length,
      found.length,
      `${where} counts other items`,
    );
  }
}

function textOf({ key, revision, length, check, contentType, lease }: StoredItem): string {
  return [latin1Text(key), revision, length, check, contentType, lease].join(" ");
}
