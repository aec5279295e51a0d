/**
 * Finds members to which there is no link. This node calls them, and its seeds, and both sides tell
 * each other where they are and which address book they know. So a node that was away learns of new
 * members, of new addresses, and of its own removal. Nobody becomes a member in this way.
 */

import {
  type Address,
  hex,
  hostAndPort,
  type Location,
  peerAddressOf,
  printableText,
  type Result,
} from "../../base/mod.ts";
import {
  type Book,
  BOOK_LEVEL,
  type CallMessage,
  decodeCall,
  encodeCall,
  entryOf,
  type Introduction,
  lists,
  type Receipt,
  successionNotice,
  tookPlaceOfLateFounder,
} from "../../members/mod.ts";
import type { Called, CallTarget } from "../../peers/mod.ts";
import { HISTORY_LEVEL, majority, type Member, memberIds, type NodeId } from "../../raft/mod.ts";
import { clusterId, ownLocation } from "../options.ts";
import type { ForeignBook } from "./foreign_book.ts";
import type { MemberParts } from "./parts.ts";
import type { Receipts } from "./receipts.ts";
import { Seeds } from "./seeds.ts";

/** The pause between two searches. It doubles while members stay away. */
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 4_000;

type Checks = { readonly receipts: Receipts; readonly foreignBook: ForeignBook };

export class Discovery {
  readonly seeds: Seeds;
  readonly #checks: Checks;
  readonly #parts: MemberParts;
  readonly #onTwin: () => void;
  /** The addresses that are being called. */
  readonly #busy = new Set<string>();
  #pauseMs = PAUSE_MS_MIN;
  /** The first search comes before the first election, because the cluster may have a successor. */
  #searchAt = 0;
  #refusalCount = 0;
  readonly #youngUntil: number;
  /** The old cluster stays, and this restored one does not. */
  #givesWay = false;
  /** The nodes of the old cluster that have called before `#youngUntil`. */
  readonly #oldCallers = new Set<NodeId>();
  /** Why the last member that answered has not admitted this node again after a restore. */
  refusal: string | null = null;

  /** `onTwin`: another cluster of the same name calls this node as one of its members. */
  constructor(parts: MemberParts, checks: Checks, onTwin: () => void) {
    this.#parts = parts;
    this.#onTwin = onTwin;
    this.#youngUntil = parts.node.ports.clock.now() + 3 * PAUSE_MS_MAX;
    this.#checks = checks;
    this.seeds = new Seeds(parts, async (peers, at) => await this.visit(peers, at) !== undefined);
  }

  /** A link has broken, or the book has changed. */
  hurry(): void {
    const soon = this.#parts.node.ports.clock.now() + PAUSE_MS_MIN;
    this.#searchAt = Math.min(this.#searchAt, soon);
    this.#pauseMs = PAUSE_MS_MIN;
  }

