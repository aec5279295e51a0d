/**
 * Decides whether this node may announce a quota. The smallest quota limits the whole cluster, so a
 * node that was restarted with too little room for the data serves no clients instead. Its quota
 * applies only if most voters are too small, because the cluster would otherwise serve nobody.
 */

import { limits } from "../../base/mod.ts";
import type { Quota } from "../../state/kv/mod.ts";
import { majority } from "../../consensus/raft/mod.ts";
import { lackOfRoom } from "./admission.ts";
import type { MemberParts } from "./parts.ts";

const RETRY_MS = 1_000;

export class QuotaApproval {
  readonly #parts: MemberParts;
  #approved: Quota | undefined;
  #isRefused = false;
  #reviewAt = 0;

  constructor(parts: MemberParts) {
    this.#parts = parts;
  }

  allows(quota: Quota): boolean {
    return quota.bytes === this.#approved?.bytes && quota.keyBytes === this.#approved.keyBytes;
  }

  /** The node is out of service while the data exceeds a quota that is not approved. */
  tick(quota: Quota | undefined): void {
    const { clock, raft, self, serving, state } = this.#parts;
    if (quota === undefined || this.allows(quota)) return serving.report({ tooSmall: null });
    // Without a leader no quota can be approved, and stale reads may be all that is left.
    if (raft.leader === null) return;
    const reason = lackOfRoom(state(), self, quota);
    serving.report({ tooSmall: reason !== null && { reason } });
    if (clock.now() < this.#reviewAt) return;
    this.#reviewAt = Infinity;
    void this.#review(quota).then(() => this.#reviewAt = clock.now() + RETRY_MS);
  }

  async #review(quota: Quota): Promise<void> {
    const { catchUp, clock, isStopped, log, self, state } = this.#parts;
    // A node that has just started does not know how much data there is.
    if (!(await catchUp(clock.now() + limits.requestTimeoutMs)).ok) return;
    const reason = lackOfRoom(state(), self, quota);
    const isApproved = reason === null || await this.#areMostVotersTooSmall();
    if (isStopped()) return;
    if (!isApproved && !this.#isRefused) log.error(`no clients are served: ${reason}`);
    [this.#approved, this.#isRefused] = [isApproved ? quota : undefined, !isApproved];
  }

  /** A voter that does not answer is taken to be as large as it was. */
  async #areMostVotersTooSmall(): Promise<boolean> {
    const { ask, raft: { membership: { voters } }, state } = this.#parts;
    const reports = await Promise.all(voters.map(({ id }) => ask(id)));
    const small = reports.filter((one) => one && lackOfRoom(state(), one.id, one.quota) !== null);
    return small.length >= majority(voters.length);
  }
}
