/**
 * The checks that every administrative action passes: it needs the permission `admin`, is logged
 * with its caller, and does not act on anything that was created after it was sent.
 *
 * A request can wait for any time in a proxy or in the socket of a frozen node, while its caller
 * has long repeated it elsewhere and gone on. So a client first asks for a stamp, which names the
 * present revision, and sends it with the change (`Keva-As-Of`). For clients that do not, this node
 * makes the stamp when the request arrives, and refuses requests that may have waited here.
 *
 * An idempotency key would not be enough. It does not stop a late request whose caller has given up
 * and typed the command again.
 */

import { type Clock, err, limits, type Log, type Result } from "../../base/mod.ts";
import type { Revision } from "../../state/kv/mod.ts";
import type { Replica } from "../../node/mod.ts";
import type { Access, Caller } from "./access.ts";
import type { Commands } from "./commands.ts";
import { type Answer, refusal, type ServiceError } from "./errors.ts";
import { linearizeInService } from "./linearize.ts";
import type { RequestOptions } from "./types.ts";

export type AdminGateOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly access: Access;
  /** The audit log. Without it, actions are not logged. */
  readonly log?: Log | undefined;
  /** When a request that begins now times out, on the scale of Clock.now(). */
  readonly deadline: (options?: RequestOptions) => number;
};

/** What all administrative services are built from. */
export type AdminDependencies = Omit<AdminGateOptions, "log"> & {
  readonly gate: AdminGate;
  readonly commands: Commands;
};

export type AdminOptions = RequestOptions & {
  /**
   * The revision that the caller knew, as an earlier `outdated` error has supplied it. The change
   * must not affect anything newer. Any other text causes that error.
   */
  readonly asOf?: string | undefined;
};

/** An action as the log shows it: the command, and what it applies to. */
export type AdminAction = { readonly action: string; readonly subject?: string };

/** What `AdminGate.change` passes to the function that makes the change. */
export type AdminChangeContext = {
  /** The caller knew the cluster up to this revision. */
  readonly asOf: Revision;
  readonly deadlineAt: number;
};

const TOO_OLD = refusal(
  "timeout",
  "This node has hung, so the request may be old, and was not carried out.",
);

/**
 * The error for a change that is older than the state it would affect. The caller may send the
 * change again with a new stamp (`asOf`), which names the present revision.
 */
export const OUTDATED_REQUEST_ERROR = refusal(
  "outdated",
  "The cluster has changed since the request was made.",
);

export class AdminGate {
  readonly #options: AdminGateOptions;
  /** Identifies this process in `asOf` values, so that those from before a restart are refused. */
  readonly #localScope: string;
  #localChanges = 0;

  constructor(options: AdminGateOptions) {
    this.#options = options;
    this.#localScope = `${options.replica.id}.${Math.floor(options.clock.wallTime())}`;
  }

  /** Returns why the caller may not do the action, or else logs the action and returns null. */
  admit(caller: Caller, action: AdminAction): ServiceError | null {
    const refused = this.#checkPermission(caller, action);
    if (refused === null) this.#options.log?.info("administration", fieldsOf(caller, action));
    return refused;
  }

  /** Runs `look` as a linearizable read, if the caller has the permission `admin`. */
  async read<T>(caller: Caller, look: () => Result<T, ServiceError>): Answer<T> {
    const { replica, access, deadline } = this.#options;
    // The permission is checked again, because this node may not have known of a revocation.
    const refused = access.check(caller, "admin") ??
      await linearizeInService(replica, deadline()) ??
      access.check(caller, "admin");
    return refused === null ? look() : err(refused);
  }

