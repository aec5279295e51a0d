/**
 * What the leader does about members. It founds the cluster, adapts Raft's membership to the member
 * registry, and replaces silent voters by spares. Each step follows from committed state alone, so
 * the next leader continues where this one stops.
 */

import { limits } from "../../base/mod.ts";
import type { Command } from "../../state/kv/mod.ts";
import {
  changeRegistryCommand,
  deriveUniqueClusterId,
  firstRegistryCommand,
  matchesRegistry,
  type MembershipStep,
  membersToReadmit,
  nextMembershipStep,
  PREDECESSOR_CLUSTER_RECORD,
  readmissionRecordName,
  type RegistryEntry,
  registryFromBackup,
  replacesOldCluster,
  type StoredRegistry,
} from "../../consensus/members/mod.ts";
import type { PeerReport } from "../../consensus/peers/mod.ts";
import {
  findMemberById,
  type Index,
  isBootstrapping,
  isVoter,
  majority,
  type Member,
  memberIds,
  type NodeId,
} from "../../consensus/raft/mod.ts";
import { checkReadiness } from "../core/cluster_view.ts";
import type { MemberParts } from "./parts.ts";

/** The pause after a command has failed. */
const RETRY_MS = 1_000;
/** The most keys per member that are copied from the key files into the first member registry. */
const FOUNDER_KEYS_MAX = 8;

export class Reconciler {
  readonly #parts: MemberParts;
  #isBusy = false;
  #retryAt = 0;
  /**
   * The log index that a member must reach to count as up to date. Under load, followers always
   * trail the current commit index. So the target is a sample of the commit index, which stays
   * fixed for one election timeout.
   */
  #target: { readonly index: Index; readonly until: number } = { index: 0, until: 0 };
  /** When each unreachable voter was first missed. */
  readonly #silentSince = new Map<NodeId, number>();
  readonly #finishingSince = new Map<string, number>();

  constructor(parts: MemberParts) {
    this.#parts = parts;
  }

  tick(): void {
    const { raft } = this.#parts;
    if (raft.role !== "leader") return this.#silentSince.clear();
    if (isBootstrapping(raft.membership)) return this.#bind();
    this.#trackSilence();
    if (this.#isBusy || this.#now < this.#retryAt || !this.#isCurrent) return;
    const work = this.#work();
    this.#isBusy = work !== null;
    void work?.then(() => this.#isBusy = false);
  }

  #work(): Promise<void> | null {
    const { registry: { applied: registry }, raft } = this.#parts;
    if (registry === null) return this.#writeFirstRegistry();
    const binding = this.#bindLate(registry);
    if (binding !== null) return binding;
    if (!matchesRegistry(registry, raft.membership) || this.#overdueVoter(registry)) {
      return this.#advance(registry);
    }
    this.#finishingSince.clear();
    return null;
  }

  /**
   * Whether this node leads, and knows the outcome of all earlier membership changes. A leader that
   * acted on an outdated member registry could undo such a change.
   */
  get #isCurrent(): boolean {
    const { raft, state } = this.#parts;
    return raft.role === "leader" && raft.termAt(state().applied) === raft.status.term &&
      raft.membership === raft.committedMembership;
  }

  // --- Bootstrap --------------------------------------------------------------------------------

  /**
   * Ends the bootstrap in two steps. First, it raises the format level to the highest that all
   * present voters support. Then it proposes the binding: the entry that records the voters' data
   * directories. If Raft refuses the binding, the next tick tries again.
   *
   * The order matters. After the binding, a low level looks like an unfinished upgrade, and only
   * the operator may raise it.
   */
  #bind(): void {
    const { node, raft, links, level, state, conversion, input } = this.#parts;
    const voters = raft.membership.voters.map((voter) => this.#bound(voter));
    const founded = { voters, learners: raft.membership.learners };
    const present = voters.filter(({ directory }) => directory !== "");
    const needed = raft.bootstrapsWithMajority ? majority(voters.length) : voters.length;
    const others = present.filter(({ id }) => id !== node.self);
    const common = Math.min(level.max, ...others.map(({ id }) => links.levelOf(id) ?? 0));
    if (present.length < needed || common === 0 || this.#isBusy) return;
    if (common > state().level) {
      this.#isBusy = true;
      const isRestored = this.#parts.epoch.some((byte) => byte !== 0);
      const upgrade = isRestored ? node.planUpgrade?.(state(), common) : undefined;
      void conversion.raise(common, this.#now + limits.requestTimeoutMs, upgrade).then(({ ok }) => {
        this.#isBusy = false;
        if (ok) input(() => this.tick());
      });
      return;
    }
    const position = raft.change(founded);
    if (!position.ok) return;
    const directories = Object.fromEntries(present.map(({ id, directory }) => [id, directory]));
    node.ports.log.info("members bound to their data directories", {
      index: position.value.index,
      ...directories,
    });
  }

