/**
 * A job that runs once per period records a successful run as `NAME/.done/LEASE`. That is under the
 * lock's prefix, so it needs no further permission, but it is no part of the queue. It ends with the
 * id of its lease like a lock's key, so whatever leaves locks alone (`isLockKey`) does so with it.
 */

import { latin1Text } from "./bytes.ts";
import { isLockKey } from "./reverts.ts";

export const RUN_RECORDS = "/.done/";

export function isRunRecord(key: Uint8Array, lease: bigint | string | undefined): boolean {
  return isLockKey(key, lease) && latin1Text(key).replace(/[^/]*$/, "").endsWith(RUN_RECORDS);
}
