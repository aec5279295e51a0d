/**
 * Holds the newest member registry that this node knows. The registry determines which peers to
 * dial, at which addresses, and with which keys. Until the cluster has a registry, these come from
 * the configuration.
 *
 * Invariant N6: a peer gets a link only if it uses the data directory that is recorded for its
 * name. If none is recorded yet, it must use the first one that was seen under that name. A node
 * with another directory has forgotten votes and acknowledgements that others rely on.
 */

import {
  type Address,
  bytesEqual,
  isSameAddress,
  isSameLocation,
  locationText,
  peerAddressOf,
  type PublicKeyBytes,
  shellWord,
} from "../../base/mod.ts";
import type { KvState } from "../../state/kv/mod.ts";
import {
  decodeRegistry,
  encodeRegistry,
  entryOf,
  hasMember,
  isAwaitingReadmission,
  isClusterReplacedNotice,
  isFounderSlotTakenByOther,
  type MemberRegistry,
  PREDECESSOR_CLUSTER_RECORD,
  type PredecessorCluster,
  type RegistryEntry,
  registryFromBackup,
  type StoredRegistry,
  storedRegistry,
} from "../../consensus/members/mod.ts";
import type { KeysByNode, PeerAddresses, Refusal } from "../../consensus/peers/mod.ts";
import {
  findMemberById,
  type Member,
  type Membership,
  type NodeId,
} from "../../consensus/raft/mod.ts";
import { type Identity, SideFile } from "../../storage/mod.ts";
import type { NodeOptions } from "../core/options.ts";

const STORE_RETRY_MS = 1_000;

/**
 * Which public keys each founder may use, according to the key files of the other connected
 * founders. A key is `granted` if most of them list it, and `revoked` if most of them do not.
 */
export type GrantedAndRevokedKeys = { readonly granted: KeysByNode; readonly revoked: KeysByNode };

export class LocalRegistry {
  readonly self: Member;
  /** The id of the cluster, in hexadecimal. */
  readonly cluster: string;
  /** Called when peers, addresses or keys may have changed. */
  onChange = (): void => {};
  /**
   * The old cluster's member registry, found in the backup from which this node was restored. Null
   * if there was no restore, or the node already knew a registry of the new cluster at its start.
   */
  readonly inherited: StoredRegistry | null;
  readonly file: SideFile;
  readonly #node: NodeOptions;
  #newest: MemberRegistry | null = null;
  /** The notice that this node was removed, which has the form of a registry without entries. */
  #removal: MemberRegistry | null = null;
  #applied: StoredRegistry | null = null;
  #predecessor: PredecessorCluster | null = null;
  #verdicts: GrantedAndRevokedKeys = { granted: new Map(), revoked: new Map() };
  #recordsVersion = -1;
  #storedRevision = 0;
  #rejectedRevision = -1;
  #storing: Promise<void> | null = null;
  #storeAt = 0;
  #keysInFiles: KeysByNode;
  /** The addresses at which members have answered a search, by data directory. */
  readonly #found = new Map<string, Address>();

  constructor(node: NodeOptions, identity: Identity, state: KvState) {
    this.#node = node;
    this.self = { id: node.self, directory: identity.directory.toHex() };
    this.cluster = identity.cluster.toHex();
    this.#keysInFiles = node.keys?.authorised ?? new Map();
    this.file = new SideFile({ ...node.ports, path: node.directory }, "members");
    this.#load();
    this.follow(state);
    this.inherited = this.#newest === null ? registryFromBackup(state, this.cluster) : null;
  }

  /** The newest known member registry. After this node's removal, the last one that listed it. */
  get newest(): MemberRegistry | null {
    return this.#newest;
  }

  /** The member registry in the applied state. It may be older than `newest`. */
  get applied(): StoredRegistry | null {
    return this.#applied;
  }

  /** The cluster from whose backup this one was restored, or null. */
  get predecessor(): PredecessorCluster | null {
    return this.#predecessor;
  }

  /** Whether this node's cluster was replaced by one that was restored from its data. */
  get isSucceeded(): boolean {
    return this.#removal !== null && isClusterReplacedNotice(this.#removal);
  }

  get keysInFiles(): KeysByNode {
    return this.#keysInFiles;
  }

  get storedRevision(): number {
    return this.#storedRevision;
  }

  /** All members; without a registry, those of the configuration. */
  get entries(): readonly RegistryEntry[] {
    if (this.#newest !== null) return this.#newest.entries;
    const founder = { directory: "", desiredRole: "voter", isFounder: true, version: "" } as const;
    return this.#node.members.map(({ id, location }) => (
      { id, ...founder, location, keys: this.#keysInFiles.get(id) ?? [] }
    ));
  }

