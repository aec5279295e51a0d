/**
 * Makes the nodes that have joined follow the key files of the founders.
 *
 * Each founder shows in its status what its files say. A key of a founder is granted or revoked if most
 * of the other founders that answer say so; otherwise the address book decides. The leader deletes
 * revoked keys from the book, so that they stay revoked while no founder answers.
 */

import { hex, limits, type PublicKeyBytes } from "../../base/mod.ts";
import { type BookEntry, changeCommand } from "../../members/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { NodeStatus } from "../types.ts";
import { except, type KeyVerdicts } from "./address_book.ts";
import type { MemberParts } from "./parts.ts";

type KeyReport = NodeStatus["founderKeys"];

const LOOK_INTERVAL_MS = 1_000;
const KEY = /^[0-9a-f]{64}$/;

export class FounderKeys {
  readonly #parts: MemberParts;
  #lookAt = 0;
  #verdictsText = "";

  constructor(parts: MemberParts) {
    this.#parts = parts;
  }

  /** Undefined if this node is no founder, or nobody needs to know. */
  get report(): KeyReport {
    const { book } = this.#parts;
    if (!this.#isNeeded || book.hasJoined) return undefined;
    const keysOf = (id: NodeId) => (book.keysInFiles.get(id) ?? []).map(hex);
    return Object.fromEntries(this.#founders.map(({ id }) => [id, keysOf(id)]));
  }

  tick(): void {
    const { node: { ports: { clock } }, book, raft } = this.#parts;
    if (clock.now() < this.#lookAt || !this.#isNeeded) return;
    if (!book.hasJoined && raft.role !== "leader") return;
    this.#lookAt = Infinity;
    void this.#look().then(() => this.#lookAt = clock.now() + LOOK_INTERVAL_MS);
  }

  get #isNeeded(): boolean {
    const { node, book } = this.#parts;
    return node.keys !== undefined && book.entries.some(({ isFounder }) => !isFounder);
  }

  get #founders(): BookEntry[] {
    return this.#parts.book.entries.filter(({ isFounder }) => isFounder);
  }

  async #look(): Promise<void> {
    const { ask, book, isStopped } = this.#parts;
    const reports = await Promise.all(
      this.#founders.map(async ({ id }) => [id, (await ask(id))?.founderKeys] as const),
    );
    if (isStopped()) return;
    const verdicts = this.#judge(new Map(reports));
    const text = JSON.stringify([[...verdicts.granted], [...verdicts.revoked]]);
    if (text !== this.#verdictsText) book.setVerdicts(verdicts);
    this.#verdictsText = text;
    await this.#store(verdicts);
  }

  #judge(reports: ReadonlyMap<NodeId, KeyReport>): KeyVerdicts {
    const granted = new Map<NodeId, PublicKeyBytes[]>();
    const revoked = new Map<NodeId, PublicKeyBytes[]>();
    for (const { id, keys } of this.#founders) {
      const lists = [...reports].filter(([by]) => by !== id).map(([, report]) => report?.[id])
        .filter((list) => Array.isArray(list));
      const own = [...keys, ...this.#parts.book.keysInFiles.get(id) ?? []].map(hex);
      const all = [...new Set([...own, ...lists.flat()])].filter((key) => KEY.test(key));
      const lead = (key: string) =>
        2 * lists.filter((list) => list.includes(key)).length - lists.length;
      granted.set(id, all.filter((key) => lead(key) > 0).map((key) => Uint8Array.fromHex(key)));
      revoked.set(id, all.filter((key) => lead(key) < 0).map((key) => Uint8Array.fromHex(key)));
    }
    return { granted, revoked };
  }

  /** A key that this leader still accepts stays, because its owner would put it back at once. */
  async #store({ revoked }: KeyVerdicts): Promise<void> {
    const { node: { self, ports: { clock, log } }, book, raft, execute } = this.#parts;
    const { applied, authorised } = book;
    if (raft.role !== "leader" || applied === null) return;
    const entries = applied.entries.flatMap((entry) => {
      const keys = except(
        entry.keys,
        except(revoked.get(entry.id) ?? [], authorised.get(entry.id)),
      );
      return entry.id !== self && keys.length < entry.keys.length ? [{ ...entry, keys }] : [];
    });
    if (entries.length === 0) return;
    const deadlineAt = clock.now() + limits.requestTimeoutMs;
    const stored = await execute(changeCommand(applied, { entries }), deadlineAt);
    if (!stored.ok || stored.value.kind !== "applied") return;
    for (const { id } of entries) log.info("key revoked for all members", { peer: id });
  }
}
