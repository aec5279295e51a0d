/**
 * Decides whether a new cluster may bootstrap without some of its nodes, and reports which nodes
 * are missing.
 *
 * A node with an empty disk cannot tell whether it is new or has lost its data. If a majority were
 * enough, two wiped nodes of three could found a second cluster. So by default the bootstrap needs
 * all voters. It records their data directories in the log. From then on, members refuse a voter
 * that returns with an empty disk.
 */

import { isBootstrapping, majority, memberIds } from "../../consensus/raft/mod.ts";
import type { MemberParts } from "./parts.ts";

/** A majority waits this long before it founds a cluster, so that a node with data can object. */
const WAIT_MS = 2_000;

export class BootstrapQuorumPolicy {
  readonly #parts: MemberParts;
  readonly #waitUntil: number;

  constructor(parts: MemberParts) {
    this.#parts = parts;
    this.#waitUntil = parts.clock.now() + WAIT_MS;
  }

  /** Whether a majority of the configured nodes may found the cluster without the rest. */
  get #isMajorityEnough(): boolean {
    const { node, links, registry } = this.#parts;
    if (!this.#acceptsMajority || node.ports.clock.now() < this.#waitUntil) return false;
    // A refused link or a known member registry means that the cluster exists already, and must not
    // be founded again.
    return links.refusals.size === 0 && registry.newest === null;
  }

  /** A sentence about what the first election waits for, or null once the cluster is founded. */
  get problem(): string | null {
    const { raft, links, registry, self } = this.#parts;
    // `raft.membership` may be uncommitted. It is the right one here, because elections use it too.
    if (!isBootstrapping(raft.membership) || registry.newest !== null) return null;
    const all = memberIds(raft.membership);
    const missing = all.filter((id) => id !== self && !links.isUp(id));
    const isMajority = this.#acceptsMajority;
    if (all.length - missing.length >= (isMajority ? majority(all.length) : all.length)) {
      return "the cluster is new and is being bootstrapped";
    }
    const absent = `${missing.join(", ")} cannot be reached`;
    if (isMajority) {
      return `the cluster is new and needs a majority of its nodes (cluster.bootstrap): ${absent}`;
    }
    return `the cluster is new and needs all of its nodes once: ${absent}${this.#hint}`;
  }

  tick(): void {
    const { raft } = this.#parts;
    raft.bootstrapsWithMajority = isBootstrapping(raft.membership) && this.#isMajorityEnough;
  }

  get #hint(): string {
    if (this.#isRestored) return "";
    return '; if none of them has ever had data, cluster.bootstrap = "majority" starts without them';
  }

  get #acceptsMajority(): boolean {
    return this.#parts.node.bootstrap === "majority" && !this.#isRestored;
  }

  /**
   * Whether the cluster was restored from a backup. The bootstrap then needs all founders, because
   * an absent one may still be running in the old cluster.
   */
  get #isRestored(): boolean {
    return this.#parts.epoch.some((byte) => byte !== 0);
  }
}
