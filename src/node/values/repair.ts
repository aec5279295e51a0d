/**
 * Gets damaged values from other nodes, and gives them theirs. A value is named by its key and its
 * revision, because each node has its own files. The store accepts an answer only if it matches the
 * checksum in its index, and writes it back to the damaged place.
 */

import { sleep } from "../../base/mod.ts";
import {
  checkFile,
  CHECKPOINT_FORMAT_LEVEL,
  describeUnreadable,
  type StoredItem,
  type Unreadable,
} from "../../kv/mod.ts";
import type { ValueReply, ValueRequest } from "../../peers/mod.ts";
import { type Index, memberIds, type NodeId } from "../../raft/mod.ts";
import { damagedValueError, type FileDamage } from "../../storage/mod.ts";
import type { NodeContext } from "../context.ts";

type Context = NodeContext & {
  readonly scrubber: { report(damage: FileDamage): void };
  readonly digests: { replaceState(reason: string): void };
};

/** How long a node waits for a value, and how long another searches its history for it. */
const ANSWER_MS = 4_000;
const SEARCH_MS = 3_000;
/** The pause before a value that nobody had is requested again. */
const RETRY_MS = 1_000;
const RECHECK_MS = 5_000;

export class ValueRepair {
  /** The number of values that other nodes have supplied since the start. */
  repairedValues = 0;
  readonly #context: Context;
  readonly #asked = new Map<number, { to: NodeId; settle(reply: ValueReply | null): void }>();
  #lastId: number;
  /** The highest index of a node that lacked a value, since the last entry that had to wait. */
  #lackingAt: Index = 0;
  #blockedAt: Index | null = null;

  constructor(context: Context) {
    this.#context = context;
    // A late reply to an earlier process then matches no request of this one.
    this.#lastId = context.directory.identity.boot * 2 ** 32 % 2 ** 52;
    context.directory.values.repair = (damage, cached) => this.#repair(damage, cached);
  }

  /** Whether the next entry cannot be applied, because a value that it needs is lost. */
  get isBlocked(): boolean {
    return this.#blockedAt === this.#context.state().applied;
  }

  /**
   * Handles a value that the next entry needs and no node could supply. Resolves when it is time to
   * try again.
   */
  async blocked(unreadable: Unreadable): Promise<void> {
    const { clock, log, state, digests, input } = this.#context;
    const { applied } = state();
    const reason = describeUnreadable(unreadable);
    if (unreadable.kind === "damaged" && !this.isBlocked) {
      log.error("no entry is applied until a damaged value is repaired", { reason });
      input(() => this.#blockedAt = applied);
    }
    // A node that is further has dropped the value, but has a state in which it is not needed.
    if (unreadable.kind === "damaged" && this.#lackingAt > applied) digests.replaceState(reason);
    this.#lackingAt = 0;
    await sleep(clock, RETRY_MS);
  }

  async onRequest(from: NodeId, request: ValueRequest): Promise<void> {
    const { links, state, directory: { values }, isStopped } = this.#context;
    const stored = await this.#find(request);
    const read = stored && await values.readAll([stored], "peer");
    if (isStopped()) return;
    const value = read?.ok ? read.value[0] as Uint8Array : null;
    links.send(from, { kind: "valueReply", id: request.id, applied: state().applied, value });
  }

  onReply(from: NodeId, reply: ValueReply): void {
    const asked = this.#asked.get(reply.id);
    if (asked?.to === from) asked.settle(reply);
  }

  close(): void {
    for (const { settle } of this.#asked.values()) settle(null);
  }

  async #repair(damage: Unreadable, cached?: Uint8Array): Promise<Uint8Array | null> {
    const { self, raft, links, state, halt, isStopped } = this.#context;
    const { key, revision, length } = damage.wanted;
    if (isStopped()) return null;
    this.#report(damage);
    if (cached !== undefined || key === undefined || revision === undefined) return cached ?? null;
    const isLive = () => state().find(key)?.revision === revision;
    const asOf = isLive() ? state().applied : revision;
    for (const peer of memberIds(raft.membership)) {
      if (peer === self || (links.levelOf(peer) ?? 0) < CHECKPOINT_FORMAT_LEVEL) continue;
      const reply = await this.#ask(peer, { key, revision, asOf });
      if (reply?.value?.length === length) {
        this.repairedValues++;
        return reply.value.slice();
      }
      this.#lackingAt = Math.max(this.#lackingAt, reply?.applied ?? 0);
    }
    // Until the upgrade is finished, snapshot and log have every value.
    if (state().level < CHECKPOINT_FORMAT_LEVEL && isLive()) {
      halt(`${describeUnreadable(damage)}; start the node again, which writes this file anew`);
    }
    return null;
  }

  /** Shows the damage in the status, and has the rest of its file checked. */
  #report(damage: Unreadable): void {
    const { clock, state, scrubber } = this.#context;
    let checkAt = 0;
    scrubber.report({
      fault: damagedValueError(damage),
      repair: async ({ pause }) => {
        if (clock.now() < checkAt) return false;
        const unreadable = await checkFile(state(), damage.wanted.file, pause);
        checkAt = unreadable === null ? 0 : clock.now() + RECHECK_MS;
        return unreadable === null && !state().values.isRepairing(damage.wanted.file);
      },
    });
  }

  #ask(to: NodeId, request: Omit<ValueRequest, "kind" | "id">): Promise<ValueReply | null> {
    const { clock, links, isStopped } = this.#context;
    const id = ++this.#lastId;
    if (isStopped() || !links.send(to, { kind: "valueRequest", id, ...request })) {
      return Promise.resolve(null);
    }
    return new Promise((resolve) => {
      const settle = (reply: ValueReply | null) => {
        timer.cancel();
        this.#asked.delete(id);
        resolve(reply);
      };
      const timer = clock.after(ANSWER_MS, () => settle(null));
      this.#asked.set(id, { to, settle });
    });
  }

  async #find({ key, revision, asOf }: ValueRequest): Promise<StoredItem | undefined> {
    const { clock, isDiverged } = this.#context;
    const state = this.#context.state();
    if (isDiverged()) return undefined;
    const present = state.find(key);
    if (present?.revision === revision) return present;
    const view = state.at(Math.min(state.applied, Math.max(asOf, state.history.floor)));
    for (const giveUpAt = clock.now() + SEARCH_MS; clock.now() < giveUpAt;) {
      const readiness = view.prepare(key);
      if (readiness === "forgotten") break;
      if (readiness === "ready") {
        const found = view.get(key);
        return found?.revision === revision ? found : undefined;
      }
      await (readiness === "behind" ? clock.yield() : readiness);
    }
    return undefined;
  }
}
