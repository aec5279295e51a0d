/** Keeps the address, keys and version in this node's member registry entry up to date. */

import {
  isSameLocation,
  isWildcard,
  limits,
  pollUntil,
  type PublicKeyBytes,
  sleep,
} from "../../base/mod.ts";
import type { Write } from "../../state/kv/mod.ts";
import { changeRegistryCommand, entryOf, type RegistryEntry } from "../../consensus/members/mod.ts";
import { ownLocation } from "../core/options.ts";
import type { MemberParts } from "./parts.ts";
import { recordUpdater } from "./record_updater.ts";

const RETRY_MS = 500;
const POLL_MS = 50;
/** How long a replaced key stays valid, so that all links can move to the new one. */
const OLD_KEY_MS = 15_000;

export class RegistryEntryUpdater {
  readonly tick: () => void;
  readonly #parts: MemberParts;
  /** The public keys that this node's registry entry should list, with the newest one last. */
  #keys: readonly PublicKeyBytes[];
  #oldKeyUntil = Infinity;

  constructor(parts: MemberParts) {
    this.#parts = parts;
    this.#keys = parts.node.keys === undefined ? [] : [parts.node.keys.own];
    this.tick = recordUpdater(parts, { intervalMs: RETRY_MS, plan: () => this.#correction() });
  }

  /**
   * Writes this node's new public key to the member registry. Resolves when the node may switch to
   * the new key. Switching earlier could break the links over which the other members learn that
   * key.
   */
  async announceKey(key: PublicKeyBytes): Promise<void> {
    const { clock, log, registry, isStopped } = this.#parts;
    const isWaiting = this.#oldKeyUntil === Infinity;
    const keys = this.#keys = [...isWaiting ? this.#keys.slice(0, 1) : this.#keys.slice(-1), key];
    this.#oldKeyUntil = Infinity;
    if (registry.entries.some(({ isFounder }) => !isFounder)) {
      log.info("the old key stays in use until the cluster has stored the new one");
      await pollUntil(clock, () => this.#corrected() === null || isStopped(), { pollMs: POLL_MS });
      await sleep(clock, limits.recordChangeWaitMs); // for the other nodes to apply it
    }
    if (this.#keys === keys) this.#oldKeyUntil = clock.now() + OLD_KEY_MS;
  }

  #correction(): Write | null {
    const { clock, registry: { applied, newest } } = this.#parts;
    if (clock.now() >= this.#oldKeyUntil) this.#keys = this.#keys.slice(-1);
    if (applied === null || applied.revision !== newest?.revision) return null;
    const entry = this.#corrected();
    return entry && changeRegistryCommand(applied, { entries: [entry] });
  }

  /** This node's entry as it should be, or null if the registry already has that. */
  #corrected(): RegistryEntry | null {
    const { node, registry } = this.#parts;
    const entry = entryOf(registry.newest, node.self);
    if (entry === undefined) return null;
    const own = ownLocation(node);
    const location = isWildcard(own.host) ? entry.location : own;
    const isRight = isSameLocation(location, entry.location) && entry.version === node.version &&
      entry.keys.map((bytes) => bytes.toHex()).join() ===
        this.#keys.map((bytes) => bytes.toHex()).join();
    return isRight ? null : { ...entry, location, keys: this.#keys, version: node.version };
  }
}
