/** The methods of `KevaClient` that manage a cluster: its members, backups, access and quotas. */

import { utf8 } from "../base/mod.ts";
import { openBackup } from "./requests/backup.ts";
import { requestDrain } from "./requests/drain.ts";
import { json } from "./transport/json_answer.ts";
import { bytesOf, bytesParameter, withParameters } from "./encoding/key_target.ts";
import { awaitRemoval } from "./requests/removal.ts";
import { type Answer, AsOfRevisionHeader, type Request } from "./transport/transport.ts";
import type {
  AccessChangeOptions,
  AuthorityView,
  BackupOptions,
  BackupStream,
  Bytes,
  CallOptions,
  CertificateList,
  ClusterStatus,
  DrainAnswer,
  EndpointList,
  FinishedUpgrade,
  FinishRotationOptions,
  InterruptionOptions,
  Invitation,
  InviteOptions,
  IssuedCertificate,
  IssueOptions,
  KeysView,
  Login,
  MemberList,
  MemberUpdate,
  NewToken,
  OpenInvitation,
  OwnPermissions,
  PolicyChange,
  PolicyQuestion,
  PolicyVerdict,
  PolicyView,
  PrefixQuotaView,
  Removal,
  Revocation,
  Rotation,
  TokenChange,
  TokenOptions,
  TokenView,
  UserInvitation,
} from "./types.ts";
import { watchMembers } from "./requests/watch.ts";
import { checkPrefixGiven, encodedName } from "./arguments.ts";
import { checked } from "./options.ts";
import { JSON_TYPE } from "./encoding/values.ts";
import * as known from "./options.ts";
import type { Caller } from "./caller.ts";
import { KevaError } from "./error.ts";
import { LEVELS } from "../model/mod.ts";

const MEMBERS = "/v1/members";
const USER_INVITATIONS = "/v1/tokens/invitations";
const QUOTAS = "/v1/quotas";
const AUTHORITY = "/v1/authority";
const CERTIFICATES = "/v1/certificates";
const UNSUPPORTED_VERSION = /^0\.[1-3]\./;

