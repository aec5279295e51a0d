/**
 * Repairs damaged values with copies from peers or from the log, and sends copies to peers that
 * ask. A copy is accepted only if it has the expected checksum, and then overwrites the damaged
 * bytes.
 *
 * A request names the value by key and revision. File and offset would not work, because they
 * differ between nodes. Nor would the checksum alone: all values of equal length that end in their
 * own CRC-32 have the same checksum.
 */

import { bytesEqual, type Clock, type Hash, sleep } from "../../base/mod.ts";
import {
  candidateValues,
  checkFile,
  checkHistory,
  type Cursor,
  decodeCommand,
  describeUnreadable,
  finishPaced,
  type FoundBlock,
  type KvState,
  type StoredItem,
  type Unreadable,
} from "../../state/kv/mod.ts";
import type { ValueReply, ValueRequest } from "../../consensus/peers/mod.ts";
import {
  committedTerm,
  type Entry,
  type Index,
  memberIds,
  type NodeId,
} from "../../consensus/raft/mod.ts";
import { damagedValueError, type ScrubPause } from "../../storage/mod.ts";
import { type Place, placeName, type ReadPurpose } from "../../state/values/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { Questions } from "../core/questions.ts";
import type { StateDigestComparer } from "../integrity/digests.ts";
import type { Scrubber } from "./scrubber.ts";

type Context = NodeContext & {
  readonly scrubber: Scrubber;
  readonly digests: StateDigestComparer;
  /**
   * Called when an unreadable value keeps blocking the next entry. A leader then transfers
   * leadership.
   */
  readonly onStuck: () => void;
};

type NamedValue = Place & Pick<StoredItem, "key" | "revision">;

/**
 * A node waits `ANSWER_MS` for a peer to send a copy of a value. The peer searches its history for
 * at most `SEARCH_MS`, so that it answers in time.
 */
const ANSWER_MS = 4_000;
const SEARCH_MS = 3_000;
/** The pause before asking again for a copy of a damaged value that no peer could supply. */
const RETRY_MS = 1_000;
const RECHECK_MS = 5_000;
const ATTEMPTS = { untilLasting: 3, betweenHandovers: 10 };

export class ValueRepair {
  /** How many damaged values were repaired from a peer or the log since this node started. */
  repairedValues = 0;
  readonly #context: Context;
  readonly #questions: Questions<ValueReply>;
  /**
   * The highest applied index among the peers that answered that they lack a requested value. Each
   * call of `blocked()` resets it to 0.
   */
  #lackingAt: Index = 0;
  #blockedAt: Index | null = null;
  /** How many attempts to apply the entry at `applied + 1` have failed on an unreadable value. */
  #attempts = { applied: 0, count: 0 };
  /**
   * The peer that supplied the last repaired value. It is asked first, so that an unresponsive peer
   * does not cost a timeout for each value.
   */
  #supplier: NodeId | undefined;
  #lost: Unreadable | undefined;

  constructor(context: Context) {
    this.#context = context;
    this.#questions = new Questions(context);
    context.directory.values.repair = (damage, cached, purpose) =>
      this.#repair(damage, cached, purpose);
  }

  /** Whether the next entry cannot be applied, because a value that it needs is lost. */
  get isBlocked(): boolean {
    return this.#blockedAt === this.#context.state().applied;
  }

