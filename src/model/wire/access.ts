/** The keys of nodes, tokens and the policy. */

import type { CertificateView } from "./authority.ts";

/** The authorised keys of the nodes, as known to one node. */
export type KeysView = {
  readonly node: string;
  /** Whether nodes authenticate each other by keys. If not, the fields below are absent. */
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
  /** When the token was created, by the clock of the node that created it. */
  readonly createdAtMs: number;
  /** When the token expires, in milliseconds since 1970 by the cluster's clock. Absent: never. */
  readonly endsAtMs?: number;
  /** Set for a user of etcd's API, which logs in with a password, and has its roles from rules. */
  readonly isUser?: boolean;
};

export type TokenChange = {
  readonly name: string;
  readonly revision: number;
  /** Nodes that may not have applied the change yet. */
  readonly pending: readonly string[];
  /** After a revocation: the id of the token or invitation, and the certificates, that have ended. */
  readonly tokenId?: string;
  readonly certificates?: readonly CertificateView[];
  /** The rules that were added or removed together with the token, if any. */
  readonly rules?: readonly string[];
  /** Other rules about the name, if any. After a revocation: those that could not be removed. */
  readonly rulesOfName?: readonly string[];
  /** After a revocation: the number of leases that the name still has, if any. */
  readonly leases?: number;
};

/** An unused invitation for a user. The user's token will have the same name, id and roles. */
export type OpenInvitation = TokenView & {
  /** When the invitation expires, in milliseconds since 1970 by the cluster's clock. */
  readonly expiresMs: number;
  /** The token that created the invitation, if any. Revoking that token ends the invitation. */
  readonly author?: string;
};

export type UserInvitation = OpenInvitation & TokenChange & {
  /** The secret that, together with the name, can be exchanged for the token once. */
  readonly secret: string;
  /** The unique identity of the cluster. */
  readonly origin: string;
};

/** The rules that apply on one node. */
export type PolicyView = {
  readonly node: string;
  /** False if every client may do everything, as on a node that needs no credentials. */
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
  /** The verdict for each kind of credential that the name has. One of them is enough for `allowed`. */
  readonly credentials?: readonly CredentialVerdict[];
};

export type CredentialVerdict = Pick<PolicyVerdict, "allowed" | "roles" | "by"> & {
  readonly kind: "token" | "invitation" | "certificate";
  readonly hasEnded?: boolean;
};

/** Sorted ranges of keys in hex. A range does not include its end. */
type HexRanges = readonly { readonly start: string; readonly end: string | null }[];

/** What a caller may do. */
export type OwnPermissions = {
  readonly read: HexRanges;
  readonly write: HexRanges;
  readonly watch: HexRanges;
  readonly inspect: boolean;
  readonly admin: boolean;
};
