/**
 * The keys with which nodes authenticate each other: reloads them from their files, applies them to
 * the links between nodes, and reports their state.
 */

import {
  bytesEqual,
  err,
  type Hash,
  listText,
  type Log,
  ok,
  type RefreshFiles,
  type Result,
  type SecureEndpoint,
  shellWord,
} from "../../../base/mod.ts";
import { fingerprint, type PublicKey, publicKeyLine } from "../../../model/keys/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { KeysView, KeyView } from "../../../model/wire/mod.ts";
import { refusal, type ServiceError } from "../errors.ts";

/** A key that authenticates `node`. */
export type NodeKey = { readonly node: string; readonly key: PublicKey };

/** Reads all authorised keys. */
export type AuthorisedKeysLoader = () => Result<readonly NodeKey[], string>;

export type LocalNodeKeyPair = { readonly privateKeyPem: string; readonly own: PublicKey };

/** This node's own key, with functions that read it and the authorised keys again. */
export type ReloadableNodeKeys = LocalNodeKeyPair & {
  readonly ownSource: () => Result<LocalNodeKeyPair, string>;
  readonly source: AuthorisedKeysLoader;
  /** Reads the key files into memory before a reload, so that the reload does not block on disk. */
  readonly refresh?: RefreshFiles;
};

export type KeyRingOptions = Omit<ReloadableNodeKeys, "privateKeyPem"> & {
  /** Whether the member registry has this node's key before it joins, so no file need list it. */
  readonly isKeyInRegistry?: boolean;
  readonly endpoint: Pick<SecureEndpoint, "use">;
  readonly replica: Replica;
  readonly hash: Hash;
  readonly log: Log;
  /** The authorised keys when the node started. */
  readonly authorised: readonly NodeKey[];
};

type Links = ReturnType<Replica["linkKeys"]>;

export class KeyRing {
  readonly #options: KeyRingOptions;
  #authorised: readonly NodeKey[];
  /** Keys that were deleted from the files, but stay valid because the member registry has them. */
  #stillTrusted: readonly NodeKey[] = [];
  #own: PublicKey;

  constructor(options: KeyRingOptions) {
    this.#options = options;
    this.#own = options.own;
    this.#authorised = options.authorised;
    this.#warnIfUnlisted();
  }

