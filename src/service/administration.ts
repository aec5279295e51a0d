/** What operators ask of a node and its cluster: status, metrics, keys, tokens and the policy. */

import { assert, type Clock, err, ok, printableText, type Result } from "../base/mod.ts";
import type { Backup, NodeMetrics, NodeStatus, Replica } from "../node/mod.ts";
import type { Access, Caller } from "./access.ts";
import { type Answer, readFailure, refusal, type ServiceError } from "./errors.ts";
import type { KeyRing, KeysView } from "./key_ring.ts";
import { linearize } from "./linearize.ts";
import type {
  Policies,
  PolicyAddOptions,
  PolicyChange,
  PolicyQuestion,
  PolicyVerdict,
  PolicyView,
} from "./policies.ts";
import type { NewToken, TokenChange, Tokens, TokenView } from "./tokens.ts";
import type { ClusterView, DrainView, RequestOptions } from "./types.ts";
import { type FinishedUpgrade, finishUpgrade } from "./upgrade.ts";

export type AdministrationOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly access: Access;
  /** Absent: nodes do not authenticate each other. */
  readonly keyRing?: KeyRing | undefined;
  /** Absent: the routes for tokens must not be called. */
  readonly tokens?: Tokens | undefined;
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
    const { access, replica, deadline } = this.#options;
    const refuse = () => access.refuse(caller, "admin");
    // Asked again, because rules may have changed meanwhile.
    const refused = refuse() ?? await linearize(replica, deadline()) ?? refuse();
    if (refused !== null) return err(refused);
    const backup = replica.backup();
    return backup.ok ? backup : err(readFailure(backup.error));
  }

  /** Gives the cluster the level of the new version. Its nodes cannot go back afterwards. */
  async finishUpgrade(caller: Caller): Answer<FinishedUpgrade> {
    const { access, deadline } = this.#options;
    const refused = access.refuse(caller, "admin");
    return refused === null ? await finishUpgrade(this.#options, deadline()) : err(refused);
  }

  /**
   * Prepares this node for being stopped. `node` is its name, so that a wrong address drains no other
   * node.
   */
  async drain(caller: Caller, node: string, options: RequestOptions = {}): Answer<DrainView> {
    const { replica, deadline } = this.#options;
    const refused = this.#refuseToManage(caller, node);
    if (refused !== null) return err(refused);
    const complete = await replica.drain(deadline(options));
    return complete.ok
      ? ok({ node, complete: complete.value })
      : err(refusal("nodeNeeded", complete.error));
  }

  /** Returns a drained node to service. */
  async endDrain(caller: Caller, node: string): Answer<{ readonly node: string }> {
    const refused = this.#refuseToManage(caller, node);
    if (refused !== null) return err(refused);
    await this.#options.replica.endDrain();
    return ok({ node });
  }

  #refuseToManage(caller: Caller, node: string): ServiceError | null {
    const { access, replica } = this.#options;
    const refused = access.refuse(caller, "admin");
    if (refused !== null || node === replica.id) return refused;
    return refusal("nodeElsewhere", `This is ${replica.id}, not ${printableText(node)}.`);
  }

  keys(caller: Caller): Result<KeysView, ServiceError> {
    const { keyRing, replica } = this.#options;
    return this.#inspect(caller, () => keyRing?.view() ?? { node: replica.id, keyed: false });
  }

  async reloadKeys(caller: Caller): Promise<Result<void, ServiceError>> {
    const { access, keyRing } = this.#options;
    const refused = access.refuse(caller, "admin");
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
    request: { readonly name: string; readonly roles: readonly string[] },
  ): Answer<NewToken> {
    const { tokens } = this.#options;
    return this.#administer(
      caller,
      tokens,
      (tokens, until) => tokens.create(caller, request, until),
    );
  }

  revokeToken(caller: Caller, nameOrId: string): Answer<TokenChange> {
    const { tokens } = this.#options;
    return this.#administer(
      caller,
      tokens,
      (tokens, until) => tokens.revoke(caller, nameOrId, until),
    );
  }

  listPolicy(caller: Caller): Answer<PolicyView> {
    const { policies } = this.#options;
    return this.#administer(caller, policies, (policies, until) => policies.list(until));
  }

  /** `rule` in the form in which `listPolicy` returns it. */
  addPolicy(caller: Caller, rule: string, options: PolicyAddOptions = {}): Answer<PolicyChange> {
    const { policies } = this.#options;
    return this.#administer(
      caller,
      policies,
      (policies, until) => policies.add(caller, rule, until, options),
    );
  }

  removePolicy(caller: Caller, rule: string): Answer<PolicyChange> {
    const { policies } = this.#options;
    return this.#administer(
      caller,
      policies,
      (policies, until) => policies.remove(caller, rule, until),
    );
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
    const refused = this.#options.access.refuse(caller, "admin");
    if (refused !== null) return err(refused);
    assert(part !== undefined, "the service was started with what a request administers");
    return await run(part, this.#options.deadline());
  }
}
