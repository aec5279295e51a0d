/** The members of a cluster, and the results of changing them. */

/** A node that is `joining` becomes a voter when it has all data. Spares do not vote. */
export type MemberRole = "voter" | "joining" | "spare" | "leaving";

export type ListedMember = {
  readonly id: string;
  readonly role: MemberRole;
  readonly peerAddress: string;
  readonly clientAddress: string;
  /** The version of Keva that the member runs. Empty if it has never run. */
  readonly version: string;
};

export type MemberList = {
  readonly cluster: string;
  readonly leader: string | null;
  readonly members: readonly ListedMember[];
  /** The invitations that can still be used. */
  readonly invitations: readonly {
    /** The name of the invited node. Empty if the new nodes choose their own names. */
    readonly name: string;
    readonly expiresMs: number;
    /** How many nodes an invitation without a name still admits. */
    readonly count?: number;
  }[];
};

export type MemberEvent = {
  readonly kind: "joined" | "promoted" | "moved" | "leaving" | "removed";
  readonly id: string;
};

export type MemberUpdate = MemberList & {
  /** The changes since the previous update. Empty in the first update of each connection. */
  readonly events: readonly MemberEvent[];
};

export type Invitation = {
  /** The name of the invited node. Empty if the new nodes choose their own names. */
  readonly name: string;
  /** The text for `keva join`. Whoever has it can join, and read all data. */
  readonly invitation: string;
  readonly expiresMs: number;
};

export type Removal = {
  readonly name: string;
  /** False if the removal is stored, but the leader has not finished it yet. */
  readonly isComplete: boolean;
  /** The voters that remain. */
  readonly voters: readonly string[];
};

/** The result of finishing an upgrade. */
export type FinishedUpgrade = {
  /** The format level (the version of stored data and messages) that the cluster now writes. */
  readonly level: number;
  /** The members that have not confirmed the new format level yet. */
  readonly pending: readonly string[];
};

/** The result of a drain: `node` can be stopped, and the nodes in `complete` have all data. */
export type DrainAnswer = { readonly node: string; readonly complete: readonly string[] };

/** Where the members serve clients, as `host:port`. */
export type EndpointList = {
  readonly cluster: string;
  readonly endpoints: readonly string[];
  /** The unique id of the cluster, once it is founded. */
  readonly origin?: string;
};