  /**
   * Fills in the id of `member`'s data directory, but only once the member has accepted entries
   * from this leader. A node with the data of another cluster would not have accepted them.
   */
  #bound(member: Member): Member {
    const { registry: { self }, links, raft } = this.#parts;
    if (member.directory !== "") return member;
    if (member.id === self.id) return { ...member, directory: self.directory };
    const follows = (raft.matched.get(member.id) ?? 0) > 0;
    return { ...member, directory: follows && links.directoryOf(member.id) || "" };
  }

  /**
   * Records the data directory of a founding member that missed the bootstrap: first in Raft's
   * membership, then in the member registry.
   */
  #bindLate(registry: StoredRegistry): Promise<void> | null {
    const { raft, input } = this.#parts;
    const { voters, learners } = raft.membership;
    for (const entry of registry.entries.filter(({ directory }) => directory === "")) {
      const member = voters.find(({ id }) => id === entry.id);
      if (member === undefined) continue;
      if (member.directory !== "") {
        return this.#execute(
          changeRegistryCommand(registry, { entries: [{ ...entry, ...member }] }),
        );
      }
      const bound = this.#bound(member);
      if (bound.directory === "") continue;
      const next = voters.map((one) => one === member ? bound : one);
      input(() => raft.change({ voters: next, learners }));
      return Promise.resolve();
    }
    return null;
  }

  /**
   * Writes the first member registry from this node's configuration. Each member corrects its own
   * entry afterwards.
   */
  #writeFirstRegistry(): Promise<void> {
    const { node, registry: { cluster, entries: configured }, raft, state } = this.#parts;
    const { hash } = node.ports;
    const entries = configured.flatMap((entry) => {
      const member = findMemberById(raft.membership, entry.id);
      // Joining nodes need to find the leader's public key in the registry. If the key files list
      // none for the leader (this node), the key in use is recorded instead.
      const own = entry.id === node.self && node.keys ? [node.keys.own] : [];
      const keys = entry.keys.length === 0 ? own : entry.keys.slice(-FOUNDER_KEYS_MAX);
      const version = member?.directory === "" ? "" : node.version;
      return member === undefined ? [] : [{ ...entry, ...member, keys, version }];
    });
    const founders = entries.map(({ id }) => id);
    const old = registryFromBackup(state(), cluster);
    const expiresMs = Math.floor(this.#parts.steadyTimeMs()) + limits.returnMs;
    const invitations = membersToReadmit(founders, old).map(({ id, keys }) => {
      const inFiles = configured.find((one) => one.id === id)?.keys.slice(-FOUNDER_KEYS_MAX) ?? [];
      const all = [...keys, ...inFiles];
      return {
        hash: readmissionRecordName(hash, id),
        name: id,
        expiresMs,
        keys: all,
        usedBy: null,
      };
    });
    const origin = deriveUniqueClusterId(hash, raft.membership) as string;
    const command = firstRegistryCommand(state(), { cluster, origin, entries, invitations });
    if (old === null) return this.#execute(command);
    const keys = old.entries.flatMap((entry) => entry.keys);
    const predecessor = replacesOldCluster(founders, old)
      ? PREDECESSOR_CLUSTER_RECORD.set({ ...old, keys })
      : PREDECESSOR_CLUSTER_RECORD.delete(); // The backup may name a predecessor of its own.
    return this.#execute({ ...command, mutations: [...command.mutations, predecessor] });
  }

  // --- Changes ----------------------------------------------------------------------------------

  async #advance(registry: StoredRegistry): Promise<void> {
    const { node, raft, ask } = this.#parts;
    if (this.#now >= this.#target.until) {
      this.#target = { index: raft.commit, until: this.#now + node.timing.electionTimeoutMs };
    }
    const reports = await Promise.all(registry.entries.map(({ id }) => ask(id)));
    if (!this.#isCurrent || this.#parts.registry.applied?.revision !== registry.revision) return;
    const idsWhere = (holds: (entry: RegistryEntry, report: PeerReport) => boolean) =>
      new Set(registry.entries.flatMap((entry, at) => {
        const report = reports[at];
        return report !== undefined && holds(entry, report) ? [entry.id] : [];
      }));
    const ready = idsWhere(({ id }, report) => this.#isReady(id, report, registry));
    const staying = reports.filter((_, at) => registry.entries[at]?.desiredRole !== "leaving");
    const finishing = idsWhere((entry, report) =>
      this.#isFinishing(entry, report) || isHistoryAwaited(report, staying)
    );
    const { membership } = raft;
    const step = nextMembershipStep({ registry, membership, leader: node.self, ready, finishing });
    await (step === null ? this.#replaceSilent(registry, ready) : this.#take(step, registry));
  }

  #isReady(id: NodeId, report: PeerReport, registry: StoredRegistry): boolean {
    const { node, raft } = this.#parts;
    const { index } = this.#target;
    const isStored = id === node.self || (raft.matched.get(id) ?? 0) >= index;
    return isStored && checkReadiness(report, index) === null &&
      (report.bookRevision ?? 0) >= registry.revision;
  }

  /** Whether a leaving member still has open requests, which delay its removal up to a timeout. */
  #isFinishing({ id, directory, desiredRole }: RegistryEntry, report: PeerReport): boolean {
    if (desiredRole !== "leaving" || isVoter(this.#parts.raft.membership, id)) return false;
    const since = this.#finishingSince.get(directory) ?? this.#now;
    this.#finishingSince.set(directory, since);
    return report.hasLeft !== true && this.#now < since + limits.requestTimeoutMs;
  }

  async #take(step: MembershipStep, registry: StoredRegistry): Promise<void> {
    const { raft, input } = this.#parts;
    switch (step.kind) {
      case "change":
        return input(() => raft.change(step.membership));
      case "handOver": {
        const unfit = memberIds(raft.membership).filter((id) => !step.to.includes(id));
        return input(() => raft.transfer(new Set(unfit)));
      }
      case "remove":
        await this.#execute(
          changeRegistryCommand(registry, { entries: [{ ...step.entry, desiredRole: "removed" }] }),
        );
    }
  }

  // --- Spares -----------------------------------------------------------------------------------

  #trackSilence(): void {
    const { node, raft, links } = this.#parts;
    if (node.replaceAfterMs === undefined) return;
    for (const id of this.#silentSince.keys()) {
      if (links.isConnected(id) || !isVoter(raft.membership, id)) this.#silentSince.delete(id);
    }
    for (const { id } of raft.membership.voters) {
      const isSilent = id !== node.self && !links.isConnected(id);
      if (isSilent && !this.#silentSince.has(id)) this.#silentSince.set(id, this.#now);
    }
  }

  /**
   * A voter that a spare member should replace, because the voter has been unreachable for
   * `replaceAfterMs`. Returns none if there is no spare, or while any member is leaving.
   */
  #overdueVoter({ entries }: StoredRegistry): RegistryEntry | undefined {
    const { replaceAfterMs = Infinity } = this.#parts.node;
    const has = (desiredRole: RegistryEntry["desiredRole"]) =>
      entries.some((entry) => entry.desiredRole === desiredRole);
    if (!has("spare") || has("leaving")) return undefined;
    const before = this.#now - replaceAfterMs;
    return entries.find(({ id }) => (this.#silentSince.get(id) ?? Infinity) <= before);
  }

  async #replaceSilent(registry: StoredRegistry, ready: ReadonlySet<NodeId>): Promise<void> {
    const voter = this.#overdueVoter(registry);
    const spare = registry.entries.find(({ id, desiredRole }) =>
      desiredRole === "spare" && ready.has(id)
    );
    if (voter === undefined || spare === undefined) return;
    const { log } = this.#parts;
    log.warn("a spare replaces a silent voter", { spare: spare.id, voter: voter.id });
    const promoted = { ...spare, desiredRole: "voter" } as const;
    const entries = [promoted, { ...voter, desiredRole: "leaving" } as const];
    await this.#execute(changeRegistryCommand(registry, { entries }));
  }

  async #execute(command: Command): Promise<void> {
    const outcome = await this.#parts.execute(command, this.#now + limits.requestTimeoutMs);
    if (!outcome.ok || outcome.value.kind === "recordsFull") this.#retryAt = this.#now + RETRY_MS;
  }

  get #now(): number {
    return this.#parts.clock.now();
  }
}

/** Whether a member has history that all `staying` ones lack, and one of them is still fetching. */
function isHistoryAwaited(
  { history: own }: PeerReport,
  staying: readonly (PeerReport | undefined)[],
): boolean {
  const others = staying.flatMap((report) => report?.history ?? []);
  return own !== undefined && others.some(({ isFetching }) => isFetching) &&
    others.every(({ oldestRevision }) => oldestRevision > own.oldestRevision);
}
