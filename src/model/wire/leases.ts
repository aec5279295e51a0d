/** Leases as the HTTP API reports them. */

export type Lease = {
  /** The id of the lease, as 16 hexadecimal digits. */
  readonly id: string;
  readonly ttlMs: number;
  /**
   * When the lease ends unless it is renewed, in milliseconds since 1970 by the cluster's clock.
   */
  readonly expiresMs: number;
  /** Who was granted it. Only lists and lookups tell, and only to that caller or with `inspect`. */
  readonly owner?: string;
};
