/** Metrics of what callers share. They name no caller or prefix, so their number is fixed. */

import { POOLS } from "../../base/mod.ts";
import type { NodeMetrics } from "../service/mod.ts";
import { counter, type Family, gauge } from "./family.ts";

export function sharingFamilies({ status }: NodeMetrics): Family[] {
  const { pools = [], fullPrefixes = [], endingCredentials = [] } = status;
  const byPool = (value: (pool: (typeof pools)[number]) => number) =>
    Object.keys(POOLS).map((name) => {
      // A node without TLS has no pool of handshakes.
      const pool = pools.find((one) => one.name === name);
      return { labels: { pool: name }, value: pool ? value(pool) : 0 };
    });
  const ends = (["token", "certificate"] as const).map((kind) => {
    const first = endingCredentials.find((one) => one.kind === kind);
    return { labels: { kind }, value: (first?.expiresMs ?? 0) / 1000 };
  });
  const [fullest] = fullPrefixes;
  return [
    gauge("keva_pool_used", "How much of a pool is in use.", byPool(({ used }) => used)),
    gauge("keva_pool_limit", "The limit of a pool, without its reserve.", byPool(({ max }) => max)),
    gauge(
      "keva_pool_largest_user",
      "How much of a pool its largest user holds.",
      byPool(({ largest }) => largest[0]?.used ?? 0),
    ),
    counter(
      "keva_pool_refusals_total",
      "How often something was refused or given up because a pool was short.",
      byPool(({ refusals }) => refusals),
    ),
    gauge(
      "keva_prefix_quota_fullest_ratio",
      "The share of its quota that the fullest prefix uses.",
      fullest ? fullest.usedBytes / Math.max(1, fullest.quotaBytes) : 0,
    ),
    gauge(
      "keva_credential_end_seconds",
      "When the first token or client certificate ends, in seconds since 1970; 0 if none does.",
      ends,
    ),
  ];
}
