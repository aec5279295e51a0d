/** The quotas of key prefixes, with which applications cannot use up each other's space. */

import { err, limits, ok, printedKey } from "../../../base/mod.ts";
import {
  PREFIX_QUOTAS,
  prefixQuotaName,
  type PrefixUsage,
  type Revision,
} from "../../../state/kv/mod.ts";
import type { Caller } from "../access.ts";
import {
  type AdminDependencies,
  type AdminOptions,
  OUTDATED_REQUEST_ERROR,
} from "../admin_gate.ts";
import { type Answer, refusal } from "../errors.ts";
import { linearize } from "../linearize.ts";
import { updateRecords } from "../record_change.ts";
import { planPrefixQuotas, prefixInWords } from "../sharing/prefix_quotas.ts";

export class QuotaService {
  readonly #options: AdminDependencies;

  constructor(options: AdminDependencies) {
    this.#options = options;
  }

  async list(caller: Caller): Answer<PrefixUsage[]> {
    const { access, replica, deadline } = this.#options;
    const refused = access.check(caller, "inspect") ?? await linearize(replica, deadline()) ??
      access.check(caller, "inspect");
    return refused === null ? ok(replica.state.prefixQuotas.all()) : err(refused);
  }

  /** Sets the quota of a prefix, or removes it if `quotaBytes` is null. */
  set(
    caller: Caller,
    { prefix, quotaBytes }: { readonly prefix: Uint8Array; readonly quotaBytes: number | null },
    options: AdminOptions = {},
  ): Answer<{ readonly revision: Revision }> {
    const { gate, replica } = this.#options;
    const action = quotaBytes === null ? "quota remove" : "quota set";
    const subject = printedKey(prefix.subarray(0, limits.quotaPrefixBytesMax));
    return gate.change(caller, { action, subject, ...options }, async ({ asOf, deadlineAt }) => {
      const { state } = replica;
      const name = prefixQuotaName(prefix);
      const found = PREFIX_QUOTAS.revision(state, name);
      if (quotaBytes === null && found === 0) {
        return err(refusal("quotaMissing", `There is no quota for ${prefixInWords(prefix)}.`));
      }
      // A delayed request must not undo a later change.
      if ((found || state.recordDeletedAt) > asOf) return err(OUTDATED_REQUEST_ERROR);
      const write = quotaBytes === null
        ? ok({ checks: [PREFIX_QUOTAS.isAt(name, found)], mutations: [PREFIX_QUOTAS.delete(name)] })
        : planPrefixQuotas(state, [prefix], quotaBytes);
      const changed = write.ok ? await updateRecords(replica, write.value, deadlineAt) : write;
      return changed.ok ? ok({ revision: changed.value }) : changed;
    });
  }
}