  /**
   * A key's current value that is damaged here, and of which no node could supply a copy. If there
   * are several, only one is reported.
   */
  get lost(): Unreadable | undefined {
    const { state, scrubber } = this.#context;
    if (this.#lost === undefined) return undefined;
    const { key, file, offset } = this.#lost.wanted;
    const stored = scrubber.hasUnrepaired ? state().find(key as Uint8Array) : undefined;
    if (stored?.file !== file || stored.offset !== offset) this.#lost = undefined;
    return this.#lost;
  }

  /**
   * Called when the next entry cannot be applied, because it needs a value that could be neither
   * read nor repaired. Resolves when it is time to try again.
   */
  async blocked(unreadable: Unreadable): Promise<void> {
    const { clock, log, onStuck, state, digests, input } = this.#context;
    const { applied } = state();
    const reason = describeUnreadable(unreadable);
    const count = this.#attempts.applied === applied ? this.#attempts.count + 1 : 1;
    this.#attempts = { applied, count };
    // Corrupt data is reported immediately. Other read errors, such as too many open files, may be
    // transient, so they are reported only after several failed attempts.
    const isLasting = unreadable.kind === "damaged" || count >= ATTEMPTS.untilLasting;
    if (isLasting && !this.isBlocked) {
      const next = "if this lasts on all nodes while all are running, stop them and run " +
        '"keva recover --salvage"';
      log.error("no entry is applied until a damaged value is repaired", { reason, next });
      input(() => this.#blockedAt = applied);
    }
    // A blocked leader can answer no writes, so it periodically tries to transfer leadership.
    if (count % ATTEMPTS.betweenHandovers === ATTEMPTS.untilLasting) input(onStuck);
    // If a peer has applied this entry and could not supply the value, it has probably dropped the
    // value for good. This node then gets past the entry by loading a snapshot.
    if (unreadable.kind === "damaged" && this.#lackingAt > applied) digests.replaceState(reason);
    this.#lackingAt = 0;
    await sleep(clock, RETRY_MS);
  }

  async onRequest(from: NodeId, request: ValueRequest): Promise<void> {
    const { clock, links, state, directory: { values }, isStopped, replica } = this.#context;
    const stored = replica.needsRepair
      ? undefined
      : await findVersion(state(), request, { clock, searchMs: SEARCH_MS });
    const read = stored && await values.readAll([stored], "peer");
    if (isStopped()) return;
    const value = read?.ok ? read.value[0] as Uint8Array : null;
    links.send(from, { kind: "valueReply", id: request.id, applied: state().applied, value });
  }

  onReply(from: NodeId, reply: ValueReply): void {
    this.#questions.answered(from, reply.id, reply);
  }

  close(): void {
    this.#questions.giveUp();
  }

  async #repair(
    damage: Unreadable,
    cached: Uint8Array | undefined,
    purpose: ReadPurpose,
  ): Promise<Uint8Array | null> {
    const { log, raft, state, isStopped, replica } = this.#context;
    const { key, revision } = damage.wanted;
    if (isStopped() || replica.needsRepair) return null;
    this.#report(damage);
    if (cached !== undefined || key === undefined || revision === undefined) return cached ?? null;
    const wanted = { ...damage.wanted, key, revision };
    const value = await this.#fromPeers(wanted, purpose) ?? await this.#fromLog(wanted);
    if (value !== undefined) {
      this.repairedValues++;
      if (this.#lost && placeName(this.#lost.wanted) === placeName(wanted)) this.#lost = undefined;
      return value.slice();
    }
    // The value counts as lost only if the key still uses the damaged place. Equal revisions would
    // not prove that: one entry can write a key twice, and cleaning moves values to new places.
    const present = state().find(key);
    if (isStopped() || present === undefined || placeName(present) !== placeName(wanted)) {
      return null;
    }
    const reason = describeUnreadable(damage);
    if (
      this.lost === undefined && Math.max(this.#lackingAt, raft.commit) <= state().applied
    ) {
      // The loss is reported only once this node has caught up. Until then, an unapplied entry may
      // still overwrite the key, and the damaged value would no longer matter.
      this.#lost = { ...damage, wanted: { ...wanted, key: key.slice() } };
      const next = "if all nodes are up, write its key again or delete it";
      log.error("no node has supplied a damaged value", { reason, next });
    }
    return null;
  }

  async #fromPeers(wanted: NamedValue, purpose: ReadPurpose): Promise<Uint8Array | undefined> {
    const { self, clock, node, raft, links, state } = this.#context;
    const { key, revision } = wanted;
    // Peers look a value up by key and revision. If one entry writes A and then B to a key, both
    // have the same revision, and a peer would return B. So peers are never asked for A. Bulk reads
    // (for images and cleaning) only ever want B, so they skip this check.
    if (purpose !== "bulk" && !await isLastOfItsEntry(state(), wanted, clock)) return undefined;
    const asOf = state().find(key)?.revision === revision ? state().applied : revision;
    const peers = memberIds(raft.membership).filter((peer) => peer !== self && links.isUp(peer))
      .sort((a, b) => Number(b === this.#supplier) - Number(a === this.#supplier));
    const request = (id: number) => ({ kind: "valueRequest", id, key, revision, asOf } as const);
    for (const peer of peers) {
      const reply = await this.#questions.ask(peer, request, ANSWER_MS);
      if (reply?.value && matches(reply.value, wanted, node.ports.hash)) {
        this.#supplier = peer;
        return reply.value;
      }
      this.#lackingAt = Math.max(this.#lackingAt, reply?.applied ?? 0);
    }
    return undefined;
  }

  /** Recovers the value from the log entry that wrote it, if the log still has that entry. */
  async #fromLog(wanted: NamedValue): Promise<Uint8Array | undefined> {
    const { clock, node, isStopped } = this.#context;
    await clock.yield(); // because reading the log blocks
    const entry = isStopped() ? undefined : this.#committedEntry(wanted.revision);
    return entry && valueWrittenBy(entry, wanted, node.ports.hash);
  }

  #committedEntry(index: Index): Entry | undefined {
    const { raft, directory: { wal } } = this.#context;
    const { snapshot, stable, applied } = raft.status;
    if (index <= snapshot.index) {
      const term = wal.termBeforeSnapshot(index) ??
        committedTerm({ position: snapshot, termStarts: raft.termStarts }, index);
      return wal.find(index, term);
    }
    if (index > Math.min(stable, applied)) return undefined;
    const read = wal.read(index, [raft.snapshotAt(index).position.term], "send");
    return read.ok ? read.value[0] : undefined;
  }

  /**
   * Reports a damaged value to the scrubber, which shows the damage in the node's status. The
   * scrubber then retries the `repair` callback below until the callback returns true.
   */
  #report(damage: Unreadable): void {
    const { clock, raft, state, scrubber, directory: { snapshots, values } } = this.#context;
    const [{ file }, { applied }] = [damage.wanted, state()];
    let checkAt = 0;
    let lostKey: Uint8Array | undefined;
    let hasCheckedHistory = false;
    // Looks for an unreadable value in `file`. `lostKey` is the key at which the previous check
    // failed. If its value is still unreadable, there is no need to reread the whole file.
    const check = async (pause: ScrubPause) => {
      const stored = lostKey && state().find(lostKey);
      const read = stored?.file === file ? await values.readAll([stored], "check") : undefined;
      return read?.ok === false ? read.error : await checkFile(state(), file, pause);
    };
    scrubber.report({
      fault: damagedValueError(damage),
      repair: async ({ pause, needSnapshot }) => {
        if (clock.now() < checkAt) return false;
        const unreadable = await check(pause);
        // `check` reads only current values, so it also passes once the damaged key is overwritten.
        // The history may still refer to the damaged value, and is therefore checked again.
        const isReplaced = lostKey !== undefined && unreadable === null;
        if (!hasCheckedHistory || isReplaced) await checkHistory(state(), pause, file);
        hasCheckedHistory = true;
        lostKey = unreadable?.wanted.key?.slice();
        checkAt = unreadable === null ? 0 : clock.now() + RECHECK_MS;
        // A restart replays the entries after the checkpoint, and one of them may read the damaged
        // value. A newer checkpoint avoids that replay.
        const isOutdated = raft.status.snapshot.index < applied && snapshots.valueFiles().has(file);
        if (isOutdated) needSnapshot(applied);
        return unreadable === null && !isOutdated && !values.isRepairing(file);
      },
    });
  }
}

/**
 * Extracts the wanted value from the command in `entry`, by length and checksum. Returns undefined
 * if no value matches, or if different values do.
 */
export function valueWrittenBy(
  entry: Entry,
  wanted: NamedValue,
  hash: Hash,
): Uint8Array | undefined {
  const command = decodeCommand(entry.payload);
  const [value, ...others] = (command.ok ? candidateValues(command.value, wanted) : [])
    .filter((bytes) => matches(bytes, wanted, hash));
  return value && others.every((other) => bytesEqual(other, value)) ? value : undefined;
}

function matches(bytes: Uint8Array, { length, check }: NamedValue, hash: Hash): boolean {
  return bytes.length === length && hash.crc32(bytes) === check;
}

/**
 * Finds the version of `key` that was written at `revision`. Looks in the current state first, and
 * then in the state as it was at revision `asOf`, which is reconstructed from the history.
 */
export async function findVersion(
  state: KvState,
  { key, revision, asOf }: Omit<ValueRequest, "kind" | "id">,
  { clock, searchMs }: { readonly clock: Clock; readonly searchMs: number },
): Promise<StoredItem | undefined> {
  const present = state.find(key);
  if (present?.revision === revision) return present;
  const view = state.at(Math.min(state.applied, Math.max(asOf, state.history.floor)));
  const giveUpAt = clock.now() + searchMs;
  const pause = () => clock.yield().then(() => clock.now() < giveUpAt);
  const found = await finishPaced(view.get(key), pause);
  return found?.revision === revision ? found : undefined;
}

/**
 * One entry can write the same key several times. Returns true if `wanted` is known to be the last
 * of those values, which is the only one that peers can supply.
 */
async function isLastOfItsEntry(
  state: KvState,
  wanted: NamedValue,
  clock: Clock,
): Promise<boolean> {
  const { key, revision } = wanted;
  const isWanted = (item: StoredItem | null | undefined) =>
    item?.file === wanted.file && item.offset === wanted.offset;
  if (isWanted(state.find(key))) return true;
  // A fetch gives values new places, so a replaced `wanted` may not be recognised below. If the
  // entry has replaced a value with the same checksum, `wanted` counts as last only if it is
  // found.
  let [isFound, hasLikeValue] = [false, false];
  let cursor: Cursor | null = { revision: revision - 1, position: Infinity };
  while (cursor !== null) {
    if (state.isClosed) return false;
    const found: FoundBlock | null = await state.history.blockAfter(cursor);
    if (found === null) {
      // The history no longer has the changes made at `revision`. Instead, check whether the key
      // held `wanted` right after that entry was applied.
      const version = { key, revision, asOf: revision };
      return !state.isClosed &&
        isWanted(await findVersion(state, version, { clock, searchMs: SEARCH_MS }));
    }
    const { block, end } = found;
    for (let at = block.firstAfter(cursor); at < block.length; at++) {
      if (block.revision(at) > revision) return isFound || !hasLikeValue;
      const { item, previous } = block.change(at);
      if (isWanted(previous)) return false;
      isFound ||= isWanted(item);
      hasLikeValue ||= previous?.revision === revision && previous.check === wanted.check;
    }
    cursor = end;
  }
  return isFound || !hasLikeValue;
}
