/**
 * Lets members prove to a voter that the voter has lost data. A voter that restarts on an empty
 * disk, or on an old copy of its directory, lacks the keys of members that joined later. It would
 * refuse their calls, and could continue as a second cluster.
 *
 * So whenever the members change, each voter writes a receipt to the log: a sequence number, with a
 * proof that only the voter's private key can produce. If a caller shows receipt 5 and the voter's
 * state has only receipt 3, the voter has lost data. Receipts up to 3 prove nothing, so a removed
 * node cannot misuse its old receipts.
 *
 * The record `receipt/DIRECTORY` holds the receipt and a fallback private key. The voter accepts
 * calls made with that key even after losing its data.
 */

import {
  bytesEqual,
  err,
  limits,
  NetworkError,
  type PublicKeyBytes,
  type Result,
  utf8,
} from "../../base/mod.ts";
import { RecordTable, type Write } from "../../state/kv/mod.ts";
import {
  entryOf,
  type MemberRegistry,
  type PastMembershipProof,
  readMembershipProof,
  registryRevisionCheck,
  writeMembershipProof,
} from "../../consensus/members/mod.ts";
import {
  call,
  type CallTarget,
  KeyedTransport,
  type ReceivedCall,
} from "../../consensus/peers/mod.ts";
import { isVoter } from "../../consensus/raft/mod.ts";
import type { MemberParts } from "./parts.ts";
import { recordUpdater } from "./record_updater.ts";

const HASH_BYTES = 32;
const CHECK_INTERVAL_MS = 100;

type StoredReceipt = {
  readonly directory: string;
  readonly receipt: PastMembershipProof;
  readonly callerSecret: Uint8Array;
  /**
   * A hash of the member list and of the private key of the node that wrote this record. That node
   * compares the hash to notice when either has changed, and then writes a new record.
   */
  readonly stamp: Uint8Array;
};

const RECEIPTS = new RecordTable<StoredReceipt>({
  kind: "setting",
  prefix: "receipt/",
  nameOf: ({ directory }) => directory,
  read: (reader, directory) => ({
    directory,
    receipt: readMembershipProof(reader),
    callerSecret: reader.raw(HASH_BYTES),
    stamp: reader.raw(HASH_BYTES),
  }),
  write: (writer, { receipt, callerSecret, stamp }) =>
    writeMembershipProof(writer, receipt).raw(callerSecret).raw(stamp),
  ignoresMalformed: true,
});

export class PastMembershipProofs {
  readonly tick: () => void;
  readonly #parts: MemberParts;

  constructor(parts: MemberParts) {
    this.#parts = parts;
    this.tick = recordUpdater(parts, {
      intervalMs: CHECK_INTERVAL_MS,
      plan: () => this.#nextReceipt(),
    });
  }