  get hasJoined(): boolean {
    return entryOf(this.#newest, this.self.id)?.isFounder === false;
  }

  /** The error message if this node was removed, or a restore replaced its cluster. Else null. */
  get removal(): string | null {
    if (this.#removal === null) return null;
    const { self, clusterName, directory } = this.#node;
    if (this.isSucceeded) {
      return `${clusterName} was restored or recovered, and ${self} still has the data of the old ` +
        `cluster in ${directory}; move that aside, and add ${self} again with "keva member invite"`;
    }
    return `${self} was removed from ${clusterName} at revision ${this.#removal.revision} and ` +
      `cannot return with its data in ${directory}; to add it again, use a new invitation and an ` +
      "empty data directory";
  }

  /** Adopts the member registry in `state` if it has changed. Call it after applying entries. */
  follow(state: KvState): void {
    if (state.recordsVersion === this.#recordsVersion) return;
    this.#recordsVersion = state.recordsVersion;
    const applied = storedRegistry(state, this.cluster);
    if (applied === null) return;
    const isSame = applied.revision === this.#applied?.revision;
    // The registry can change without getting a new revision: revoking a token cancels the
    // invitations made with that token. So `#applied` is updated even if `isSame`.
    this.#applied = applied;
    if (isSame) return;
    this.#predecessor = PREDECESSOR_CLUSTER_RECORD.get(state) ?? null;
    if (this.#take(applied)) return;
    // `#newest` may have come from a peer with a forked log, and differ from `applied` although the
    // revisions are equal. So the registry from this node's own log replaces it.
    if (applied.revision === this.#newest?.revision && hasMember(applied, this.self)) {
      this.#newest = applied;
    }
    this.onChange(); // the keys of invited nodes may have changed
  }

  /** Drops `registry`, which came from a forked log, and goes back to the applied registry. */
  reject(registry: MemberRegistry): void {
    this.#rejectedRevision = registry.revision;
    this.#newest = this.#applied;
    this.onChange();
  }

  /** Adopts a peer's member registry if it is newer than this node's. Returns whether it was. */
  learn(registry: MemberRegistry): boolean {
    // Ignore the placeholder registry that a restored node sends while it waits to rejoin. If a
    // founder adopted it, the founder would think that the cluster exists, and never bootstrap.
    return !isAwaitingReadmission(registry) && registry.revision !== this.#rejectedRevision &&
      this.#take(registry);
  }

  #take(registry: MemberRegistry): boolean {
    const known = this.#newest;
    if (this.#removal !== null) return false;
    const isNewer = known === null ||
      (isAwaitingReadmission(known)
        ? hasMember(registry, this.self) && !isAwaitingReadmission(registry)
        : registry.origin === known.origin && registry.revision > known.revision);
    if (!isNewer) return false;
    if (
      !hasMember(registry, this.self) && isFounderSlotTakenByOther(known, registry, this.self.id)
    ) {
      return false;
    }
    if (hasMember(registry, this.self)) this.#newest = registry;
    else if (known !== null || registry.entries.length === 0) {
      this.#removal = { ...registry, entries: [] };
    } else return false; // this node has not been a member, for example after its disk was emptied
    for (const directory of this.#found.keys()) {
      if (!registry.entries.some((one) => one.directory === directory)) {
        this.#found.delete(directory);
      }
    }
    this.onChange();
    return true;
  }

  /** Records the address at which a call has found `member`. The registry may list an older one. */
  found(member: Member, address: Address): void {
    if (this.#newest === null || !hasMember(this.#newest, member)) return;
    const before = this.#found.get(member.directory);
    if (before !== undefined && isSameAddress(before, address)) return;
    this.#found.set(member.directory, address);
    this.onChange();
  }

  setKeysInFiles(authorised: KeysByNode): void {
    this.#keysInFiles = authorised;
    this.onChange();
  }

  setVerdicts(verdicts: GrantedAndRevokedKeys): void {
    this.#verdicts = verdicts;
    this.onChange();
  }

  /** The addresses to dial for each peer. The configured one may be outdated, so it comes last. */
  get peers(): PeerAddresses {
    const others = this.entries.filter(({ id }) => id !== this.self.id);
    return new Map(others.map(({ id, directory, location }) => {
      const configured = this.#node.members.find((member) => member.id === id)?.location;
      const all = [
        this.#found.get(directory),
        peerAddressOf(location),
        configured && peerAddressOf(configured),
      ].filter((one) => one !== undefined);
      return [id, all.filter((one, at) => at === all.findIndex((o) => isSameAddress(o, one)))];
    }));
  }

  /**
   * The public keys with which each member may connect. Their source depends on the member:
   * - A founder: the key files that the operator maintains. Deleting a key there revokes it. If
   *   this node joined later, it goes by the member registry and by peers' reports of those files.
   * - A member that joined later: the member registry.
   *
   * If the registry lists no key for a member, as just after authentication is turned on, this
   * node's own key files apply.
   */
  get authorised(): KeysByNode {
    const { granted, revoked } = this.#verdicts;
    return new Map(this.entries.map(({ id, isFounder, keys }) => {
      const inFiles = this.#keysInFiles.get(id) ?? [];
      if (isFounder && !this.hasJoined) return [id, inFiles];
      const known = keys.length === 0 ? inFiles : keys;
      if (!isFounder) return [id, known];
      // The order matters: a link tries a peer's keys from last to first. `known` goes last,
      // because it ends with the peer's newest key.
      return [id, [
        ...withoutKeys(granted.get(id) ?? [], known),
        ...withoutKeys(known, revoked.get(id)),
      ]];
    }));
  }

  /**
   * Whether member `id` could still connect with `key` if no key file listed it. This is true if
   * `key` is the member's newest key in the registry, and its peers trust the registry for it. They
   * do so for a member that joined by invitation, and for a founder whose peers all joined that
   * way. An invited node gets false for its own key.
   */
  keepsTrusting(id: NodeId, key: PublicKeyBytes): boolean {
    const entry = entryOf(this.#newest, id);
    const current = entry?.keys.at(-1);
    if (entry === undefined || current === undefined || !bytesEqual(current, key)) return false;
    if (!entry.isFounder) return id !== this.self.id;
    const others = this.entries.filter((one) => one !== entry);
    return others.length > 0 && others.every(({ isFounder }) => !isFounder);
  }

  /**
   * The public keys of non-members that may call this node. Invited nodes call in order to join.
   * Removed nodes, and nodes of the old cluster after a restore, call and are told to stop.
   */
  get guests(): PublicKeyBytes[] {
    const { invitations = [], removed = [] } = this.#applied ?? {};
    return [...invitations, ...removed, this.#predecessor ?? { keys: [] }].flatMap((one) =>
      one.keys
    );
  }

  /** Why a connecting node is refused, for the logs of both nodes. Null if it is accepted. */
  checkMember({ id, directory }: Member, membership: Membership): Refusal | null {
    const member = this.#newest === null
      ? findMemberById(membership, id)
      : entryOf(this.#newest, id);
    if (member === undefined) {
      return { code: "other", reason: `${id} is no member of this cluster` };
    }
    if (member.directory === "" || member.directory === directory) return null;
    const reason =
      `${id} is bound to data directory ${member.directory}, not ${directory}: its data was ` +
      `lost, or it was started on the wrong directory, or another process uses its name; read "A node ` +
      `lost its data" in docs/runbooks.md before you run "keva member replace ${shellWord(id)}"`;
    return { code: "otherDirectory", reason };
  }

  /** Describes where the member registry differs from the configured nodes. */
  get contradictions(): string[] {
    const { members } = this.#node;
    const wrong = members.flatMap(({ id, location }) => {
      if (id === this.self.id || this.#newest === null) return [];
      const entry = entryOf(this.#newest, id);
      if (entry === undefined) return [`${id} is no member`];
      if (isSameLocation(entry.location, location)) return [];
      return [`${id} is at ${locationText(entry.location)}`];
    });
    if (this.hasJoined) return wrong; // a joined node's keva.toml lists no founders
    const missing = this.entries.filter(({ id, isFounder }) =>
      isFounder && !members.some((member) => member.id === id)
    );
    return [...wrong, ...missing.map(({ id }) => `${id} is a member too`)];
  }

  /** Writes the newest registry to disk if needed. Call it regularly, as a write may fail. */
  store(): void {
    const { ports } = this.#node;
    const registry = this.#removal ?? this.#newest;
    if (registry === null || registry.revision === this.#storedRevision) return;
    if (this.#storing !== null || ports.clock.now() < this.#storeAt) return;
    this.#storing = this.file.store(encodeRegistry(registry)).then(
      (written) => {
        this.#storing = null;
        if (written.ok) return void (this.#storedRevision = registry.revision);
        this.#storeAt = Math.max(this.#storeAt, ports.clock.now() + STORE_RETRY_MS);
        ports.log.debug("member registry not stored", { reason: written.error.reason });
      },
    );
  }

  /** Stops writing the file `members`. Await it before unlocking the data directory. */
  async close(): Promise<void> {
    this.#storeAt = Infinity;
    await this.#storing;
  }

  /**
   * Loads the stored member registry. A damaged file is ignored, because the snapshot or another
   * node usually has a registry too.
   */
  #load(): void {
    const { ports } = this.#node;
    const read = this.file.found;
    if (!read.ok) {
      return ports.log.warn("file ignored", { path: read.error.path, reason: read.error.reason });
    }
    const registry = read.value && decodeRegistry(read.value);
    if (registry?.ok && this.#take(registry.value)) this.#storedRevision = registry.value.revision;
  }
}

export function withoutKeys(
  keys: readonly PublicKeyBytes[],
  others: readonly PublicKeyBytes[] = [],
): PublicKeyBytes[] {
  return keys.filter((key) => !others.some((other) => bytesEqual(key, other)));
}
