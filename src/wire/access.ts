/** The keys of nodes, tokens and the policy. */

/** The authorised keys of the nodes, as known to one node. */
export type KeysView = {
  readonly node: string;
  /** Whether nodes authenticate each other by keys. If not, the other fields are absent. */
  readonly keyed: boolean;
  /** The public key of this node, as a line for the configuration of the other nodes. */
  readonly own?: string;
  readonly authorised?: readonly KeyView[];
  readonly links?: readonly {
    readonly node: string;
    readonly up: boolean;
    readonly trouble: string | null;
  }[];
  /** Connections that were refused recently. */
  readonly refused?: readonly {
    readonly host: string;
    readonly reason: string;
    readonly count: number;
    readonly lastMsAgo: number;
  }[];
};

export type KeyView = {
  readonly node: string;
  readonly fingerprint: string;
  /**
   * `own`: the key of this node; `proven`: used on a link that is up; `absent`: not in use;
   * `unknown`: the node is not in this cluster.
   */
  readonly state: "own" | "proven" | "absent" | "unknown";
};

export type TokenView = {
  readonly name: string;
  /** The part of the token that is not secret. */
  readonly id: string;
  readonly roles: readonly string[];
  /** The time is that of the node that created the token. */
  readonly createdAtMs: number;
};

export type TokenChange = {
  readonly name: string;
  readonly revision: number;
  /** Nodes that may not have applied the change yet. */
  readonly pending: readonly string[];
  /** The rules that were added or removed together with the token, if any. */
  readonly rules?: readonly string[];
  /** Other rules about the name, if any. They apply to every token that has it. */
  readonly rulesOfName?: readonly string[];
};

/** An invitation for a user that can still be used. Its token will have the same name, id and roles. */
export type OpenInvitation = TokenView & {
  /** The invitation ends at this cluster time. */
  readonly expiresMs: number;
  /** The token that has made it, if any. The invitation ends when that is revoked. */
  readonly author?: string;
};

export type UserInvitation = OpenInvitation & TokenChange & {
  /** Whoever has it and the name gets the token, once. */
  readonly secret: string;
  /** The identity of the cluster, which no other has. */
  readonly origin: string;
};

/** The rules that apply on one node. */
export type PolicyView = {
  readonly node: string;
  /** False if there are no rules, so that every authenticated client may do everything. */
  readonly inForce: boolean;
  readonly rules: readonly PolicyRule[];
  /** An error in the node's policy files. The node keeps the rules that it read before. */
  readonly trouble: string | null;
};

export type PolicyRule = {
  readonly rule: string;
  /** A file and line, or "cluster". */
  readonly source: string;
};

export type PolicyChange = {
  readonly rule: string;
  readonly revision: number;
  /** Nodes that may not have applied the change yet. */
  readonly pending: readonly string[];
};

export type PolicyVerdict = {
  readonly allowed: boolean;
  /** All roles that were considered, including those of the token. */
  readonly roles: readonly string[];
  /** The rule that decided. Null if no rule matches. */
  readonly by: PolicyRule | null;
  readonly inForce: boolean;
};
