/** What operators ask of a node and its cluster: status, metrics, keys, tokens and the policy. */

import { assert, type Clock, err, ok, printableText, type Result } from "../../base/mod.ts";
import { TIME_LEVEL } from "../../kv/mod.ts";
import type { Backup, NodeMetrics, Replica } from "../../node/mod.ts";
import type {
  ClusterView,
  DrainAnswer,
  FinishedUpgrade,
  KeysView,
  NodeStatus,
  OpenInvitation,
  PolicyChange,
  PolicyVerdict,
  PolicyView,
  TokenChange,
  TokenView,
} from "../../wire/mod.ts";
import type { Access, Caller } from "../access.ts";
import type { AdminAction, AdminGate, AdminOptions } from "../admin_gate.ts";
import { refuseLevel } from "../commands.ts";
import { type Answer, readFailure, refusal, type ServiceError, writeFailure } from "../errors.ts";
import type { KeyRing } from "./key_ring.ts";
import { linearize } from "../linearize.ts";
import type { InviteRequest, LoginRequest, Logins, NewInvitation } from "../auth/logins.ts";
import type { Policies, PolicyAddOptions, PolicyQuestion } from "../auth/policies.ts";
import type { NewToken, TokenRequest, Tokens } from "../auth/tokens.ts";
import type { RequestOptions } from "../types.ts";
import { finishUpgrade } from "./upgrade.ts";

export type AdministrationOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly access: Access;
  readonly gate: AdminGate;
  /** Absent: nodes do not authenticate each other. */
  readonly keyRing?: KeyRing | undefined;
  /** Absent: the routes for tokens must not be called. */
  readonly tokens?: Tokens | undefined;
  readonly logins?: Logins | undefined;
  /** Absent: the routes for the policy must not be called. */
  readonly policies?: Policies | undefined;
  readonly clusterView: () => Promise<ClusterView>;
  /** When a request that begins now times out, on the scale of Clock.now(). */
  readonly deadline: (options?: RequestOptions) => number;
};

export class Administration {
  readonly #options: AdministrationOptions;

  constructor(options: AdministrationOptions) {
    this.#options = options;
  }

  status(caller: Caller): Result<NodeStatus, ServiceError> {
    return this.#inspect(caller, () => this.#options.replica.status());
  }

  metrics(caller: Caller): Result<NodeMetrics, ServiceError> {
    return this.#inspect(caller, () => this.#options.replica.metrics());
  }

  async clusterStatus(caller: Caller): Answer<ClusterView> {
    const { access, clusterView } = this.#options;
    const refused = access.refuse(caller, "inspect");
    return refused === null ? ok(await clusterView()) : err(refused);
  }

  /** The state after all writes that were acknowledged before the call. It must be closed. */
  async backup(caller: Caller): Answer<Backup> {
    const { access, gate, replica, deadline } = this.#options;
    // Asked again, because rules may have changed meanwhile.
    const refused = gate.admit(caller, { action: "backup" }) ??
      await linearize(replica, deadline()) ?? access.refuse(caller, "admin");
    if (refused !== null) return err(refused);
    const backup = replica.backup();
    return backup.ok ? backup : err(readFailure(backup.error));
  }

