/**
 * Tells nodes that joined later which public keys the founders may use. Operators manage those keys
 * in key files on the founders.
 *
 * Each founder reports the keys in its files to all members. A key of founder n1 is granted if most
 * of the other connected founders list it, and revoked if most do not. On a tie, the member
 * registry decides. The leader deletes revoked keys from the registry, so that they stay revoked
 * while no founder is connected.
 */

import { limits, type PublicKeyBytes } from "../../base/mod.ts";
import { changeRegistryCommand, entryOf, type RegistryEntry } from "../../consensus/members/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import { type GrantedAndRevokedKeys, withoutKeys } from "./local_registry.ts";
import type { MemberParts } from "./parts.ts";
import type { KeyReport } from "../../consensus/peers/mod.ts";

const CHECK_INTERVAL_MS = 500;

export class FounderKeySync {
  readonly #parts: MemberParts;
  readonly #reports = new Map<NodeId, KeyReport["keys"]>();
  #checkAt = 0;
  #verdictsText = "";

  constructor(parts: MemberParts) {
    this.#parts = parts;
  }

  received(from: NodeId, { keys }: KeyReport): void {
    this.#reports.set(from, keys);
  }

  tick(): void {
    const { clock, registry, links } = this.#parts;
    if (clock.now() < this.#checkAt) return;
    this.#checkAt = clock.now() + CHECK_INTERVAL_MS;
    if (!this.#isNeeded) return;
    for (const id of this.#reports.keys()) {
      const isHeard = links.canReceiveFrom(id) && entryOf(registry.newest, id)?.isFounder;
      if (!isHeard) this.#reports.delete(id);
    }
    if (!registry.hasJoined) this.#report();
    const verdicts = this.#judge();
    const text = JSON.stringify([[...verdicts.granted], [...verdicts.revoked]]);
    if (text !== this.#verdictsText) registry.setVerdicts(verdicts);
    this.#verdictsText = text;
    void this.#store(verdicts);
  }

  #report(): void {
    const { self, registry, links } = this.#parts;
    const keysOf = (id: NodeId) =>
      (registry.keysInFiles.get(id) ?? []).map((bytes) => bytes.toHex());
    const report = Object.fromEntries(this.#founders.map(({ id }) => [id, keysOf(id)]));
    this.#reports.set(self, report);
    for (const { id } of registry.entries) links.send(id, { kind: "keyReport", keys: report });
  }

  get #isNeeded(): boolean {
    const { node, registry } = this.#parts;
    return node.keys !== undefined && registry.entries.some(({ isFounder }) => !isFounder);
  }

  get #founders(): RegistryEntry[] {
    return this.#parts.registry.entries.filter(({ isFounder }) => isFounder);
  }

  #judge(): GrantedAndRevokedKeys {
    const granted = new Map<NodeId, PublicKeyBytes[]>();
    const revoked = new Map<NodeId, PublicKeyBytes[]>();
    for (const { id, keys } of this.#founders) {
      const lists = [...this.#reports].filter(([by]) => by !== id).map(([, report]) => report[id])
        .filter((list) => list !== undefined);
      const own = [...keys, ...this.#parts.registry.keysInFiles.get(id) ?? []].map((bytes) =>
        bytes.toHex()
      );
      const all = [...new Set([...own, ...lists.flat()])];
      const lead = (key: string) =>
        2 * lists.filter((list) => list.includes(key)).length - lists.length;
      granted.set(id, all.filter((key) => lead(key) > 0).map((key) => Uint8Array.fromHex(key)));
      revoked.set(id, all.filter((key) => lead(key) < 0).map((key) => Uint8Array.fromHex(key)));
    }
    return { granted, revoked };
  }

  /**
   * On the leader, deletes the founders' revoked public keys from the member registry.
   *
   * A key is not deleted while the leader's own key files still list it. Deleting it would be
   * futile: its owner could still connect to the leader, and would put the key back into its
   * registry entry.
   */
  async #store({ revoked }: GrantedAndRevokedKeys): Promise<void> {
    const { self, clock, log, registry, raft, execute } = this.#parts;
    const { applied, authorised } = registry;
    if (raft.role !== "leader" || applied === null) return;
    const entries = applied.entries.flatMap((entry) => {
      const keys = withoutKeys(
        entry.keys,
        withoutKeys(revoked.get(entry.id) ?? [], authorised.get(entry.id)),
      );
      return entry.id !== self && keys.length < entry.keys.length ? [{ ...entry, keys }] : [];
    });
    if (entries.length === 0) return;
    const deadlineAt = clock.now() + limits.requestTimeoutMs;
    const stored = await execute(changeRegistryCommand(applied, { entries }), deadlineAt);
    if (!stored.ok || stored.value.kind !== "writeApplied") return;
    for (const { id } of entries) log.info("key revoked for all members", { peer: id });
  }
}
