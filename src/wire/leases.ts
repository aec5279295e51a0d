/** Leases. Times of day are in milliseconds since 1970, by the cluster's clock. */

export type Lease = {
  /** 16 hexadecimal digits. */
  readonly id: string;
  readonly ttlMs: number;
  /** When it ends, unless it is renewed. */
  readonly expiresMs: number;
};
