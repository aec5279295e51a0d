/**
 * A new node asks the cluster to admit it, and makes its data directory. Afterwards it starts like
 * any other node, and the leader sends it the data. It asks on the port for nodes, with the keys in
 * its invitation, so it needs neither a token nor a certificate authority.
 */

import {
  type Address,
  err,
  hostAndPort,
  limits,
  listenFailureText,
  NetworkError,
  type NodeLocation,
  ok,
  peerAddressOf,
  printableText,
  type PublicKeyBytes,
  type Result,
  type SecureEndpoint,
  sleep,
} from "../../../base/mod.ts";
import { LEVELS } from "../../../model/mod.ts";
import {
  decodeMemberRpc,
  encodeMemberRpc,
  encodeRegistry,
  hasMember,
  type Invitation,
  type JoinConflictKind,
  type MemberRegistry,
} from "../../../consensus/members/mod.ts";
import {
  answerProbes,
  capacityOf,
  clusterId,
  type MemorySettings,
  nameTakenText,
  ownQuota,
  type Ports,
  resolveSeed,
  type Seed,
  SEED_WARNING,
  seedText,
  type StartError,
} from "../../../node/mod.ts";
import {
  call,
  KeyedTransport,
  type PeerConnection,
  PlainTransport,
  type SelfIdentity,
} from "../../../consensus/peers/mod.ts";
import {
  deriveClusterId,
  describeStorageError,
  type JoiningDirectory,
  openJoiningDirectory,
} from "../../../storage/mod.ts";

export type JoinOptions = {
  readonly ports: Ports;
  /** For an invitation that names no node, the caller has filled in the name of this node. */
  readonly invitation: Invitation;
  readonly directory: string;
  readonly location: NodeLocation;
  /** Where to listen, if that differs from `location`. */
  readonly listen?: Address;
  /** Further places to ask, besides the members that the invitation names. */
  readonly seeds?: readonly Seed[];
  readonly version: string;
  readonly isSpare: boolean;
  readonly storage?: MemorySettings | undefined;
  /**
   * This node's public key, and the endpoint that dials with the invitation's key. Absent without
   * keys.
   */
  readonly keys?: { readonly own: PublicKeyBytes; readonly invited: SecureEndpoint };
  readonly timeoutMs: number;
};

/** Why a join failed. With `conflict`, the node may be admitted under another name or address. */
export type JoinError = StartError & { readonly conflict?: JoinConflictKind };

/**
 * A failed attempt to join. `isFinal` means that another would fail too, and `isSent` that the
 * cluster may have admitted this node anyway.
 */
type Miss = JoinError & { readonly isFinal: boolean; readonly isSent: boolean };
type Contact = {
  readonly address: Address;
  readonly keys: readonly PublicKeyBytes[];
  readonly seed?: Seed;
};

type Search = Pick<JoinOptions, "ports" | "invitation" | "seeds" | "timeoutMs"> & {
  /** The `peerPort` is used for seeds (DNS names of members) that have no port. */
  readonly location: Pick<NodeLocation, "peerPort">;
};

const RETRY_MS = 250;

/** Joins a cluster. Succeeds at once if this node has already joined with this invitation. */
export async function joinCluster(options: JoinOptions): Promise<Result<void, JoinError>> {
  const { ports, directory: path, invitation: { clusterName, epoch, name: node } } = options;
  const cluster = clusterId(ports.hash, clusterName);
  const place = { ...ports, path, cluster, epoch, node };
  const opened = await openJoiningDirectory(place, ports.hash.sha256(options.invitation.secret));
  if (!opened.ok) return err({ reason: describeStorageError(opened.error) });
  const directory = opened.value;
  const self = {
    id: node,
    cluster: deriveClusterId(place),
    directory: directory.id,
    boot: 0,
    levels: LEVELS,
  };
  try {
    return directory.isComplete ? ok() : await join(options, self, directory);
  } finally {
    directory.release();
  }
}

async function join(
  options: JoinOptions,
  self: SelfIdentity,
  directory: JoiningDirectory,
): Promise<Result<void, JoinError>> {
  const admitted = await whileListening(options, self, () => askAll(options, self));
  if (admitted.ok) {
    const made = await directory.complete(encodeRegistry(admitted.value));
    return made.ok ? ok() : err({ reason: describeStorageError(made.error) });
  }
  const { reason, isSent, conflict } = admitted.error;
  if (!isSent) directory.abandon();
  const doubt = `; ${self.id} may have been admitted, so repeat this with the same data directory`;
  return err({ reason: isSent ? reason + doubt : reason, ...conflict && { conflict } });
}

async function whileListening(
  { ports, location, listen = peerAddressOf(location) }: JoinOptions,
  self: SelfIdentity,
  work: () => Promise<Result<MemberRegistry, Miss>>,
): Promise<Result<MemberRegistry, Miss>> {
  try {
    const listener = await answerProbes(ports, listen, self.directory);
    return await work().finally(() => listener.close());
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    const reason = `cannot listen for the other nodes: ${listenFailureText(error)}`;
    const conflict = error.code === "inUse" && { conflict: "address" } as const;
    return err({ reason, isFinal: true, isSent: false, ...conflict });
  }
}

