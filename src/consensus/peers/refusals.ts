/**
 * The connections that were refused recently, and why, to help find out why a node cannot join. The
 * number is limited, so that strangers cannot fill the memory.
 */

export type RefusedConnection = {
  readonly host: string;
  readonly reason: string;
  readonly count: number;
  /** The time since this host was last refused for this reason. */
  readonly lastMsAgo: number;
};

const KINDS_MAX = 64;

type Kind = { readonly host: string; readonly reason: string; count: number; lastAt: number };

export class RecentRefusals {
  /** One record for each host and reason, the least recently refused first. */
  readonly #kinds = new Map<string, Kind>();

  add(host: string, reason: string, nowMs: number): void {
    const name = JSON.stringify([host, reason]);
    const count = (this.#kinds.get(name)?.count ?? 0) + 1;
    this.#kinds.delete(name);
    this.#kinds.set(name, { host, reason, count, lastAt: nowMs });
    if (this.#kinds.size <= KINDS_MAX) return;
    for (const oldest of this.#kinds.keys()) return void this.#kinds.delete(oldest);
  }

  /** The recent refusals, newest first. */
  latest(nowMs: number): RefusedConnection[] {
    return [...this.#kinds.values()].reverse().map(({ lastAt, ...kind }) => ({
      ...kind,
      lastMsAgo: Math.max(0, Math.round(nowMs - lastAt)),
    }));
  }
}
