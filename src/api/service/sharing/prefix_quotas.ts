/** Plans the command that sets quotas of prefixes, and explains the refusal of a full quota. */

import { bytesText, err, limits, ok, printedKey, type Result } from "../../../base/mod.ts";
import {
  type Command,
  type KvState,
  leasesNamedBy,
  PREFIX_QUOTAS,
  prefixQuotaName,
  type Write,
  writingStepsOf,
} from "../../../state/kv/mod.ts";
import { refusal, REFUSALS, type ServiceError } from "../errors.ts";

export function planPrefixQuotas(
  state: KvState,
  prefixes: readonly Uint8Array[],
  quotaBytes: number,
): Result<Write, ServiceError> {
  if (!Number.isSafeInteger(quotaBytes) || quotaBytes < 0) {
    return err(refusal("parameterInvalid", "A quota is a whole number of bytes."));
  }
  if (prefixes.some(({ length }) => length > limits.quotaPrefixBytesMax)) {
    const detail = `The prefix of a quota has at most ${limits.quotaPrefixBytesMax} bytes.`;
    return err(refusal("parameterInvalid", detail));
  }
  const names = prefixes.map(prefixQuotaName);
  if (new Set([...PREFIX_QUOTAS.names(state), ...names]).size > limits.prefixQuotasMax) {
    return err(refusal("recordsFull", `At most ${limits.prefixQuotasMax} prefixes have a quota.`));
  }
  return ok({
    checks: names.map((name) => PREFIX_QUOTAS.unchanged(state, name)),
    mutations: prefixes.map((prefix) => PREFIX_QUOTAS.set({ prefix, quotaBytes })),
  });
}

/** The refusal of a command that exceeds the quota of a prefix. It names the fullest one. */
export function prefixQuotaRefusal(command: Command, state: KvState): ServiceError {
  const [fullest] = writingStepsOf(command).flatMap(({ key }) => state.prefixQuotas.covering(key))
    .sort((a, b) => a.quotaBytes - a.usedBytes - (b.quotaBytes - b.usedBytes));
  if (fullest === undefined) return REFUSALS.prefixQuotaExceeded;
  const { prefix, usedBytes, quotaBytes } = fullest;
  const detail = `The write would add data beyond the quota of ${prefixInWords(prefix)}, ` +
    `which has ${usedBytes} of its ${quotaBytes} bytes.`;
  return { ...REFUSALS.prefixQuotaExceeded, detail };
}

/** The refusal of a command beyond the cluster's quota. It explains the room for locks if need be. */
export function clusterQuotaRefusal(command: Command, state: KvState): ServiceError {
  const isAboutLeases = leasesNamedBy(command).length > 0 ||
    writingStepsOf(command).some(({ key }) => state.find(key)?.lease !== undefined);
  if (!isAboutLeases) return REFUSALS.quotaExceeded;
  const detail = "The cluster's quota is full. Each caller may still have " +
    `${bytesText(limits.lockBytesMax)} in its leases, and those items must keep their leases.`;
  return { ...REFUSALS.quotaExceeded, detail };
}

export function prefixInWords(prefix: Uint8Array): string {
  return prefix.length === 0 ? "the empty prefix" : `the prefix ${printedKey(prefix)}`;
}
