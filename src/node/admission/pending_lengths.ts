/**
 * Tracks how much each key's value may grow once the commands that the leader has admitted are
 * applied. An append rewrites the whole value, so its cost depends on the pending writes before it.
 */

import { BoundedQueue } from "../../base/mod.ts";
import type { ValueUse } from "../../state/kv/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";

type Pending = { readonly index: Index; readonly added: ValueUse["added"] };

export class PendingLengths {
  readonly byKey = new Map<string, number>();
  /** This queue needs no limit of its own, because the leader limits its pending proposals. */
  readonly #commands = new BoundedQueue<Pending>({ itemsMax: Infinity, weightMax: Infinity });

  add(index: Index, added: ValueUse["added"]): void {
    if (added.size === 0) return;
    this.#commands.push({ index, added });
    this.#count(added, 1);
  }

  dropUntil(applied: Index): void {
    while (this.#commands.first !== undefined && this.#commands.first.index <= applied) {
      this.#count((this.#commands.shift() as Pending).added, -1);
    }
  }

  #count(added: ValueUse["added"], sign: 1 | -1): void {
    for (const [key, bytes] of added) {
      const sum = (this.byKey.get(key) ?? 0) + sign * bytes;
      if (sum === 0) this.byKey.delete(key);
      else this.byKey.set(key, sum);
    }
  }
}
