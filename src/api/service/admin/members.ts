/** The members of the cluster: their list, a watch of it, and changes. */

import {
  err,
  isNodeName,
  limits,
  NODE_NAME_RULE,
  ok,
  parseLocation,
  type Result,
} from "../../../base/mod.ts";
import { leaderAmong, servesClients } from "../../../model/mod.ts";
import { memberEvents } from "../../../consensus/members/mod.ts";
import type {
  MemberChangeOptions,
  MemberOperationResult,
  NewInvitation,
} from "../../../node/mod.ts";
import type {
  ClusterView,
  EndpointList,
  MemberList,
  MemberUpdate,
  NodeStatus,
  Removal,
} from "../../../model/wire/mod.ts";
import { type Caller, checkIdentity } from "../access.ts";
import type { AdminAction, AdminDependencies, AdminOptions } from "../admin_gate.ts";
import { findInviterCredential } from "../auth/authors.ts";
import { type Answer, readFailure, refusal, type ServiceError, writeFailure } from "../errors.ts";

type MemberServiceOptions = AdminDependencies & {
  readonly clusterView: () => Promise<ClusterView>;
};

type MemberRequest = AdminOptions & { readonly name: string };

type Server = { readonly id: string; readonly clientAddress: string; readonly isLeader: boolean };

type Overview = Pick<MemberList, "members"> & Pick<NodeStatus, "leader" | "commit" | "applied"> & {
  /** The size of all items, as the quota counts it. */
  readonly sizeBytes: number;
};

const INVALID_NAME = err(
  refusal("parameterInvalid", `The name of a member must be ${NODE_NAME_RULE}.`),
);
const CUT_OFF = err(
  refusal("noLeader", "This node reaches neither a leader nor a majority; ask another one."),
);
const INVALID_COUNT = err(
  refusal("parameterInvalid", `The count must be a number from 1 to ${limits.nodesMax - 1}.`),
);

export class MemberService {
  readonly #options: MemberServiceOptions;

  constructor(options: MemberServiceOptions) {
    this.#options = options;
  }

  /** Lists the members without asking other nodes, so that it also works without a majority. */
  list(caller: Caller): Result<MemberList, ServiceError> {
    const { access, replica } = this.#options;
    const refused = access.check(caller, "inspect");
    if (refused !== null) return err(refused);
    return replica.outage === null ? ok(replica.memberList()) : err(readFailure(replica.outage));
  }

  /** The members, for a protocol whose clients ask for them before they log in. */
  roster(): Result<MemberList["members"], ServiceError> {
    const outage = this.#checkOutage();
    return outage === null ? ok(this.#options.replica.memberList().members) : err(outage);
  }

  /**
   * The members and the state of this node, as clients of etcd need them to connect. Every known
   * caller may ask.
   */
  overview(caller: Caller): Result<Overview, ServiceError> {
    const { access, replica } = this.#options;
    const refused = checkIdentity(access, caller) ?? this.#checkOutage();
    if (refused !== null) return err(refused);
    const sizeBytes = replica.state.usedBytes;
    const { leader, commit, applied } = replica.status();
    return ok({ members: replica.memberList().members, leader, commit, applied, sizeBytes });
  }

  /** The cluster's quota, or this node's own while there is little data. 0 if neither is known. */
  get quotaBytes(): number {
    const { status } = this.#options.replica.metrics();
    return status.quotaBytes ?? status.ownQuotaBytes ?? 0;
  }

  /**
   * The client addresses of the members. Any authenticated caller may ask, because it needs them to
   * fail over.
   */
  endpoints(): Result<EndpointList, ServiceError> {
    const { replica } = this.#options;
    const outage = this.#checkOutage();
    if (outage !== null) return err(outage);
    const { cluster, members } = replica.memberList();
    const staying = members.filter(({ role }) => role !== "leaving");
    const endpoints = staying.map(({ clientAddress }) => clientAddress);
    const { origin } = replica;
    return ok({ cluster, endpoints, ...origin !== null && { origin } });
  }

  get self(): string {
    return this.#options.replica.id;
  }

  /** The members that serve clients now. Any authenticated caller may ask, to find a node. */
  async servers(caller: Caller): Answer<Server[]> {
    const { access, clusterView } = this.#options;
    const refused = checkIdentity(access, caller) ?? this.#checkOutage();
    if (refused !== null) return err(refused);
    const { members } = await clusterView();
    const leader = leaderAmong(members);
    const voters = members.filter(({ isVoter }) => isVoter);
    const reached = voters.filter(({ reachable }) => reachable);
    if (leader === undefined && 2 * reached.length <= voters.length) return CUT_OFF;
    // The leader is listed even if this node cannot reach it: clients need it, and might reach it.
    const serving = members.filter((member) =>
      (member.role === "voter" || member.role === "spare") &&
      (servesClients(member, leader) || (member === leader && !member.reachable))
    );
    return ok(
      serving.map(({ id, clientAddress }) => ({ id, clientAddress, isLeader: id === leader?.id })),
    );
  }

  watch(caller: Caller): Result<MemberWatch, ServiceError> {
    const list = this.list(caller);
    return list.ok ? ok(new MemberWatch(this.#options, () => this.list(caller))) : list;
  }

  invite(caller: Caller, request: MemberRequest): Answer<NewInvitation> {
    const members = this.#options.replica.memberOperations;
    const action = { ...request, action: "member invite" };
    return this.#changeMember(caller, action, (options) => members.invite(request.name, options));
  }

  inviteSeveral(
    caller: Caller,
    request: AdminOptions & { readonly count: number },
  ): Answer<NewInvitation> {
    const { count } = request;
    if (!Number.isInteger(count) || count < 1 || count >= limits.nodesMax) {
      return Promise.resolve(INVALID_COUNT);
    }
    const members = this.#options.replica.memberOperations;
    const action = { ...request, action: "member invite", subject: `${count} nodes` };
    return this.#change(caller, action, (options) => members.inviteSeveral(count, options));
  }

  withdraw(caller: Caller, request: AdminOptions): Answer<MemberList> {
    const { replica } = this.#options;
    return this.#change(caller, { ...request, action: "member withdraw" }, async (options) => {
      const withdrawn = await replica.memberOperations.withdraw(options);
      return withdrawn.ok ? ok(replica.memberList()) : withdrawn;
    });
  }

  replace(caller: Caller, request: MemberRequest): Answer<NewInvitation & Removal> {
    const members = this.#options.replica.memberOperations;
    const action = { ...request, action: "member replace" };
    return this.#changeMember(caller, action, (options) => members.replace(request.name, options));
  }

  remove(caller: Caller, request: MemberRequest): Answer<Removal> {
    const members = this.#options.replica.memberOperations;
    const action = { ...request, action: "member remove" };
    return this.#changeMember(caller, action, (options) => members.remove(request.name, options));
  }

  /**
   * Changes a member's address. A delayed request is harmless, because the member must answer at
   * the new address.
   */
  async move(caller: Caller, request: MemberRequest & { readonly to: string }): Answer<MemberList> {
    const { gate, replica, deadline } = this.#options;
    const to = parseLocation(request.to);
    if (!to.ok) return err(refusal("parameterInvalid", `The new address ${to.error}.`));
    if (!isNodeName(request.name)) return INVALID_NAME;
    return await gate.run(caller, { action: "member move", subject: request.name }, async () => {
      const moved = await replica.memberOperations.move(request.name, to.value, deadline(request));
      return moved.ok ? ok(replica.memberList()) : err(writeFailure(moved.error));
    });
  }

  /**
   * Why this node cannot list the members now, or null. A stopping node still lists them, because
   * some clients ask only one node, and keep their old list after an error.
   */
  #checkOutage(): ServiceError | null {
    const { outage } = this.#options.replica;
    return outage === null || outage.code === "stopping" ? null : readFailure(outage);
  }

