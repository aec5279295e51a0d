/** Finds out what the revert of a folder would do. */

import { err, ok, type Result } from "../../../base/mod.ts";
import {
  jobFrom,
  type Moment,
  parseMoment,
  revertActionOf,
  RevertCost,
} from "../../../model/mod.ts";
import type { Difference, KevaClient } from "../../../client/mod.ts";
import { KEPT_TEXTS } from "./restore.ts";

/** Further keys of a group are only counted. */
const ROWS_MAX = 200;
/** For each page and part, which may have megabytes of old values. */
const TIMEOUT_MS = 60_000;

export type RevertForm = {
  readonly to: string;
  /** Empty for now. */
  readonly from: string;
  readonly conflicts: "skip" | "overwrite";
  readonly leased: boolean;
  /** Set for the undo of a revert, so that it leaves out what others wrote between the parts. */
  readonly job?: string | undefined;
};

export type KeyGroup = { count: number; readonly rows: { key: Uint8Array; note: string }[] };

export type RevertPlan = {
  /** Its moments are revisions, so that the revert undoes only what the preview has shown. */
  readonly request: Pick<RevertForm, "conflicts" | "leased" | "job"> & {
    readonly asJob: string;
    readonly prefix: Uint8Array;
    readonly since: number;
    readonly until: number;
    readonly timeoutMs: number;
  };
  readonly changed: KeyGroup;
  readonly kept: KeyGroup;
  /** Whether the earlier items are too large for the copy that a revert in parts begins with. */
  readonly isTooLargeToCopy: boolean;
};

/** Returns a sentence if the form is filled in wrongly. Other failures are thrown. */
export async function readRevertPlan(
  client: KevaClient,
  form: RevertForm & { readonly prefix: Uint8Array; readonly signal: AbortSignal },
): Promise<RevertPlan | string> {
  const { prefix, conflicts, leased, signal } = form;
  const [to, from] = [momentOf(form.to), form.from.trim() ? momentOf(form.from) : ok(undefined)];
  if (!to.ok) return `"${form.to}" ${to.error}.`;
  if (!from.ok) return `"${form.from}" ${from.error}.`;
  const since = await client.revision({ at: to.value, signal, timeoutMs: TIMEOUT_MS });
  const until = await client.revision({ at: from.value, signal, timeoutMs: TIMEOUT_MS });
  const asJob = jobFrom(crypto.getRandomValues(new Uint8Array(4)));
  const request = {
    ...form.job && { job: form.job },
    asJob,
    prefix,
    since,
    until,
    conflicts,
    leased,
    timeoutMs: TIMEOUT_MS,
  };
  const [changed, kept]: [KeyGroup, KeyGroup] = [{ count: 0, rows: [] }, { count: 0, rows: [] }];
  const cost = new RevertCost();
  for await (const difference of client.diff({ ...request, signal })) {
    const action = revertActionOf(difference, form);
    if (action === "done") continue;
    const group = action === "keep" || action === "skip" ? kept : changed;
    if (group === changed) cost.add(difference);
    const row = { key: difference.key, note: noteOf(difference, action) };
    if (group.count++ < ROWS_MAX) group.rows.push(row);
  }
  return {
    request,
    changed,
    kept,
    isTooLargeToCopy: !cost.fitsMemory,
  };
}

function noteOf(
  { before, after, kept }: Difference,
  action: ReturnType<typeof revertActionOf>,
): string {
  if (action === "keep" && kept) return KEPT_TEXTS[kept];
  if (action === "skip") return "this key has changed again";
  const effect = before === null ? "delete" : after === null ? "create again" : "change back";
  return action === "overwrite" ? `${effect}, and lose its later change` : effect;
}

function momentOf(text: string): Result<Moment, string> {
  const [, date, time] = /^(\d{4}-\d\d-\d\d)[T ]?(.*)$/i.exec(text.trim()) ?? [];
  if (date === undefined || "Temporal" in globalThis) {
    return parseMoment(text, new Intl.DateTimeFormat().resolvedOptions().timeZone);
  }
  // `parseMoment` needs `Temporal` for times, which some browsers lack.
  const timeMs = Date.parse(`${date}T${time || "00:00"}`);
  return Number.isNaN(timeMs) ? err("is not a time such as 2026-03-01 14:02:10") : ok({ timeMs });
}