  /** Authorises, logs and runs a change. `act` must itself be safe for a delayed request. */
  async run<T>(caller: Caller, action: AdminAction, act: () => Answer<T>): Answer<T> {
    const refused = this.#checkPermission(caller, action) ??
      (this.#options.replica.hasHung ? TOO_OLD : null);
    return refused === null ? await this.#logged(caller, action, act) : err(refused);
  }

  /**
   * Authorises, logs and runs a change of the cluster. `act` must not touch anything newer than
   * `asOf`, the revision that the caller knew.
   */
  async change<T>(
    caller: Caller,
    request: AdminAction & AdminOptions,
    act: (bounds: AdminChangeContext) => Answer<T>,
  ): Answer<T> {
    const { replica, clock, deadline } = this.#options;
    const hasStamp = request.asOf !== undefined;
    const early = this.#checkPermission(caller, request) ??
      (!hasStamp && replica.hasHung ? TOO_OLD : null);
    if (early !== null) return err(early);
    const deadlineAt = deadline(request);
    const atArrival = replica.state.applied;
    const lateAt = clock.now() + limits.adminWaitMsMax;
    while (true) {
      // The permission is checked again, because this node may not have known of a revocation.
      const refused = await linearizeInService(replica, deadlineAt) ??
        this.#checkPermission(caller, request);
      if (refused !== null) return err(refused);
      const scope = replica.origin ?? "new";
      const own = clock.now() < lateAt ? replica.state.applied : atArrival;
      const asOf = hasStamp ? countIn(request.asOf, scope) : own;
      const answer = asOf === undefined
        ? err(OUTDATED_REQUEST_ERROR)
        : await this.#logged(caller, request, () => act({ asOf, deadlineAt }));
      if (answer.ok || answer.error.code !== "outdated") return answer;
      if (hasStamp) return err({ ...answer.error, asOf: `${scope}.${replica.state.applied}` });
      if (clock.now() >= lateAt) return err(TOO_OLD);
    }
  }

  /** Runs a change of this node only. Afterwards, requests with an earlier `asOf` are refused. */
  async changeNode<T>(
    caller: Caller,
    request: AdminAction & AdminOptions,
    act: () => Answer<T>,
  ): Answer<T> {
    const counted = () => {
      this.#localChanges++;
      return act();
    };
    if (request.asOf === undefined) return await this.run(caller, request, counted);
    const refused = this.#checkPermission(caller, request);
    if (refused !== null) return err(refused);
    const asOf = `${this.#localScope}.${this.#localChanges}`;
    if (request.asOf !== asOf) return err({ ...OUTDATED_REQUEST_ERROR, asOf });
    return await this.#logged(caller, request, counted);
  }

  /**
   * Authorises a change of another node, which checks and logs it. `send` always gets a stamp,
   * because the request can be delayed between the nodes too.
   */
  async changeOtherNode<T>(
    caller: Caller,
    request: AdminAction & AdminOptions,
    send: (asOf: string) => Answer<T>,
  ): Answer<T> {
    const { replica, clock } = this.#options;
    const refused = this.#checkPermission(caller, request);
    if (refused !== null) return err(refused);
    if (request.asOf !== undefined) return await send(request.asOf);
    const lateAt = clock.now() + limits.adminWaitMsMax;
    let asOf = "now";
    while (!replica.hasHung && clock.now() < lateAt) {
      const answer = await send(asOf);
      if (answer.ok || answer.error.asOf === undefined) return answer;
      asOf = answer.error.asOf;
    }
    return err(
      refusal("timeout", "A node has hung, so the request may be old, and was not carried out."),
    );
  }

  /**
   * Checks the permission `admin`. It logs denied callers, but not unauthenticated ones, which
   * could otherwise fill the log.
   */
  #checkPermission(caller: Caller, action: AdminAction): ServiceError | null {
    const { access, log } = this.#options;
    const refused = access.check(caller, "admin");
    // A node that is catching up reports a denial as "joining".
    const isDenied = refused?.code === "forbidden" || refused?.code === "joining";
    if (isDenied) log?.warn("administration denied", fieldsOf(caller, action));
    return refused;
  }

  /** Logs the action before it runs, so that a crash cannot leave an action without a log entry. */
  async #logged<T>(caller: Caller, action: AdminAction, act: () => Answer<T>): Answer<T> {
    const { log } = this.#options;
    const fields = fieldsOf(caller, action);
    log?.info("administration", fields);
    const answer = await act();
    if (answer.ok) return answer;
    const { code, effect } = answer.error;
    log?.info("administration failed", { ...fields, code, effect });
    return answer;
  }
}

/** The number in an `asOf` value `SCOPE.NUMBER`, or undefined if its scope is not `scope`. */
function countIn(stamp: string, scope: string): number | undefined {
  const [, given, count] = /^(.*)\.(\d{1,16})$/.exec(stamp) ?? [];
  return given === scope ? Number(count) : undefined;
}

function fieldsOf(
  { name, token }: Caller,
  { action, subject }: AdminAction,
): Record<string, string> {
  return {
    action,
    ...subject !== undefined && { subject },
    by: name ?? "nobody",
    ...token !== undefined && { tokenId: token },
  };
}
