/**
 * Detects that a member registry received from a peer comes from a forked log.
 *
 * Nodes exchange only committed registries (invariant M1). After a linearizable read, this node has
 * applied every registry that its cluster committed before. If the received one is still newer, it
 * was committed in another log. Unlike `integrity/forks.ts`, this check needs no term ids, of
 * which nodes compare only the latest.
 */

import { limits, listText } from "../../base/mod.ts";
import {
  hasMember,
  isAwaitingReadmission,
  type MemberRegistry,
  votersOf,
} from "../../consensus/members/mod.ts";
import { majority } from "../../consensus/raft/mod.ts";
import { logForkAdviceText } from "../integrity/advice.ts";
import type { MemberParts } from "./parts.ts";

export class ForkedRegistryDetector {
  readonly #parts: MemberParts;
  #isBusy = false;

  constructor(parts: MemberParts) {
    this.#parts = parts;
  }

  tick(): void {
    const { newest } = this.#parts.registry;
    if (newest !== null) this.examine(newest);
  }

  examine(theirs: MemberRegistry): void {
    if (this.#isBusy || this.#parts.raft.leader === null || !this.#isAhead(theirs)) return;
    this.#isBusy = true;
    void this.#check(theirs).then(() => this.#isBusy = false);
  }

  async #check(theirs: MemberRegistry): Promise<void> {
    const { node, registry, linearize, serving } = this.#parts;
    const confirmed = await linearize(node.ports.clock.now() + limits.requestTimeoutMs);
    const own = registry.applied;
    if (!confirmed.ok || own === null || !this.#isAhead(theirs)) return;
    const voters = votersOf(theirs);
    const unknown = voters.filter((one) => !hasMember(own, one)).map(({ id }) => id);
    if (unknown.length >= majority(voters.length)) {
      const reason =
        `the cluster has gone on with ${listText(unknown)}, which the data of ${node.self} does ` +
        `not know, as after a restore from an older copy; ${logForkAdviceText(node)}`;
      return serving.report({ unsafeDirectory: { reason } });
    }
    if (theirs !== registry.newest) return;
    const fields = { revision: theirs.revision };
    node.ports.log.warn("the list of members from another node is of another history", fields);
    registry.reject(theirs);
  }

  #isAhead(theirs: MemberRegistry): boolean {
    const { applied } = this.#parts.registry;
    return applied !== null && !isAwaitingReadmission(theirs) && theirs.revision > applied.revision;
  }
}
