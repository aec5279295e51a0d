/** The table of the prefixes that have a quota. */

import { bytesText } from "../../../base/mod.ts";
import type { PrefixQuotaView } from "../../../client/mod.ts";
import { prefixText } from "../../../model/diagnosis/mod.ts";
import { table } from "./table.ts";

export function quotaTable(quotas: readonly PrefixQuotaView[]): string {
  const rows = quotas.map((
    one,
  ) => [prefixText(one), bytesText(one.usedBytes), bytesText(one.quotaBytes)]);
  return table([["PREFIX", "USED", "QUOTA"], ...rows]);
}