  async #changeMember<T>(
    caller: Caller,
    request: MemberRequest & { readonly action: string },
    run: (options: MemberChangeOptions) => MemberOperationResult<T>,
  ): Answer<T> {
    if (!isNodeName(request.name)) return INVALID_NAME;
    return await this.#change(caller, { ...request, subject: request.name }, run);
  }

  #change<T>(
    caller: Caller,
    request: AdminAction & AdminOptions,
    run: (options: MemberChangeOptions) => MemberOperationResult<T>,
  ): Answer<T> {
    return this.#options.gate.change(caller, request, async (context) => {
      const author = findInviterCredential(this.#options.replica, caller);
      if (!author.ok) return author;
      const answer = await run({ ...context, author: author.value?.name ?? null });
      return answer.ok ? answer : err(writeFailure(answer.error));
    });
  }
}

/** A watch of the member list. A slow reader gets only the newest list, and what changed in it. */
export class MemberWatch {
  readonly #options: MemberServiceOptions;
  readonly #list: () => Result<MemberList, ServiceError>;
  #last: MemberList | null = null;
  #wake = (): void => {};
  #isEnded = false;

  constructor(options: MemberServiceOptions, list: () => Result<MemberList, ServiceError>) {
    this.#options = options;
    this.#list = list;
  }

  /**
   * Waits for the member list to change, or returns "unchanged" after a while. Returns null when
   * the watch has ended, the node is out of service, or the caller has lost the permission.
   */
  async next(): Promise<MemberUpdate | "unchanged" | null> {
    const update = this.#take();
    if (update !== "unchanged") return update;
    const { replica, access, clock } = this.#options;
    const { promise, resolve } = Promise.withResolvers<void>();
    const sources = [replica.memberChanges, replica.outages, access.changes];
    const stops = sources.map((source) => source.listen(resolve));
    const timer = clock.after(limits.watchProgressIntervalMs, resolve);
    this.#wake = resolve;
    await promise;
    timer.cancel();
    for (const stop of stops) stop();
    return this.#take();
  }

  end(): void {
    this.#isEnded = true;
    this.#wake();
  }

  #take(): MemberUpdate | "unchanged" | null {
    const list = this.#list();
    if (this.#isEnded || !list.ok) return null;
    const last = this.#last;
    if (JSON.stringify(list.value) === JSON.stringify(last)) return "unchanged";
    this.#last = list.value;
    const events = memberEvents((last ?? list.value).members, list.value.members);
    return { ...list.value, events };
  }
}
