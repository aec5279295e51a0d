/** Finds out before a write whether and how it can be undone. */

import { bytesText } from "../../base/mod.ts";
import { jobFrom } from "../../model/mod.ts";
import {
  type HistoryRoom,
  type KevaClient,
  KevaError,
  type KeyPermissions,
} from "../../client/mod.ts";
import { denialOf, type Selection } from "./permission.ts";
import type { App } from "../common/mod.ts";

/** The rest of the limit may go to the index. */
const SURE_SHARE = 1 / 2;

export type UndoPlan = Partial<HistoryRoom> & {
  /** The job with which to mark the writes. Absent for a caller that may read nothing. */
  readonly asJob?: string;
  readonly permissions: KeyPermissions;
};

/** What the caller can revert later: the whole selection, only the writes of its job, or nothing. */
export type UndoScope = "selection" | "job" | "none";

/** The plan has only permissions for a caller that may read nothing. */
export async function planUndo(
  { ports }: App,
  client: KevaClient,
  prefix?: Uint8Array,
): Promise<UndoPlan> {
  try {
    const room = await client.historyRoom(prefix && { prefix });
    const asJob = jobFrom(ports.random.bytes(4));
    return { ...room, asJob, permissions: await client.permissions() };
  } catch (error) {
    if (!(error instanceof KevaError) || error.status !== 403) throw error;
    return { permissions: await client.permissions() };
  }
}

/** `areKeysReadable` is about the keys that are written, which may be few of the selection. */
export function undoScopeOf(
  { permissions, asJob }: UndoPlan,
  selection: Selection,
  { areKeysReadable }: { readonly areKeysReadable: boolean },
): UndoScope {
  const denial = denialOf(permissions, "read", selection) ??
    denialOf(permissions, "write", selection);
  if (denial === undefined) return "selection";
  return asJob !== undefined && areKeysReadable ? "job" : "none";
}

/** Warns if the history may not keep changes of this size. False if it certainly does not. */
export function checkUndoFits(
  app: App,
  { limitBytes = Infinity }: UndoPlan,
  bytes: number,
): boolean {
  if (bytes <= SURE_SHARE * limitBytes) return true;
  const cause = limitBytes === 0
    ? "the node's disk is nearly full, so it is dropping its history"
    : `it replaces too much for the ${bytesText(limitBytes)} of storage.history_bytes`;
  app.warn(`only a backup is sure to undo this, because ${cause}`);
  return bytes <= limitBytes;
}

/** Warns and returns false if the history has already dropped the write at revision `first`. */
export async function checkUndoKept(
  app: App,
  client: KevaClient,
  { plan, first }: { plan: UndoPlan; first: number },
): Promise<boolean> {
  if (plan.limitBytes === undefined || first === 0) return true;
  const { oldestRevision = 0 } = await client.historyRoom().catch(() => plan);
  return checkUndoFits(app, plan, oldestRevision < first ? 1 : Infinity);
}
