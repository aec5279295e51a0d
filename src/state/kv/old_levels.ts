/** The released format levels from which a log is applied differently. Old logs are still replayed. */

/** Actions (etcd's commands), leases, versions of items, and the quotas of members. */
export const ETCD_API_FORMAT_LEVEL = 3;
/** Owners of leases, room for locks beyond the quota, and requests by caller. */
export const SHARING_FORMAT_LEVEL = 4;