  /**
   * The public fallback key that this node accepts from callers. If this node loses its data, it
   * may forget the members' keys. They then call with the private fallback key from the log.
   */
  get guests(): PublicKeyBytes[] {
    const { keys } = this.#parts.node;
    return keys === undefined ? [] : [keys.publicKeyOf(this.#callerSecret)];
  }

  /**
   * Whether `receipt` proves that this node has lost data. Each node writes numbered receipts to
   * the log. If a peer shows this node's receipt 5, but the state here has only receipt 3 or none,
   * this node has lost log entries.
   */
  isForgotten(receipt: PastMembershipProof | undefined): boolean {
    const { directory } = this.#parts.registry.self;
    return receipt !== undefined && this.#isGenuine(receipt, directory) &&
      receipt.number > (this.#stored(directory)?.receipt.number ?? 0);
  }

  /**
   * Whether a caller has proved that this node has lost an earlier data directory. The proof has
   * two parts. The caller's registry (`theirs`) lists a different directory for this node, and
   * `receipt` was made for that directory with this node's private key.
   */
  isOfLostDirectory(receipt: PastMembershipProof | undefined, theirs: MemberRegistry): boolean {
    const { self } = this.#parts.registry;
    const directory = entryOf(theirs, self.id)?.directory ?? self.directory;
    return receipt !== undefined && directory !== self.directory &&
      this.#isGenuine(receipt, directory);
  }

  #isGenuine({ number, proof }: PastMembershipProof, directory: string): boolean {
    const { keys, ports: { hash } } = this.#parts.node;
    return keys !== undefined && hash.equal(proof, this.#derive(`receipt ${number}`, directory));
  }

  /**
   * The private key with which members call this node after it has lost data. It is derived from
   * the node's own private key alone, so the node can compute it again with an empty data
   * directory.
   */
  get #callerSecret(): Uint8Array {
    return this.#derive("caller", "");
  }

  /**
   * Retries a failed call with the peer's fallback key, which the peer accepts even after losing
   * its data. The call includes the peer's latest receipt. If the peer's own state lacks that
   * receipt, the peer learns that it has lost data.
   */
  async call(
    { peers, address, self: identity }: CallTarget,
    request: (receipt: PastMembershipProof) => Uint8Array,
  ): Promise<Result<ReceivedCall, string>> {
    const { node: { ports, self, keys }, registry, links } = this.#parts;
    for (const peer of peers) {
      const stored = this.#stored(entryOf(registry.newest, peer)?.directory ?? "");
      if (keys === undefined || stored === undefined) continue;
      const endpoint = keys.endpointOf(stored.callerSecret);
      const transport = new KeyedTransport({ endpoint, self, authorised: registry.authorised });
      try {
        const dialed = await transport.dial([peer], address, limits.dialTimeoutMs);
        const side = { ports, self: identity ?? links.self };
        const answer = await call(side, dialed, request(stored.receipt));
        return answer.ok ? answer : err(answer.error.reason);
      } catch (error) {
        if (!(error instanceof NetworkError)) throw error;
        if (error.code !== "denied") return err(error.reason);
      }
    }
    return err("there is no receipt of that node");
  }

  /**
   * Returns the command that writes this node's next receipt, or null if none is due. The command
   * also deletes the receipts of former members. The top of this file explains receipts.
   */
  #nextReceipt(): Write | null {
    const { node, registry: { applied, self }, raft, state } = this.#parts;
    if (node.keys === undefined || applied === null) return null;
    const stored = this.#stored(self.directory);
    const isNeeded = isVoter(raft.membership, self.id, self.directory) &&
      applied.entries.some(({ isFounder }) => !isFounder);
    if (!isNeeded && stored === undefined) return null;
    const directories = applied.entries.map(({ directory }) => directory);
    const stamp = this.#derive(`members ${directories}`);
    if (stored !== undefined && bytesEqual(stored.stamp, stamp)) return null;
    const number = (stored?.receipt.number ?? 0) + 1;
    const receipt = { number, proof: this.#derive(`receipt ${number}`) };
    const own = { directory: self.directory, receipt, callerSecret: this.#callerSecret, stamp };
    const former = RECEIPTS.names(state()).filter((one) => !directories.includes(one));
    return {
      checks: [
        RECEIPTS.unchanged(state(), self.directory),
        registryRevisionCheck(applied.revision),
      ],
      mutations: [...former.map((one) => RECEIPTS.delete(one)), RECEIPTS.set(own)],
    };
  }

  #stored(directory: string): StoredReceipt | undefined {
    return RECEIPTS.get(this.#parts.state(), directory);
  }

  /** Derives a secret from this node's private key. Hashing twice stops length extension. */
  #derive(purpose: string, directory = this.#parts.registry.self.directory): Uint8Array {
    const { keys, ports: { hash } } = this.#parts.node;
    const text = utf8(`${keys?.privateKey()} ${directory} ${purpose}`);
    return hash.sha256(hash.sha256(text));
  }
}
