/** Operations on a node and its cluster: status, metrics, backup, upgrade, drain and keys. */

import { err, ok, type Result } from "../../../base/mod.ts";
import { ERASURE, type Revision } from "../../../state/kv/mod.ts";
import type { Backup, ClusterStatus, NodeMetrics, Replica } from "../../../node/mod.ts";
import type {
  ClusterView,
  DrainAnswer,
  FinishedUpgrade,
  KeysView,
  NodeStatus,
} from "../../../model/wire/mod.ts";
import type { Caller } from "../access.ts";
import {
  type AdminDependencies,
  type AdminOptions,
  OUTDATED_REQUEST_ERROR,
} from "../admin_gate.ts";
import { type Answer, readFailure, refusal, type ServiceError, writeFailure } from "../errors.ts";
import { type DrainOptions, Drains } from "./drains.ts";
import type { KeyRing } from "./key_ring.ts";
import { linearizeInService } from "../linearize.ts";
import { revisionOfOutcome, updateRecords, waitUntilApplied } from "../record_change.ts";
import type { RequestOptions } from "../types.ts";

export type AdministrationOptions = AdminDependencies & {
  /** The keys of the nodes. It is absent if nodes do not authenticate each other. */
  readonly keyRing?: KeyRing | undefined;
  readonly clusterView: () => Promise<ClusterView>;
};

export class Administration {
  readonly drains: Drains;
  readonly #options: AdministrationOptions;

  constructor(options: AdministrationOptions) {
    this.#options = options;
    this.drains = new Drains(options);
  }

  status(caller: Caller): Result<NodeStatus, ServiceError> {
    return this.#inspect(caller, () => this.#options.replica.status());
  }

  metrics(caller: Caller): Result<NodeMetrics, ServiceError> {
    return this.#inspect(caller, () => this.#options.replica.metrics());
  }

  async clusterStatus(caller: Caller): Answer<ClusterView> {
    const { access, clusterView } = this.#options;
    const refused = access.check(caller, "inspect");
    return refused === null ? ok(await clusterView()) : err(refused);
  }

  /**
   * Opens a backup with all writes acknowledged before the call. The caller must close it. It is
   * clear text, so a cluster that encrypts its backups gives it only on request.
   */
  async backup(caller: Caller, { clearText = false } = {}): Answer<Backup> {
    const { access, gate, replica, deadline } = this.#options;
    // The permission is checked again, because rules may have changed meanwhile.
    const refused = gate.admit(caller, { action: "backup" }) ??
      await linearizeInService(replica, deadline()) ?? access.check(caller, "admin");
    if (refused !== null) return err(refused);
    const backup = replica.backup();
    if (!backup.ok) return err(readFailure(backup.error));
    if (clearText || !backup.value.needsEncryption) return backup;
    backup.value.close();
    return err(NEEDS_ENCRYPTION);
  }

