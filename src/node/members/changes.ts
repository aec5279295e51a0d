/**
 * Handles requests to invite, admit, move and remove members. Any node can do so. It checks the
 * request against the member registry, and writes the change only if the registry is still the same
 * (invariant M3). The leader then updates Raft's membership (reconciler.ts), and each node updates
 * its links (local_registry.ts).
 *
 * Invariant M6: a request changes no member or invitation that is newer than what its caller knew.
 * So a late or repeated request does no harm.
 */

import {
  bytesEqual,
  err,
  hostAndPort,
  isSameLocation,
  isWildcard,
  limits,
  listText,
  locationText,
  type NodeLocation,
  ok,
  peerAddressOf,
  pollUntil,
  type Result,
  Secret,
  shellWord,
} from "../../base/mod.ts";
import {
  admissionRecordName,
  ANY_NODE_NAME,
  type Application,
  changeRegistryCommand,
  checkRemoval,
  entryOf,
  findInvitationAuthor,
  hasMember,
  invitationChangedSince,
  invitationText,
  isRevoked,
  type JoinConflictKind,
  type MemberRegistry,
  openInvitations,
  type PeerDiscoveryMessage,
  readmissionRecordName,
  type RegistryChange,
  type RegistryEntry,
  SECRET_BYTES,
  type StoredInvitation,
  type StoredRegistry,
} from "../../consensus/members/mod.ts";
import type { ReceivedCall } from "../../consensus/peers/mod.ts";
import { isVoter, type NodeId } from "../../consensus/raft/mod.ts";
import type { Removal } from "../../model/wire/mod.ts";
import { checkReadiness } from "../core/cluster_view.ts";
import { ownLocation } from "../core/options.ts";
import { failures } from "../core/failures.ts";
import type {
  MemberChangeOptions,
  MemberError,
  MemberOperationResult,
  MemberOperations,
  NewInvitation,
} from "../core/types.ts";
import {
  addMemberRegistryChange,
  checkInvitation,
  checkNewMember,
  findNameOrAddressConflict,
  inviteAgainHint,
  lackOfRoom,
} from "./admission.ts";
import type { Discovery } from "./discovery.ts";
import type { MemberParts } from "./parts.ts";
import { checkReachable } from "./probe.ts";

/** The change to make in the registry, null if none is needed, or why the request is refused. */
type Plan = Result<RegistryChange | null, MemberError>;

const POLL_MS = 20;
const CONTACTS_MAX = 3;

export class MemberChanges implements MemberOperations {
  readonly #parts: MemberParts;
  readonly #discovery: Discovery;

  constructor(parts: MemberParts, discovery: Discovery) {
    this.#parts = parts;
    this.#discovery = discovery;
  }