  /** Gives the cluster the level of the new version. Its nodes cannot go back afterwards. */
  finishUpgrade(caller: Caller): Answer<FinishedUpgrade> {
    const { gate, access, deadline } = this.#options;
    const options = { ...this.#options, refuse: () => access.refuse(caller, "admin") };
    return gate.run(caller, { action: "upgrade finish" }, () => finishUpgrade(options, deadline()));
  }

  /** Sets cluster time to the clocks of the voters, and says by how much. */
  syncClock(caller: Caller): Answer<{ readonly byMs: number }> {
    const { replica, gate, access, deadline } = this.#options;
    return gate.run(caller, { action: "clock sync" }, async () => {
      const deadlineAt = deadline();
      const refused = await refuseLevel(this.#options, TIME_LEVEL, deadlineAt) ??
        access.refuse(caller, "admin");
      if (refused !== null) return err(refused);
      const corrected = await replica.correctTime(deadlineAt);
      if (corrected.ok) return ok({ byMs: corrected.value });
      const { error } = corrected;
      return err(typeof error === "string" ? refusal("clockRefused", error) : writeFailure(error));
    });
  }

  /**
   * Prepares this node for being stopped. `node` is its name, so that a wrong address drains no other
   * node.
   */
  drain(caller: Caller, node: string, options: AdminOptions = {}): Answer<DrainAnswer> {
    const { replica, gate, deadline } = this.#options;
    const request = { action: "drain", subject: node, ...options };
    if (node !== replica.id) return this.#elsewhere(caller, request);
    return gate.changeNode(caller, request, async () => {
      const complete = await replica.drain(deadline(options));
      return complete.ok
        ? ok({ node, complete: complete.value })
        : err(refusal("nodeNeeded", complete.error));
    });
  }

  /** Returns a drained node to service. */
  endDrain(
    caller: Caller,
    node: string,
    options: AdminOptions = {},
  ): Answer<{ readonly node: string }> {
    const { replica, gate } = this.#options;
    const request = { action: "drain --undo", subject: node, ...options };
    if (node !== replica.id) return this.#elsewhere(caller, request);
    return gate.changeNode(caller, request, async () => {
      await replica.endDrain();
      return ok({ node });
    });
  }

  #elsewhere(caller: Caller, request: Required<AdminAction>): Answer<never> {
    const { gate, replica } = this.#options;
    const detail = `This is ${replica.id}, not ${printableText(request.subject)}.`;
    return gate.run(caller, request, () => Promise.resolve(err(refusal("nodeElsewhere", detail))));
  }

  keys(caller: Caller): Result<KeysView, ServiceError> {
    const { keyRing, replica } = this.#options;
    return this.#inspect(caller, () => keyRing?.view() ?? { node: replica.id, keyed: false });
  }

  async reloadKeys(caller: Caller): Promise<Result<void, ServiceError>> {
    const { gate, keyRing } = this.#options;
    const refused = gate.admit(caller, { action: "keys reload" });
    if (refused !== null) return err(refused);
    return await keyRing?.reload() ??
      err(refusal("keysAbsent", "The nodes have no keys to reload."));
  }

  listTokens(caller: Caller): Answer<TokenView[]> {
    const { tokens } = this.#options;
    return this.#administer(caller, tokens, (tokens, until) => tokens.list(until));
  }

  /** The answer has the text of the token, which is not stored and cannot be read again. */
  createToken(
    caller: Caller,
    request: TokenRequest,
    options: AdminOptions = {},
  ): Answer<NewToken> {
    const { gate, tokens } = this.#options;
    const action = { action: "token create", ...options };
    return gate.change(caller, action, (terms) => given(tokens).create(caller, request, terms));
  }

  revokeToken(caller: Caller, nameOrId: string, options: AdminOptions = {}): Answer<TokenChange> {
    const { gate, tokens } = this.#options;
    const action = { action: "token revoke", ...options };
    return gate.change(caller, action, (terms) => given(tokens).revoke(caller, nameOrId, terms));
  }

  listInvitations(caller: Caller): Answer<OpenInvitation[]> {
    const { logins } = this.#options;
    return this.#administer(caller, logins, (logins, until) => logins.list(until));
  }

  /** The answer has the secret, which is not stored and cannot be read again. */
  inviteUser(
    caller: Caller,
    request: InviteRequest,
    options: AdminOptions = {},
  ): Answer<NewInvitation> {
    const { gate, logins } = this.#options;
    const action = { action: "token invite", ...options };
    return gate.change(caller, action, (terms) => given(logins).invite(caller, request, terms));
  }

  /** Needs no permission: the secret of the invitation stands for it. */
  logIn(request: LoginRequest): Answer<NewToken> {
    const { logins, deadline } = this.#options;
    return given(logins).redeem(request, deadline());
  }

  listPolicy(caller: Caller): Answer<PolicyView> {
    const { policies } = this.#options;
    return this.#administer(caller, policies, (policies, until) => policies.list(until));
  }

  /** `rule` in the form in which `listPolicy` returns it. */
  addPolicy(
    caller: Caller,
    rule: string,
    options: PolicyAddOptions & AdminOptions = {},
  ): Answer<PolicyChange> {
    const { gate, policies } = this.#options;
    const action = { action: "policy add", ...options };
    return gate.change(
      caller,
      action,
      (terms) => given(policies).add(caller, rule, terms, options),
    );
  }

  removePolicy(caller: Caller, rule: string, options: AdminOptions = {}): Answer<PolicyChange> {
    const { gate, policies } = this.#options;
    const action = { action: "policy remove", ...options };
    return gate.change(caller, action, (terms) => given(policies).remove(caller, rule, terms));
  }

  testPolicy(caller: Caller, question: PolicyQuestion): Answer<PolicyVerdict> {
    const { policies } = this.#options;
    return this.#administer(caller, policies, (policies, until) => policies.test(question, until));
  }

  #inspect<T>(caller: Caller, look: () => T): Result<T, ServiceError> {
    const refused = this.#options.access.refuse(caller, "inspect");
    return refused === null ? ok(look()) : err(refused);
  }

  async #administer<P, T>(
    caller: Caller,
    part: P | undefined,
    run: (part: P, deadlineAt: number) => Answer<T>,
  ): Answer<T> {
    const { access, deadline } = this.#options;
    const refused = access.refuse(caller, "admin");
    if (refused !== null) return err(refused);
    const answer = await run(given(part), deadline());
    // Asked again, because this node may have learnt of a revocation only now.
    const denied = access.refuse(caller, "admin");
    return denied === null ? answer : err(denied);
  }
}

function given<P>(part: P | undefined): P {
  assert(part !== undefined, "the service was started with what a request administers");
  return part;
}