  /**
   * Raises the cluster to the format level of the new version, after which no node can be
   * downgraded. This is refused while a member is older or unreachable, because it might not be
   * able to read the new data.
   */
  finishUpgrade(caller: Caller): Answer<FinishedUpgrade> {
    const { replica, gate, access, deadline } = this.#options;
    return gate.run(caller, { action: "upgrade finish" }, async () => {
      const deadlineAt = deadline();
      const refused = await linearizeInService(replica, deadlineAt) ??
        access.check(caller, "admin");
      if (refused !== null) return err(refused);
      const levels = [...replica.levels()];
      const level = Math.max(...levels.map(([, supported]) => supported ?? 0));
      if (replica.state.level === level) return ok({ level, pending: [] });
      const away = levels.filter(([, supported]) => supported === null);
      const older = levels.filter(([, supported]) => supported !== null && supported < level);
      if (away.length > 0) return incomplete(`${names(away)} cannot be reached, and may be older.`);
      if (older.length > 0) {
        const have = older.length === 1 ? "has" : "have";
        return incomplete(
          `${
            names(older)
          } still ${have} a version that cannot read data of format version ${level}.`,
        );
      }
      const raised = revisionOfOutcome(await replica.raiseLevel(level, deadlineAt));
      // OUTDATED means that another request has raised the format level meanwhile.
      if (!raised.ok && raised.error !== OUTDATED_REQUEST_ERROR) return raised;
      const revision = raised.ok ? raised.value : replica.state.applied;
      const { pending } = await waitUntilApplied(this.#options, revision);
      return ok({ level, pending });
    });
  }

  /** Sets cluster time (used for expiry) to the voters' clocks, and returns how far it moved. */
  syncClock(caller: Caller): Answer<{ readonly byMs: number }> {
    const { replica, gate, access, deadline } = this.#options;
    return gate.run(caller, { action: "clock sync" }, async () => {
      const deadlineAt = deadline();
      const refused = await linearizeInService(replica, deadlineAt) ??
        access.check(caller, "admin");
      if (refused !== null) return err(refused);
      const corrected = await replica.correctTime(deadlineAt);
      if (corrected.ok) return ok({ byMs: corrected.value });
      const { error } = corrected;
      return err(typeof error === "string" ? refusal("clockRefused", error) : writeFailure(error));
    });
  }

  /**
   * Has all nodes erase the history up to now, and returns that revision. It does not wait for
   * them; the status of each says when it has finished.
   */
  eraseHistory(
    caller: Caller,
    options: AdminOptions = {},
  ): Answer<{ readonly revision: Revision }> {
    const { replica, gate } = this.#options;
    const request = { action: "erase-history", ...options };
    return gate.change(caller, request, async ({ asOf, deadlineAt }) => {
      // A delayed request that was repeated meanwhile must not erase the history since then.
      if (ERASURE.revision(replica.state) > asOf) return err(OUTDATED_REQUEST_ERROR);
      const erased = await updateRecords(replica, ERASURE.update(replica.state, null), deadlineAt);
      return erased.ok ? ok({ revision: erased.value }) : erased;
    });
  }

  /** Prepares a node for being stopped. */
  drain(caller: Caller, node: string, options: DrainOptions = {}): Answer<DrainAnswer> {
    return this.drains.run(caller, { action: "drain", subject: node, ...options });
  }

  /** Makes the voter `to` the leader. This node must lead. */
  moveLeader(caller: Caller, to: string, options: RequestOptions = {}): Answer<void> {
    const { replica, gate, deadline } = this.#options;
    return gate.run(caller, { action: "move leader", subject: to }, async () => {
      if (await replica.transferLeadership(to, deadline(options))) return ok();
      const detail = `${to} has not become the leader; it may be down, drained or behind.`;
      return err({ ...refusal("timeout", detail), effect: "unknown" });
    });
  }

  /** Returns a drained node to service. */
  async endDrain(
    caller: Caller,
    node: string,
    options: DrainOptions = {},
  ): Answer<{ readonly node: string }> {
    const request = { action: "drain --undo", subject: node, ...options } as const;
    const ended = await this.drains.run(caller, request);
    return ended.ok ? ok({ node }) : ended;
  }

  keys(caller: Caller): Result<KeysView, ServiceError> {
    const { keyRing, replica } = this.#options;
    return this.#inspect(caller, () => keyRing?.view() ?? { node: replica.id, keyed: false });
  }

  async reloadKeys(caller: Caller): Promise<Result<void, ServiceError>> {
    const { gate, keyRing } = this.#options;
    const refused = gate.admit(caller, { action: "keys reload" });
    if (refused !== null) return err(refused);
    return await keyRing?.reload() ??
      err(refusal("keysAbsent", "The nodes have no keys to reload."));
  }

  #inspect<T>(caller: Caller, look: () => T): Result<T, ServiceError> {
    const refused = this.#options.access.check(caller, "inspect");
    return refused === null ? ok(look()) : err(refused);
  }
}

function incomplete(detail: string): Result<never, ServiceError> {
  return err(refusal("upgradeIncomplete", detail));
}

function names(members: readonly (readonly [id: string, level: number | null])[]): string {
  return members.map(([id]) => id).join(" and ");
}

/** Returns a function that asks all members for their status. Concurrent calls share one answer. */
export function coalescedClusterViewFetcher(replica: Replica): () => Promise<ClusterView> {
  let running: Promise<ClusterView> | null = null;
  return () => running ??= replica.clusterStatus().then(withLag).finally(() => running = null);
}

/** Adds how far each member is behind the highest commit index that any member reports. */
function withLag(status: ClusterStatus): ClusterView {
  const commits = status.members.map((member) => member.status?.commit ?? 0);
  const commit = Math.max(0, ...commits);
  const members = status.members.map((member) => ({
    ...member,
    lag: member.status === undefined ? null : Math.max(0, commit - member.status.applied),
  }));
  return { cluster: status.cluster, answeredBy: status.answeredBy, members };
}

const NEEDS_ENCRYPTION = refusal(
  "parameterInvalid",
  'This cluster encrypts its backups, and this one would be clear text; use "keva backup" of ' +
    "0.5.0 or later, or ask for clear text with the header Keva-Clear-Text: true.",
);
