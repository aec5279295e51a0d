/**
 * Finds the rollouts of `keva run --one-at-a-time` that are halted, for the doctor, whose caller
 * may read no keys. Their folders have any names (`apps/programs/restart_group.ts`), so the leader
 * slowly goes through all keys while they change.
 */

import { concat, EMPTY, hasPrefix, latin1Text, printedKey, utf8 } from "../../base/mod.ts";
import type { StoredItem } from "../../state/kv/mod.ts";
import type { NodeContext } from "../core/context.ts";

const UNPROVEN = utf8("unproven");
const SLASH = 0x2f;
/** With ten ticks a second, a million keys take 100 seconds, and under 1 % of the node's time. */
const KEYS_PER_TICK = 1_000;
/** Further rollouts are found when some of these have ended. */
const ROLLOUTS_MAX = 20;

type Rollout = { readonly folder: Uint8Array; readonly isTried: boolean };

export class HaltedRollouts {
  readonly #context: NodeContext;
  /** By their key `unproven`, one character for each byte. */
  readonly #found = new Map<string, Rollout>();
  /** Where the running pass goes on, and what was applied when it began. */
  #pass: { next: Uint8Array | undefined; readonly applied: number } = {
    next: undefined,
    applied: 0,
  };

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** The folders. An instance holds the lock during its turn, so without one nobody is trying. */
  get status(): string[] {
    if (this.#context.raft.role !== "leader") return [];
    return [...this.#found.values()].filter(({ folder, isTried }) =>
      this.#isOpen(folder) &&
      (this.#hasKeyIn(folder, "failed/") || (isTried && !this.#hasKeyIn(folder, "lock/")))
    ).map(({ folder }) => printedKey(folder));
  }

  tick(): void {
    const { raft, state } = this.#context;
    const { applied } = state();
    if (raft.role !== "leader") return;
    if (this.#pass.next === undefined) {
      if (applied === this.#pass.applied) return;
      for (const [id, { folder }] of this.#found) if (!this.#isOpen(folder)) this.#found.delete(id);
      this.#pass = { next: EMPTY, applied };
    }
    const items = state().range({ start: this.#pass.next as Uint8Array, end: null }, false)
      .take(KEYS_PER_TICK + 1).toArray();
    this.#pass.next = items[KEYS_PER_TICK]?.key.slice();
    for (const item of items.filter(isUnprovenKey).slice(0, ROLLOUTS_MAX)) void this.#examine(item);
  }

  async #examine(item: StoredItem): Promise<void> {
    const [id, folder] = [latin1Text(item.key), item.key.slice(0, -UNPROVEN.length)];
    const read = await this.#context.state().values.readAll([item], "index");
    // The key may be an application's own, with any value.
    const text = read.ok ? latin1Text(read.value[0] as Uint8Array) : "";
    const hasRoom = this.#found.has(id) || this.#found.size < ROLLOUTS_MAX;
    if (!text.includes('"goodRevision":') || !hasRoom) return void this.#found.delete(id);
    this.#found.set(id, { folder, isTried: text.includes('"isTried":true') });
  }

  #isOpen(folder: Uint8Array): boolean {
    return this.#context.state().find(concat([folder, UNPROVEN])) !== undefined;
  }

  #hasKeyIn(folder: Uint8Array, name: string): boolean {
    const start = concat([folder, utf8(name)]);
    const [first] = this.#context.state().range({ start, end: null }, false);
    return first !== undefined && hasPrefix(first.key, start);
  }
}

function isUnprovenKey({ key }: StoredItem): boolean {
  const at = key.length - UNPROVEN.length;
  return key[at - 1] === SLASH && hasPrefix(key.subarray(at), UNPROVEN);
}
