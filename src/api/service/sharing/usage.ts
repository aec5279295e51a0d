/** Describes for the status of a node who uses its pools and quotas. */

import type { PrefixUsage } from "../../../state/kv/mod.ts";
import { addressOfAccount, fromUtf8, NO_ACCOUNT, type Pool } from "../../../base/mod.ts";
import type { PoolShare, PoolStatus, PrefixQuotaView } from "../../../model/wire/mod.ts";

/** The status lists only the largest users, so that its size is bounded. */
const LISTED_MAX = 5;

export function prefixQuotaView({ prefix, quotaBytes, usedBytes }: PrefixUsage): PrefixQuotaView {
  const text = fromUtf8(prefix);
  const named = text.ok ? { prefix: text.value } : { prefixBase64: prefix.toBase64() };
  return { ...named, quotaBytes, usedBytes };
}

export function fullestPrefixes(all: readonly PrefixUsage[]): PrefixQuotaView[] {
  const shareOf = ({ usedBytes, quotaBytes }: PrefixUsage) => usedBytes / Math.max(1, quotaBytes);
  return all.toSorted((a, b) => shareOf(b) - shareOf(a)).slice(0, LISTED_MAX).map(prefixQuotaView);
}

export function poolStatus(pool: Pool, waiting = 0): PoolStatus {
  const { name, used, max, refusals, holdings } = pool;
  const largest = [...holdings].sort((a, b) => b[1] - a[1] || (a[0] < b[0] ? -1 : 1))
    .slice(0, LISTED_MAX).map(([account, used]): PoolShare => {
      const address = addressOfAccount(account);
      if (address !== null) return { address, used };
      return account === NO_ACCOUNT ? { used } : { caller: account, used };
    });
  return {
    name,
    used,
    max,
    refusals,
    users: holdings.size,
    largest,
    ...waiting > 0 && { waiting },
  };
}