  /**
   * Reloads the authorised keys, then this node's own key. What cannot be read stays as it was. A
   * new own key must be authorised here too; otherwise the other nodes would probably refuse this
   * one.
   */
  async reload(): Promise<Result<void, ServiceError>> {
    const { replica, source, ownSource, refresh } = this.#options;
    if (refresh !== undefined) await refresh(() => void this.reload());
    const read = source();
    if (!read.ok) return this.#reloadFailed(read.error);
    const before = this.#authorised;
    this.#authorised = read.value;
    replica.authorise(groupKeysByNode(read.value));
    this.#audit("key authorised", without(read.value, before));
    const deleted = without([...this.#stillTrusted, ...before], read.value);
    this.#stillTrusted = deleted.filter(({ node, key }) => replica.keepsTrusting(node, key.bytes));
    this.#audit("key revoked", without(without(before, read.value), this.#stillTrusted));
    // The node's own key is reloaded last, so that an error in it cannot hold up a revocation.
    const changed = this.#changeOwn(ownSource());
    this.#warnIfUnlisted();
    return changed.ok ? this.#reportStillTrusted() : changed;
  }

  #reportStillTrusted(): Result<void, ServiceError> {
    const nodes = [...new Set(this.#stillTrusted.map(({ node }) => node))];
    if (nodes.length === 0) return ok();
    const reason = `the key of ${listText(nodes)} is not in the files any more, but the cluster ` +
      "takes it from its member list; put it back if that was a mistake, or remove the node " +
      `for good with "keva member remove ${nodes.map(shellWord).join(" ")}"`;
    this.#options.log.error("key not revoked", { reason });
    return err(refusal("keysInvalid", `${reason}.`));
  }

  #changeOwn(read: Result<LocalNodeKeyPair, string>): Result<void, ServiceError> {
    if (!read.ok) return this.#reloadFailed(read.error);
    const { own } = read.value;
    if (bytesEqual(own.bytes, this.#own.bytes)) return ok();
    if (!this.#isListed(this.#authorised, own)) {
      return this.#reloadFailed(
        `the new key of ${this.#options.replica.id} is not authorised here`,
      );
    }
    void this.#change(read.value);
    return ok();
  }

  #reloadFailed(reason: string): Result<void, ServiceError> {
    this.#options.log.error("keys not reloaded", { reason });
    return err(refusal("keysInvalid", `${reason}; the previous keys stay in use.`));
  }

  /**
   * Switches to a new key of this node. The old one stays valid while it is listed as authorised.
   */
  async #change({ privateKeyPem, own }: LocalNodeKeyPair): Promise<void> {
    const { replica, endpoint, log } = this.#options;
    this.#own = own;
    await replica.announceKey(own.bytes);
    if (this.#own !== own) return; // the key was replaced again meanwhile
    await endpoint.use(privateKeyPem);
    replica.renewLinks();
    log.info("own key changed", { key: this.#fingerprint(own) });
  }

  view(): KeysView {
    const { replica } = this.#options;
    const { authorised = new Map(), peers, refused } = replica.linkKeys();
    const inUse = [...authorised].flatMap(([node, keys]: [string, readonly Uint8Array[]]) =>
      keys.map((bytes) => ({ node, key: { bytes, comment: node } }))
    );
    const own = this.#options.isKeyInRegistry ? [{ node: replica.id, key: this.#own }] : [];
    const inFiles = replica.hasJoined
      ? []
      : [...without(own, this.#authorised), ...this.#authorised];
    return {
      node: replica.id,
      keyed: true,
      own: publicKeyLine(this.#own),
      authorised: [...inFiles, ...without(inUse, inFiles)].map(({ node, key }) => ({
        node,
        fingerprint: this.#fingerprint(key),
        state: this.#stateOf(node, key, peers),
      })),
      links: peers.map(({ id, isUp, trouble }) => ({ node: id, up: isUp, trouble })),
      refused,
    };
  }

  #stateOf(node: string, key: PublicKey, peers: Links["peers"]): KeyView["state"] {
    const { replica } = this.#options;
    if (node === replica.id) return bytesEqual(key.bytes, this.#own.bytes) ? "own" : "absent";
    const peer = peers.find(({ id }) => id === node);
    if (peer === undefined) return "unknown";
    const isUsed = [peer.proven, peer.dialed].some((one) => one && bytesEqual(one, key.bytes));
    return isUsed ? "proven" : "absent";
  }

  /** Warns if other nodes with the same list of keys would refuse this node. */
  #warnIfUnlisted(): void {
    if (this.#isListed(this.#authorised, this.#own)) return;
    const fields = { key: publicKeyLine(this.#own) };
    this.#options.log.warn("this node's own key is not among the authorised ones", fields);
  }

  #isListed(keys: readonly NodeKey[], own: PublicKey): boolean {
    const { id, hasJoined } = this.#options.replica;
    // No file need list the key if other nodes get it from the replicated member registry.
    if (hasJoined || this.#options.isKeyInRegistry) return true;
    return keys.some(({ node, key }) => node === id && bytesEqual(key.bytes, own.bytes));
  }

  #audit(event: string, keys: readonly NodeKey[]): void {
    for (const { node, key } of keys) {
      this.#options.log.info(event, { peer: node, key: this.#fingerprint(key) });
    }
  }

  #fingerprint(key: PublicKey): string {
    return fingerprint(this.#options.hash, key);
  }
}

/** Groups keys by their node, as the connections between nodes need them. */
export function groupKeysByNode(keys: readonly NodeKey[]): Map<string, Uint8Array[]> {
  const nodes = new Map<string, Uint8Array[]>();
  for (const { node, key } of keys) nodes.set(node, [...nodes.get(node) ?? [], key.bytes]);
  return nodes;
}

function without(keys: readonly NodeKey[], others: readonly NodeKey[]): NodeKey[] {
  return keys.filter(({ node, key }) =>
    !others.some((one) => one.node === node && bytesEqual(one.key.bytes, key.bytes))
  );
}