  tick(): void {
    const { node, book, links, raft, level } = this.#parts;
    const now = node.ports.clock.now();
    // A node that begins to refuse this one may be of another cluster, which has something to say.
    const wasRefusedBy = this.#refusalCount;
    this.#refusalCount = links.refusals.size;
    if (now < this.#searchAt && this.#refusalCount <= wasRefusedBy) return;
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
    this.#searchAt = now + this.#pauseMs;
    if (book.newest === null && level.min < BOOK_LEVEL) return; // older nodes know no calls
    const { peers } = book;
    for (const [id, addresses] of peers) {
      // The leader may be a new member, which only the other nodes know.
      if (links.isConnected(id) && raft.leader !== null) continue;
      for (const address of addresses) void this.#search([id], address);
    }
    this.seeds.search();
  }

  /** Calls `address`. Returns the node that is there, with the location that it claims. */
  async visit(
    peers: readonly NodeId[],
    address: Address,
  ): Promise<Member & { readonly location: Location } | undefined> {
    const { book, links, isStopped } = this.#parts;
    if (isStopped()) return undefined;
    const answer = await this.#call({ peers, address });
    if (isStopped() || !answer.ok || !links.isAuthorised(answer.value)) return undefined;
    const message = decodeCall(answer.value.body);
    if (!message.ok) return undefined;
    if (message.value.kind === "admission") book.learn(message.value.book);
    if (message.value.kind === "refusal") this.refusal = printableText(message.value.reason);
    if (message.value.kind !== "introduction") return undefined;
    if (this.#contradicts(answer.value, message.value)) return undefined;
    if (message.value.book !== null) book.learn(message.value.book);
    book.found(answer.value, address);
    return { ...answer.value, location: message.value.location };
  }

  async #call(target: CallTarget): Promise<Result<Called, string>> {
    const { book, links, level, isStopped } = this.#parts;
    const request = (levelMax: number, receipt?: Receipt) => {
      const withHistory = Math.min(levelMax, level.max) >= HISTORY_LEVEL;
      return encodeCall({ ...this.#introduce(book.newest, withHistory), receipt });
    };
    const answer = await links.call(target, request);
    return answer.ok || isStopped() ? answer : await this.#checks.receipts.call(target, request);
  }

  /**
   * A restored cluster has an id of its own. A founder that has lost its disk derives its id from the
   * cluster's name again and refuses any other, so it is called once more with that id.
   */
  async #callEmptied(peers: readonly NodeId[], address: Address): Promise<void> {
    const { node, book, links, raft, isStopped } = this.#parts;
    const cluster = clusterId(node.ports.hash, node.clusterName);
    const isFounder = peers.some((id) => entryOf(book.applied, id)?.isFounder);
    if (hex(cluster) === book.cluster || !isFounder || raft.leader === null || isStopped()) return;
    await this.#call({ peers, address, self: { ...links.self, cluster } });
  }

  answer(caller: Called, introduction: Introduction): CallMessage {
    const { book, links } = this.#parts;
    const { location, book: theirs } = introduction;
    const introduce = (own: Book | null) =>
      this.#introduce(own, introduction.history !== undefined);
    const isAuthorised = links.isAuthorised(caller);
    const { receipts } = this.#checks;
    if (theirs !== null && receipts.isOfLostDirectory(introduction.receipt, theirs)) {
      this.#checkTwin(theirs);
    }
    const isForgotten = receipts.isForgotten(introduction.receipt);
    if ((isAuthorised || isForgotten) && this.#contradicts(caller, introduction)) {
      if (theirs !== null && lists(theirs, caller)) this.#checkTwin(theirs);
      return introduce(null);
    }
    // A copy from below level 4 has no ids of terms, so only the book may show the contradiction.
    if (isForgotten && theirs !== null) this.#checks.foreignBook.examine(theirs);
    const removal = this.#removalOf(caller, theirs);
    if (removal !== null) return introduce(removal);
    if (!isAuthorised) {
      return { kind: "refusal", isFinal: true, reason: "the key is not authorised" };
    }
    if (theirs !== null && lists(theirs, caller) && !book.learn(theirs)) this.#checkTwin(theirs);
    // Without a key, nothing proves that the caller is the member, so an operator must confirm it.
    if (caller.key !== null && !links.isUp(caller.id)) book.found(caller, peerAddressOf(location));
    return introduce(book.newest);
  }

  /** For a node of the cluster from whose data this one was made. Null: it is of another one. */
  answerPredecessor(caller: Called, { book: theirs }: Introduction): CallMessage | null {
    const { predecessor } = this.#parts.book;
    if (theirs !== null && this.#hasOutgrownBackup(theirs)) {
      // Only a majority shows that the old cluster runs. Until then, no caller is told to stop.
      if (lists(theirs, caller)) this.#oldCallers.add(caller.id);
      const callers = this.#majorityElsewhere(theirs).filter(({ id }) => this.#oldCallers.has(id));
      if (callers.length < majority(votersOf(theirs).length)) return null;
      this.#onTwin();
      this.#givesWay = true;
    }
    if (this.#givesWay) return null;
    if (predecessor === null || theirs?.origin !== predecessor.origin) return null;
    return this.#introduce(successionNotice(predecessor));
  }

  /**
   * Whether the old cluster has a majority with voters that joined after the backup, which this node
   * could not ask at its start. If they call at once, they were running before it.
   */
  #hasOutgrownBackup(theirs: Book): boolean {
    const { node: { ports: { clock } }, book: { inherited } } = this.#parts;
    if (theirs.origin !== inherited?.origin || clock.now() > this.#youngUntil) return false;
    // A node that was removed before the backup has an older book, whose members the backup lacks too.
    return theirs.revision > inherited.revision &&
      this.#majorityElsewhere(theirs).some((one) => !lists(inherited, one));
  }

  /** The voters of `theirs` that are no members of this cluster, or none if they are no majority. */
  #majorityElsewhere(theirs: Book): Member[] {
    const ids = memberIds(this.#parts.raft.membership);
    const voters = votersOf(theirs);
    const others = voters.filter(({ id }) => !ids.includes(id));
    return others.length >= majority(voters.length) ? others : [];
  }

  #introduce(book: Book | null, withHistory = false): Introduction {
    const { node, forks } = this.#parts;
    const history = withHistory ? forks.own : undefined;
    return { kind: "introduction", location: ownLocation(node), book, history };
  }

  /** The book of another history says nothing about this one, whatever its revision is. */
  #contradicts({ id, directory }: Member, { history }: Introduction): boolean {
    return history !== undefined &&
      this.#parts.forks.received({ ...history, from: { id, directory } });
  }

  /** The empty book for a caller that was removed. It is not told who the members are now. */
  #removalOf(caller: Member, theirs: Book | null): Book | null {
    const { newest, applied } = this.#parts.book;
    if (newest === null || lists(newest, caller)) return null;
    const { origin } = newest;
    const removed = applied?.removed.find(({ directory }) => directory === caller.directory);
    const wasListed = theirs?.origin === origin && theirs.revision < newest.revision &&
      !tookPlaceOfLateFounder(theirs, newest, caller.id);
    if (removed === undefined && !wasListed) return null;
    return { origin, revision: removed?.revision ?? newest.revision, entries: [] };
  }

  /**
   * The founders of a cluster that has grown may still be alone in their configuration. With emptied
   * disks they found a second cluster, which would serve clients of the first without its data.
   */
  #checkTwin(theirs: Book): void {
    const { book, raft } = this.#parts;
    if (book.hasJoined || theirs.origin === book.newest?.origin || lists(theirs, book.self)) return;
    if (entryOf(theirs, book.self.id) === undefined) return;
    const isAlone = memberIds(raft.membership).length === 1;
    if (isAlone || this.#majorityElsewhere(theirs).length > 0) this.#onTwin();
  }

  async #search(peers: readonly NodeId[], address: Address): Promise<void> {
    const name = `${peers} ${hostAndPort(address.host, address.port)}`;
    if (this.#busy.has(name)) return;
    this.#busy.add(name);
    if (await this.visit(peers, address) === undefined) await this.#callEmptied(peers, address);
    this.#busy.delete(name);
  }
}

function votersOf({ entries }: Book): Member[] {
  return entries.filter(({ goal }) => goal !== "spare");
}