/** Asks one member after the other, until one has decided or the time is over. */
async function askAll(
  options: JoinOptions,
  self: SelfIdentity,
): Promise<Result<MemberRegistry, Miss>> {
  const { ports: { clock }, invitation: { clusterName }, timeoutMs } = options;
  const giveUpAt = clock.now() + timeoutMs;
  const unresolved = new Set<string>();
  let isSent = false;
  while (true) {
    const misses: Miss[] = [];
    for (const contact of await contactsOf(options, unresolved)) {
      const answer = await ask(options, self, contact);
      if (answer.ok) return answer;
      // A member's final refusal ends the search. A refused handshake does not, because another
      // node may now have that member's address.
      if (answer.error.isFinal && answer.error.isSent) return err({ ...answer.error, isSent });
      isSent ||= answer.error.isSent;
      const seed = contact.seed === undefined ? "" : `seed ${seedText(contact.seed)}: `;
      misses.push({ ...answer.error, reason: seed + answer.error.reason });
    }
    if (misses.every(({ isFinal }) => isFinal) || clock.now() >= giveUpAt) {
      const reasons = [...new Set(misses.map(({ reason }) => reason)), ...unresolved].join("; ");
      const reason = `no member of ${clusterName} has admitted ${self.id} (${reasons})`;
      return err({ reason, isFinal: true, isSent });
    }
    await sleep(clock, RETRY_MS);
  }
}

/** The address of this machine from which it reaches a member. */
export async function findOwnAddress(search: Search): Promise<Result<string, StartError>> {
  const { ports: { clock, network }, invitation: { clusterName }, timeoutMs } = search;
  const giveUpAt = clock.now() + timeoutMs;
  const problems = new Set<string>();
  while (true) {
    for (const { address } of await contactsOf(search, problems)) {
      try {
        const connection = await network.dial(address, limits.dialTimeoutMs);
        connection.close();
        return connection.local === undefined
          ? err({ reason: "the address of this machine is not known; give it with --address" })
          : ok(connection.local.host);
      } catch (error) {
        if (!(error instanceof NetworkError)) throw error;
        problems.add(error.reason);
      }
    }
    if (clock.now() >= giveUpAt) {
      const reasons = [...problems].join("; ");
      return err({ reason: `no member of ${clusterName} can be reached (${reasons})` });
    }
    await sleep(clock, RETRY_MS);
  }
}

/**
 * The addresses to ask: those in the invitation, then those of the seeds (DNS names). Seeds that
 * cannot be resolved are added to `unresolved`, and logged once.
 */
async function contactsOf(options: Search, unresolved: Set<string>): Promise<Contact[]> {
  const { ports, location, invitation: { contacts }, seeds = [] } = options;
  const keys = contacts.flatMap((contact) => contact.keys);
  const found = await Promise.all(seeds.map(async (seed) => {
    const addresses = await resolveSeed(ports.network, seed, location.peerPort);
    if (addresses.ok) return addresses.value.map((address) => ({ address, keys, seed }));
    if (!unresolved.has(addresses.error)) ports.log.warn(SEED_WARNING, { reason: addresses.error });
    unresolved.add(addresses.error);
    return [];
  }));
  return [
    ...contacts.map(({ location, keys }) => ({ address: peerAddressOf(location), keys })),
    ...found.flat(),
  ];
}

async function ask(
  options: JoinOptions,
  self: SelfIdentity,
  contact: Contact,
): Promise<Result<MemberRegistry, Miss>> {
  const { ports, invitation: { secret }, location, version, isSpare } = options;
  const where = hostAndPort(contact.address.host, contact.address.port);
  const stranger = `the node at ${where} is not of the cluster that this invitation is for`;
  const dialed = await dial(options, contact);
  if (!dialed.ok) {
    const isFinal = dialed.error.code === "denied";
    return err({ reason: isFinal ? stranger : dialed.error.reason, isFinal, isSent: false });
  }
  const keys = options.keys === undefined ? [] : [options.keys.own];
  const application = { kind: "application", secret, location, keys, version, isSpare } as const;
  const quota = ownQuota(options.storage ?? {}, capacityOf(options));
  const request = encodeMemberRpc({ ...application, quota });
  const answer = await call({ ports, self }, dialed.value, request);
  if (!answer.ok) {
    const { reason, refusal } = answer.error;
    // A member with this node's name refuses the handshake, which is reported as a name conflict.
    if (refusal?.code === "sameName") {
      return err({ reason: nameTakenText(self.id), isFinal: true, isSent: true, conflict: "name" });
    }
    return err({
      reason: `${where} ${reason}`,
      isFinal: refusal !== null,
      isSent: refusal === null,
    });
  }
  const decoded = decodeMemberRpc(answer.value.body);
  const message = decoded.ok ? decoded.value : undefined;
  if (message?.kind === "refusal") {
    return err({ reason: printableText(message.reason), isFinal: message.isFinal, isSent: true });
  }
  if (message?.kind === "conflict") {
    const reason = printableText(message.reason);
    return err({ reason, isFinal: true, isSent: true, conflict: message.what });
  }
  const own = { id: self.id, directory: self.directory.toHex() };
  if (message?.kind === "admission" && hasMember(message.registry, own)) {
    return ok(message.registry);
  }
  return err({ reason: `${where} gave no valid answer`, isFinal: false, isSent: true });
}

async function dial(
  { ports, keys, invitation: { name: self } }: JoinOptions,
  contact: Contact,
): Promise<Result<PeerConnection, NetworkError>> {
  const authorised = new Map([["contact", contact.keys]]);
  const transport = keys === undefined
    ? new PlainTransport(ports.network)
    : new KeyedTransport({ endpoint: keys.invited, self, authorised });
  try {
    return ok(await transport.dial(["contact"], contact.address, limits.dialTimeoutMs));
  } catch (error) {
    if (error instanceof NetworkError) return err(error);
    throw error;
  }
}
