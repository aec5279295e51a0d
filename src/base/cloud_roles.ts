/** The port to the services that give a role short-lived keys for object storage. */

export type RoleRequest = {
  /** Whether the metadata service of the machine may be asked. */
  readonly usesInstanceRole: boolean;
  /** Whether a profile names the role. Then no other role may take its place. */
  readonly isOfProfile: boolean;
  /** Set if the store has refused the last keys. */
  readonly isRefused: boolean;
  /** With `web`, this says how to reach the token service. */
  readonly region: string;
  readonly web: (url: string, init: RequestInit) => Promise<Response>;
};

export type RoleKeys = {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
};

/** Finds the role of this process, keeps its keys, and renews them before they expire. */
export type FetchRoleKeys = (request: RoleRequest) => Promise<RoleKeys>;
