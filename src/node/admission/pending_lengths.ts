/** Tracks by how many bytes each value may grow through admitted, but unapplied commands. */

import { BoundedQueue } from "../../base/mod.ts";
import type { ValueUse } from "../../kv/mod.ts";
import type { Index } from "../../raft/mod.ts";

type Pending = { readonly index: Index; readonly added: ValueUse["added"] };

export class PendingLengths {
  readonly byKey = new Map<string, number>();
  /** The limit on proposals bounds this queue. */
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