export class Administration {
  readonly #caller: Caller;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /**
   * Streams a snapshot of all data from one node, with every write acknowledged before the call.
   * The timeout applies until the response begins. Read `chunks` to the end, or abort the signal.
   */
  async backup(options: BackupOptions = {}): Promise<BackupStream> {
    const { timeoutMs = this.#caller.timeoutMs, ...rest } = checked(options, known.BACKUP);
    this.#caller.checks?.begin();
    return await openBackup(this.#caller.transport, { ...rest, timeoutMs });
  }

  /** The state of all members, as known to the node that answers. */
  async status(options: CallOptions = {}): Promise<ClusterStatus> {
    const request = { method: "GET", target: "/v1/cluster/status" } as const;
    const cluster: ClusterStatus = await this.#caller.json(request, options);
    // The status of such a node lacks fields, so it would be judged wrongly.
    const old = cluster.members.find(({ status }) =>
      UNSUPPORTED_VERSION.test(status?.version ?? "")
    );
    if (old === undefined) return cluster;
    throw tooOld(
      `${old.id} runs Keva ${old.status?.version}, but this client needs 0.4.0 or later`,
    );
  }

  /**
   * Raises the cluster's format level once all nodes run a new version, which enables that
   * version's features. The nodes cannot return to the old version afterwards. Safe to repeat.
   */
  async finishUpgrade(options: CallOptions = {}): Promise<FinishedUpgrade> {
    const request = { method: "POST", target: "/v1/upgrade/finish" } as const;
    const finished: FinishedUpgrade = await this.#caller.json(request, options);
    if (finished.level >= LEVELS.min) return finished;
    throw tooOld(
      `the cluster has format version ${finished.level}, as its nodes run an old release`,
    );
  }

  /**
   * Adjusts the replicated clock by which items expire to the machines' clocks, and returns the
   * size of the correction. No item expires sooner because of it. Safe to repeat.
   */
  async syncClock(options: CallOptions = {}): Promise<{ readonly byMs: number }> {
    const { byMs } = await this.#caller.json({ method: "POST", target: "/v1/clock/sync" }, options);
    return { byMs: Number(byMs) };
  }

  /**
   * Has all nodes remove overwritten and deleted data from their files, and returns the revision up
   * to which they do. It does not wait: a node has finished when `erasure.doneRevision` in its
   * status has reached that revision. Backups still have the data. Safe to repeat.
   */
  async eraseHistory(options: CallOptions = {}): Promise<{ readonly revision: number }> {
    const about = { target: "/v1/history/erase", isRepeatable: true };
    const request = { method: "POST", ...about, asOf: new AsOfRevisionHeader() } as const;
    return { revision: Number((await this.#caller.json(request, options))["revision"]) };
  }

  /**
   * Prepares a node for being stopped: it hands leadership over, finishes open requests and sends
   * clients to other nodes. Fails without an effect if writes would stop without this node. The
   * timeout includes the time for other nodes to catch up.
   */
  async drain(node: string, options: CallOptions = {}): Promise<DrainAnswer> {
    return json(await this.#requestDrain("POST", node, options)) as unknown as DrainAnswer;
  }

  /** Returns a drained node to service. A restart does so too. */
  async endDrain(node: string, options: CallOptions = {}): Promise<void> {
    await this.#requestDrain("DELETE", node, options);
  }

  /** The members and their roles, as known to the node that answers. */
  members(options: CallOptions = {}): Promise<MemberList> {
    return this.#caller.json({ method: "GET", target: MEMBERS }, options);
  }

  /** Where the members serve clients. Unlike {@link members}, it needs no permission. */
  endpoints(options: CallOptions = {}): Promise<EndpointList> {
    return this.#caller.json({ method: "GET", target: `${MEMBERS}/endpoints` }, options);
  }

  /** The members now and after each change. It reconnects and ends like {@link watch}. */
  watchMembers(
    options: CallOptions & InterruptionOptions = {},
  ): AsyncGenerator<MemberUpdate, void, void> {
    options = checked(options, known.FOLLOW);
    const { timeoutMs = this.#caller.timeoutMs, signal } = options;
    this.#caller.checks?.begin();
    return watchMembers(this.#caller.transport, { ...options, timeoutMs, signal });
  }

  /** Invites one new node. This replaces any earlier invitation for the name. */
  inviteMember(name: string, options: CallOptions = {}): Promise<Invitation> {
    return this.#changeMember({ method: "POST", target: MEMBERS, name }, options);
  }

  /**
   * Makes an invitation for `count` nodes, which choose their names. It replaces the previous
   * invitation of this kind.
   */
  inviteMembers(count: number, options: CallOptions = {}): Promise<Invitation> {
    const target = `${MEMBERS}/invitation?count=${encodeURIComponent(count)}`;
    return this.#changeMember({ method: "POST", target }, options);
  }

  /** Ends the invitation of {@link inviteMembers}, if there is one. */
  withdrawInvitation(options: CallOptions = {}): Promise<MemberList> {
    return this.#changeMember({ method: "DELETE", target: `${MEMBERS}/invitation` }, options);
  }

  /** Removes a member for good, or withdraws its invitation. Refused if writes would stop. */
  removeMember(name: string, options: CallOptions = {}): Promise<Removal> {
    return this.#removeMember({ method: "DELETE", target: MEMBERS, name }, options);
  }

  /** Removes a member that is down, and invites a new node with the same name. */
  replaceMember(name: string, options: CallOptions = {}): Promise<Invitation & Removal> {
    return this.#removeMember({ method: "POST", target: `${MEMBERS}/replace`, name }, options);
  }

  /** Records where a member runs now: `host:port,host:port`, for other nodes and for clients. */
  moveMember(name: string, to: string, options: CallOptions = {}): Promise<MemberList> {
    const target = `${MEMBERS}/move?to=${encodeURIComponent(to)}`;
    return this.#changeMember({ method: "POST", target, name }, options);
  }

  /** The authorised keys of the nodes and the state of the links, as known to one node. */
  keys(options: CallOptions = {}): Promise<KeysView> {
    return this.#caller.json({ method: "GET", target: "/v1/cluster/keys" }, options);
  }

  /** Makes one node reload the authorised keys from its files. Safe to repeat. */
  reloadKeys(options: CallOptions = {}): Promise<KeysView> {
    return this.#caller.json({ method: "POST", target: "/v1/cluster/keys/reload" }, options);
  }

  /** All tokens, without their secrets. */
  async tokens(options: CallOptions = {}): Promise<readonly TokenView[]> {
    const answer = await this.#caller.send({ method: "GET", target: "/v1/tokens" }, options);
    return json(answer)["tokens"] as readonly TokenView[];
  }

  /** Creates a token. The result contains its secret, which cannot be retrieved later. */
  async createToken(
    name: string,
    roles: readonly string[] = [],
    options: TokenOptions = {},
  ): Promise<NewToken> {
    options = checked(options, known.TOKEN);
    const { prefixes, readOnly, quotaBytes, lifetimeMs } = options;
    const sent = jsonRequest({ name, roles, prefixes, readOnly, quotaBytes, lifetimeMs });
    const request = {
      method: "POST",
      target: "/v1/tokens",
      ...sent,
      asOf: new AsOfRevisionHeader(),
    } as const;
    return await this.#caller.json(request, options);
  }

  /** Creates a one-time secret for {@link logIn}. It replaces earlier ones for the name. */
  async inviteUser(name: string, options: InviteOptions = {}): Promise<UserInvitation> {
    options = checked(options, known.INVITE);
    const sent = jsonRequest({
      name,
      roles: options.roles,
      ttlMs: options.ttlMs,
      lifetimeMs: options.lifetimeMs,
    });
    const about = {
      target: USER_INVITATIONS,
      ...sent,
      isRepeatable: true,
      asOf: new AsOfRevisionHeader(),
    };
    return await this.#caller.json({ method: "POST", ...about }, options);
  }

  /** The invitations for users that can still be used, without their secrets. */
  async userInvitations(options: CallOptions = {}): Promise<readonly OpenInvitation[]> {
    const answer = await this.#caller.send({ method: "GET", target: USER_INVITATIONS }, options);
    return json(answer)["invitations"] as readonly OpenInvitation[];
  }

  /** Exchanges an invitation for its token. A retry with the same nonce gets the same token. */
  async logIn({ name, secret, nonce }: Login, options: CallOptions = {}): Promise<NewToken> {
    const sent = jsonRequest({ name, secret, nonce });
    const request = { method: "POST", target: "/v1/login", ...sent, isRepeatable: true } as const;
    return await this.#caller.json({ ...request, secret: "the invitation" }, options);
  }

  /** Revokes a token, or the invitation for one. */
  async revokeToken(nameOrId: string, options: AccessChangeOptions = {}): Promise<TokenChange> {
    return await this.#revoke("/v1/tokens", nameOrId, options);
  }

  /** All rules that apply on the node that answers. */
  policy(options: CallOptions = {}): Promise<PolicyView> {
    return this.#caller.json({ method: "GET", target: "/v1/policy" }, options);
  }

  /** Adds a rule in the form that {@link policy} returns, such as `p, ci, app/, write`. */
  async addPolicy(rule: string, options: AccessChangeOptions = {}): Promise<PolicyChange> {
    options = checked(options, known.POLICY);
    const sent = jsonRequest({ rule }, keepAdmin(options));
    const request = {
      method: "POST",
      target: "/v1/policy",
      ...sent,
      asOf: new AsOfRevisionHeader(),
    } as const;
    return await this.#caller.json(request, options);
  }

  async removePolicy(rule: string, options: AccessChangeOptions = {}): Promise<PolicyChange> {
    options = checked(options, known.POLICY);
    const target = `/v1/policy?rule=${encodeURIComponent(rule)}`;
    const about = { target, headers: keepAdmin(options), asOf: new AsOfRevisionHeader() };
    return await this.#caller.json({ method: "DELETE", ...about }, options);
  }

  /** The prefixes that have a quota, with their use. */
  async quotas(options: CallOptions = {}): Promise<readonly PrefixQuotaView[]> {
    const answer = await this.#caller.send({ method: "GET", target: QUOTAS }, options);
    return json(answer)["quotas"] as readonly PrefixQuotaView[];
  }

  /** Limits the data under a prefix. Writes beyond that fail with `quotaExceeded`. */
  async setQuota(
    prefix: Bytes,
    quotaBytes: number,
    options: CallOptions & { readonly all?: boolean | undefined } = {},
  ): Promise<void> {
    options = checked(options, known.QUOTA);
    checkPrefixGiven(prefix, options.all);
    const target = quotaTarget(prefix);
    const about = { target, isRepeatable: true, asOf: new AsOfRevisionHeader() };
    await this.#caller.send({ method: "PUT", ...about, ...jsonRequest({ quotaBytes }) }, options);
  }

  async removeQuota(
    prefix: Bytes,
    options: CallOptions & { readonly all?: boolean | undefined } = {},
  ): Promise<void> {
    options = checked(options, known.QUOTA);
    const target = quotaTarget(prefix);
    checkPrefixGiven(prefix, options.all);
    await this.#caller.send({ method: "DELETE", target, asOf: new AsOfRevisionHeader() }, options);
  }

  /** What the caller itself may do. It needs no permission. */
  permissions(options: CallOptions = {}): Promise<OwnPermissions> {
    return this.#caller.json({ method: "GET", target: "/v1/policy/own" }, options);
  }

  /** Whether the policy allows an action, and which rule decides. */
  async testPolicy(
    { key, ...question }: PolicyQuestion,
    options: CallOptions = {},
  ): Promise<PolicyVerdict> {
    const keyBase64 = key && bytesOf(key).toBase64();
    const sent = jsonRequest({ ...question, keyBase64 });
    return await this.#caller.json({ method: "POST", target: "/v1/policy/test", ...sent }, options);
  }

  /** The certificate authorities of the cluster that clients should trust. Needs no permission. */
  authority(options: CallOptions = {}): Promise<AuthorityView> {
    return this.#caller.json({ method: "GET", target: AUTHORITY, isPublic: true }, options);
  }

  /**
   * Makes a new certificate authority, unless a rotation is under way. The former authority stays
   * trusted until the rotation is finished.
   */
  rotateAuthority(options: CallOptions = {}): Promise<Rotation> {
    return this.#changeAuthority({ target: `${AUTHORITY}/rotate` }, options);
  }

  /** Drops the former certificate authority and its client certificates. Safe to repeat. */
  async finishRotation(options: FinishRotationOptions = {}): Promise<Rotation> {
    options = checked(options, known.FINISH_ROTATION);
    const target = `${AUTHORITY}/finish${options.force === true ? "?force=true" : ""}`;
    return await this.#changeAuthority({ target }, options);
  }

  /** The client certificates that the authority has issued and that are not revoked. */
  certificates(options: CallOptions = {}): Promise<CertificateList> {
    return this.#caller.json({ method: "GET", target: CERTIFICATES }, options);
  }

  /** Issues a client certificate. `publicKey` is ECDSA on the curve P-256, as PEM. */
  async issueCertificate(
    name: string,
    publicKey: string,
    options: IssueOptions = {},
  ): Promise<IssuedCertificate> {
    options = checked(options, known.ISSUE);
    const sent = jsonRequest({ name, publicKey, ttlMs: options.ttlMs });
    return await this.#changeAuthority({ target: CERTIFICATES, ...sent }, options);
  }

  /** Revokes the certificate with this id, or all with this name, and closes their connections. */
  async revokeCertificate(
    nameOrId: string,
    options: AccessChangeOptions = {},
  ): Promise<Revocation> {
    return await this.#revoke(CERTIFICATES, nameOrId, options);
  }

  #revoke<T>(route: string, nameOrId: string, options: AccessChangeOptions): Promise<T> {
    options = checked(options, known.POLICY);
    const target = `${route}?name=${encodedName(nameOrId)}`;
    const about = { target, headers: keepAdmin(options), asOf: new AsOfRevisionHeader() };
    return this.#caller.json({ method: "DELETE", ...about }, options);
  }

  async #changeMember<T>(
    change: Pick<Request, "method" | "target"> & { readonly name?: string },
    options: CallOptions,
  ): Promise<T> {
    const { method, target } = change;
    const named = "name" in change
      ? withParameters(target, { name: encodedName(change.name) })
      : target;
    const request = { method, target: named, sendsTimeout: true, isRepeatable: true };
    return await this.#caller.json({ ...request, asOf: new AsOfRevisionHeader() }, options);
  }

  #removeMember<T extends Removal>(
    request: Pick<Request, "method" | "target"> & { readonly name: string },
    options: CallOptions,
  ): Promise<T> {
    const { timeoutMs = this.#caller.timeoutMs, signal } = options;
    const members = (signal: AbortSignal) => this.members({ timeoutMs, signal });
    return awaitRemoval(this.#changeMember<T>(request, options), { members, timeoutMs, signal });
  }

  #changeAuthority<T>(
    change: Pick<Request, "target" | "headers" | "body">,
    options: CallOptions,
  ): Promise<T> {
    const request = {
      method: "POST",
      ...change,
      isRepeatable: true,
      asOf: new AsOfRevisionHeader(),
    } as const;
    return this.#caller.json(request, options);
  }

  #requestDrain(method: "POST" | "DELETE", node: string, options: CallOptions): Promise<Answer> {
    const { timeoutMs = this.#caller.timeoutMs, signal } = checked(options, known.CALL);
    return requestDrain(this.#caller.transport, { method, node, timeoutMs, signal });
  }
}

function jsonRequest(value: unknown, headers = {}): Pick<Request, "headers" | "body"> {
  return { headers: { "content-type": JSON_TYPE, ...headers }, body: utf8(JSON.stringify(value)) };
}

function keepAdmin(options: AccessChangeOptions): Record<string, string> {
  return options.keepAdmin === true ? { "keva-keep-admin": "true" } : {};
}

function quotaTarget(prefix: Bytes): string {
  bytesOf(prefix); // a missing prefix must not become an empty one
  return withParameters(QUOTAS, bytesParameter("prefix", prefix));
}

function tooOld(message: string): KevaError {
  const next = "Stop all nodes, and start them with the new version; see docs/upgrades.md.";
  return new KevaError({ code: "nodeTooOld", effect: "none", message, next });
}