  invite(name: NodeId, options: MemberChangeOptions): MemberOperationResult<NewInvitation> {
    return this.#invite(name, options, (registry) => {
      if (stayingEntry(registry, name) === undefined) return ok(null);
      const replace = `"keva member replace ${shellWord(name)}"`;
      return refused(`${name} is a member already; choose another name, or run ${replace}`);
    });
  }

  inviteSeveral(count: number, options: MemberChangeOptions): MemberOperationResult<NewInvitation> {
    return this.#invite(ANY_NODE_NAME, { ...options, count }, () => ok(null));
  }

  async withdraw({ deadlineAt, asOf }: MemberChangeOptions): MemberOperationResult<void> {
    const changed = await this.#change(deadlineAt, (registry) => {
      const invitations = this.#withdrawn(registry, ANY_NODE_NAME);
      if (invitations.length === 0) return ok(null);
      if (!invitationChangedSince(registry, ANY_NODE_NAME, asOf)) return ok({ invitations });
      return refused(
        'the invitation was made or used after this request; look at "keva member list" before ' +
          "you repeat it",
      );
    });
    return changed.ok ? ok() : changed;
  }

  async replace(
    name: NodeId,
    options: MemberChangeOptions,
  ): MemberOperationResult<NewInvitation & Removal> {
    const invited = await this.#invite(name, options, async (registry) => {
      const entry = stayingEntry(registry, name);
      if (entry === undefined) return await this.#planRemoval(registry, name);
      if (invitationChangedSince(registry, name, options.asOf)) return newerThanRequest(name);
      if (await this.#isUp(name)) {
        return refused(
          `${name} is up; stop it first, or invite a node with another name and then remove ${name}`,
        );
      }
      if (!this.#isNewSuccessor(registry, entry)) return await this.#planRemoval(registry, name);
      const remove = `"keva member remove ${shellWord(name)}"`;
      const invite = `"keva member invite ${shellWord(name)}"`;
      return refused(
        `${name} was replaced already, and its successor has joined; start that node, or, if it is ` +
          `lost too, run ${remove} and ${invite}`,
      );
    });
    if (!invited.ok) return invited;
    return ok({ ...invited.value, ...await this.#untilRemoved(name, options.deadlineAt) });
  }

  inviteAnew(name: NodeId, options: MemberChangeOptions): MemberOperationResult<NewInvitation> {
    return this.#invite(name, options, async (registry) => {
      if (stayingEntry(registry, name) === undefined) return ok(null);
      if (await this.#isUp(name)) return refused(`another ${name} is a member, and is up`);
      return await this.#planRemoval(registry, name);
    });
  }

  /**
   * Whether the member replaces a removed member of the same name, and has not finished joining. To
   * finish, it must record its `version`. If its desired role is voter, it must also be promoted.
   */
  #isNewSuccessor(
    { removed }: StoredRegistry,
    { id, directory, version, desiredRole }: RegistryEntry,
  ): boolean {
    const isDue = desiredRole === "voter" && !isVoter(this.#parts.raft.membership, id, directory);
    return (version === "" || isDue) && removed.some((one) => one.id === id);
  }

  async remove(
    name: NodeId,
    { deadlineAt, asOf }: MemberChangeOptions,
  ): MemberOperationResult<Removal> {
    const changed = await this.#change(deadlineAt, async (registry) => {
      const invitations = this.#withdrawn(registry, name);
      const hasTarget = invitations.length > 0 || stayingEntry(registry, name) !== undefined;
      if (hasTarget && invitationChangedSince(registry, name, asOf)) return newerThanRequest(name);
      return invitations.length > 0 ? ok({ invitations }) : await this.#planRemoval(registry, name);
    });
    return changed.ok ? ok(await this.#untilRemoved(name, deadlineAt)) : changed;
  }

  async move(name: NodeId, to: NodeLocation, deadlineAt: number): MemberOperationResult<void> {
    const { node, registry } = this.#parts;
    // This node first calls the member at its new address, which lets the two reconnect. Only then
    // does it propose the change, because committing may need that member for a majority.
    const found = name === node.self
      ? { ...registry.self, location: ownLocation(node) }
      : await this.#discovery.visit([name], peerAddressOf(to));
    const changed = await this.#change(deadlineAt, (registry) => {
      const entry = entryOf(registry, name);
      if (entry === undefined) return unknown(registry, name);
      if (found?.directory !== entry.directory) {
        const address = hostAndPort(to.host, to.peerPort);
        return refused(`${name} does not answer at ${address}; start it with that address first`);
      }
      if (!isSameLocation(found.location, to) && !isWildcard(found.location.host)) {
        const own = locationText(found.location);
        return refused(
          `${name} is configured for ${own}; use that address, or change its keva.toml`,
        );
      }
      return ok(
        isSameLocation(entry.location, to) ? null : { entries: [{ ...entry, location: to }] },
      );
    });
    return changed.ok ? ok() : changed;
  }

  /** Adds a new node and uses up its invitation, in one command. */
  async admit(
    caller: ReceivedCall,
    application: Application,
  ): MemberOperationResult<MemberRegistry> {
    const { node: { ports, self, clusterName }, steadyTimeMs } = this.#parts;
    const { id, directory } = caller;
    const { secret, location } = application;
    const hash = ports.hash.sha256(secret).toHex();
    return await this.#change(ports.clock.now() + limits.requestTimeoutMs, async (registry) => {
      const invitation = registry.invitations.find((one) =>
        one.hash === hash && (one.name === id || one.name === ANY_NODE_NAME)
      );
      if (invitation === undefined) {
        return refused(
          `${self} of ${clusterName} does not know this invitation; ${inviteAgainHint(id)}`,
        );
      }
      const isUnnamed = invitation.name === ANY_NODE_NAME;
      const usedHash = isUnnamed ? admissionRecordName(ports.hash, hash, directory) : hash;
      const used = registry.invitations.find((one) => one.hash === usedHash);
      const isRepeated = used?.usedBy?.directory === directory && hasMember(registry, caller);
      if (isRepeated) return ok(null); // the first answer was lost
      const refusal = checkInvitation(invitation, steadyTimeMs()) ??
        checkNewMember(registry, caller) ??
        lackOfRoom(this.#parts.state(), id, application.quota);
      if (refusal !== null) return refused(refusal);
      const conflict = findNameOrAddressConflict(registry, id, location);
      if (conflict !== null) {
        return refused(conflict.reason, isUnnamed ? conflict.what : undefined);
      }
      if (entryOf(registry, id) !== undefined) return busy(`the old ${id} is still being removed`);
      const unreached = await checkReachable(ports, peerAddressOf(location), directory);
      if (unreached !== null) {
        return refused(
          `${self} cannot reach ${id} at ${hostAndPort(location.host, location.peerPort)} ` +
            `(${unreached}); check the address and the firewall, and use the invitation again`,
        );
      }
      if (!isUnnamed) return ok(addMemberRegistryChange(caller, invitation, application));
      const own = { hash: usedHash, name: id, expiresMs: 0, keys: [], usedBy: null };
      const { entries, invitations } = addMemberRegistryChange(caller, own, application);
      const rest = { ...invitation, count: (invitation.count ?? 1) - 1 };
      // Open invitations for this name are withdrawn, because they would admit a second member of
      // that name.
      return ok({ entries, invitations: [...invitations, rest, ...this.#withdrawn(registry, id)] });
    });
  }

  /**
   * Admits a member of the old cluster to the restored cluster. The caller must have been restored
   * from the same backup as the founders.
   */
  readmit(
    caller: ReceivedCall,
    { location, registry: theirs }: PeerDiscoveryMessage,
  ): MemberOperationResult<MemberRegistry> {
    const { node: { ports: { clock, hash }, self }, steadyTimeMs } = this.#parts;
    const { id, key } = caller;
    return this.#change(clock.now() + limits.requestTimeoutMs, (registry) => {
      const invitation = registry.invitations.find((one) =>
        one.hash === readmissionRecordName(hash, id)
      );
      const isProven = key === null || invitation?.keys.some((one) => bytesEqual(one, key));
      if (invitation === undefined || !isProven) {
        return refused(`${self} does not expect ${id} with this key; ${inviteAgainHint(id)}`);
      }
      if (hasMember(registry, caller)) return ok(null); // the first answer was lost
      const refusal = checkInvitation(invitation, steadyTimeMs()) ??
        checkNewMember(registry, caller) ??
        findNameOrAddressConflict(registry, id, location)?.reason ?? null;
      if (refusal !== null) return refused(refusal);
      const isSpare = entryOf(theirs, id)?.desiredRole === "spare";
      return ok(
        addMemberRegistryChange(caller, invitation, {
          location,
          keys: key === null ? [] : [key],
          isSpare,
        }),
      );
    });
  }

  /**
   * Creates an invitation for `name`, and withdraws earlier ones for that name. `plan` can refuse
   * the request, or return further registry changes to commit in the same command.
   */
  async #invite(
    name: NodeId,
    { deadlineAt, asOf, author, count }: MemberChangeOptions & { readonly count?: number },
    plan: (registry: StoredRegistry) => Plan | Promise<Plan>,
  ): MemberOperationResult<NewInvitation> {
    const { node, epoch, steadyTimeMs, state } = this.#parts;
    const { ports: { random, hash }, clusterName, sharedSettings: settings = {} } = node;
    const secret = random.bytes(SECRET_BYTES);
    const keys = node.keys === undefined ? [] : [node.keys.publicKeyOf(secret)];
    const by = author === null ? undefined : findInvitationAuthor(state(), author);
    const signed = by && { author: by };
    const stored = { hash: hash.sha256(secret).toHex(), name, keys, usedBy: null, ...signed };
    let expiresMs = 0;
    const changed = await this.#change(deadlineAt, async (registry) => {
      const planned = await plan(registry);
      if (!planned.ok) return planned;
      if (invitationChangedSince(registry, name, asOf)) {
        const whom = name === ANY_NODE_NAME ? "a number of nodes" : name;
        return failed("outdated", `The invitations for ${whom} have changed since the request`);
      }
      if (by && isRevoked(state(), by)) {
        return refused("the token or certificate of this request was revoked");
      }
      if (this.#contacts(registry).length === 0) {
        return refused(
          "no member has an address that a new node could reach; set one in keva.toml, and put " +
            "0.0.0.0 into network.listen",
        );
      }
      expiresMs = Math.floor(steadyTimeMs()) + limits.invitationMs;
      const invitation = { ...stored, expiresMs, ...count !== undefined && { count } };
      const ended = [...planned.value?.invitations ?? [], ...this.#withdrawn(registry, name)];
      return ok({ ...planned.value, invitations: [...ended, invitation] });
    });
    if (!changed.ok) return changed;
    const contacts = this.#contacts(changed.value);
    const text = invitationText(hash, { clusterName, name, epoch, secret, contacts, settings });
    expiresMs += state().timeSetting.correctionMs;
    return ok({ name, invitation: new Secret(text), expiresMs });
  }

  /** Whether the member runs. The leader is asked too, in case only our link is down. */
  async #isUp(name: NodeId): Promise<boolean> {
    const { ask, raft: { leader } } = this.#parts;
    const [own, leaders] = await Promise.all([ask(name), leader ? ask(leader) : undefined]);
    return own !== undefined || leaders?.linked.includes(name) === true;
  }

  /**
   * The members that an invitation tells the new node to contact. This node comes first, because it
   * is sure to know the invitation. Connected members come next.
   */
  #contacts({ entries }: MemberRegistry): RegistryEntry[] {
    const { node, links } = this.#parts;
    const rank = ({ id }: RegistryEntry) => id === node.self ? 0 : links.isUp(id) ? 1 : 2;
    return entries.filter(({ desiredRole, location }) =>
      desiredRole !== "leaving" && !isWildcard(location.host)
    )
      .sort((a, b) => rank(a) - rank(b)).slice(0, CONTACTS_MAX);
  }

  #withdrawn(registry: StoredRegistry, name: NodeId): StoredInvitation[] {
    // Expired invitations are withdrawn too, because a node with a slow clock could still accept
    // them. Asking for those that are open at time 0 includes them.
    return openInvitations(registry, 0).filter((one) => one.name === name)
      .map((one) => ({ ...one, expiresMs: 0 }));
  }

  async #planRemoval(registry: StoredRegistry, name: NodeId): Promise<Plan> {
    const { node, raft, ask } = this.#parts;
    const entry = entryOf(registry, name);
    if (entry === undefined) {
      const wasKnown = registry.removed.some(({ id }) => id === name) ||
        registry.invitations.some((one) => one.name === name);
      return wasKnown ? ok(null) : unknown(registry, name);
    }
    if (entry.desiredRole === "leaving") return ok(null);
    // A node with a full disk applies entries that it could not store in its log. Its registry can
    // then be newer than its Raft membership, and the safety check below needs both to be current.
    if (raft.commit < registry.revision) {
      return busy("this node could not store the latest changes");
    }
    const problems = new Map<NodeId, string>();
    await Promise.all(registry.entries.map(async ({ id }) => {
      const problem = checkReadiness(await ask(id), 0);
      if (problem !== null) problems.set(id, problem);
    }));
    const membership = raft.committedMembership;
    const refusal = checkRemoval(name, { registry, membership, problems });
    if (refusal !== null) return refused(`Cannot remove ${name}: ${refusal}`);
    // A node may have joined with a multi-use invitation that is still open. That invitation is
    // withdrawn, so that the removed node cannot use it to join again.
    const invitations = this.#withdrawn(registry, ANY_NODE_NAME).filter(({ hash }) => {
      const used = admissionRecordName(node.ports.hash, hash, entry.directory);
      return registry.invitations.some((one) => one.hash === used);
    });
    return ok({ entries: [{ ...entry, desiredRole: "leaving" }], invitations });
  }

  /**
   * Waits until the leader has removed the member, or until the deadline. A timeout does not cancel
   * the removal.
   */
  async #untilRemoved(name: NodeId, deadlineAt: number): Promise<Removal> {
    const { registry, raft } = this.#parts;
    const isGone = () =>
      name === registry.self.id
        ? registry.removal !== null
        : entryOf(registry.newest, name)?.desiredRole !== "leaving";
    const isComplete = await this.#until(deadlineAt, isGone);
    const voters = raft.membership.voters.map(({ id }) => id).filter((id) => id !== name).sort();
    return { name, isComplete, voters };
  }

  /**
   * Commits the change that `plan` makes, and returns the resulting member registry. Plans again if
   * another change came first.
   */
  async #change(
    deadlineAt: number,
    plan: (registry: StoredRegistry) => Plan | Promise<Plan>,
  ): MemberOperationResult<MemberRegistry> {
    const { node, registry, raft, execute } = this.#parts;
    while (true) {
      const current = await this.#currentRegistry(deadlineAt);
      if (!current.ok) return current;
      const planned = await plan(current.value);
      if (!planned.ok) return planned;
      if (planned.value === null) return current;
      if (node.ports.clock.now() >= deadlineAt) return busy("the change was not checked in time");
      const outcome = await execute(
        changeRegistryCommand(current.value, planned.value),
        deadlineAt,
      );
      if (!outcome.ok) return outcome;
      if (outcome.value.kind === "checkFailed") continue;
      if (outcome.value.kind !== "writeApplied") {
        return failed("recordsFull", `There are ${limits.recordsMax} records already`);
      }
      const { revision } = outcome.value;
      const isKnown = () => (registry.newest?.revision ?? 0) >= revision;
      await this.#until(deadlineAt, isKnown);
      return isKnown()
        ? ok(registry.newest as MemberRegistry)
        : err(failures.timedOut(raft.leader));
    }
  }

  async #currentRegistry(deadlineAt: number): MemberOperationResult<StoredRegistry> {
    const { registry, linearize } = this.#parts;
    const confirmed = await linearize(deadlineAt);
    if (!confirmed.ok) return confirmed;
    // A new cluster writes its first member registry just after it begins to serve, so this waits.
    await this.#until(deadlineAt, () => registry.applied !== null);
    return registry.applied
      ? ok(registry.applied)
      : busy("the cluster is still being bootstrapped");
  }

  async #until(deadlineAt: number, holds: () => boolean): Promise<boolean> {
    const { clock, isStopped } = this.#parts;
    await pollUntil(clock, () => holds() || isStopped(), { pollMs: POLL_MS, deadlineAt });
    return holds();
  }
}

function stayingEntry(registry: MemberRegistry, name: NodeId): RegistryEntry | undefined {
  const entry = entryOf(registry, name);
  return entry?.desiredRole === "leaving" ? undefined : entry;
}

function newerThanRequest(name: NodeId): Result<never, MemberError> {
  return refused(
    `${name} was invited or has joined after this request was made; look at "keva member list" ` +
      "before you repeat it",
  );
}

function unknown({ entries }: MemberRegistry, name: NodeId): Result<never, MemberError> {
  const names = listText(entries.map(({ id }) => id));
  return failed("memberUnknown", `There is no member ${name}; the cluster consists of ${names}`);
}

function refused(reason: string, conflict?: JoinConflictKind): Result<never, MemberError> {
  const error = { code: "memberRefused", effect: "none", reason, leader: null } as const;
  return err({ ...error, ...conflict && { conflict } });
}

function busy(reason: string): Result<never, MemberError> {
  return failed("timeout", reason);
}

function failed(code: MemberError["code"], reason: string): Result<never, MemberError> {
  return err({ code, effect: "none", reason, leader: null });
}
