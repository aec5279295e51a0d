/**
 * The last valid backup of the cluster. It is a record of the kind `setting`, whose body is JSON,
 * so that every node knows it after a restart. Clusters of format level 1 have no settings; there,
 * nodes learn it from each other and from the backup store.
 */

import { fromUtf8, utf8 } from "../../base/mod.ts";
import type { KvState, Write } from "../../kv/mod.ts";
import type { LastBackup } from "../../wire/mod.ts";

const RECORD = { of: "setting", name: "backup" } as const;
export const SETTINGS_FORMAT_LEVEL = 2;

/** The last backup that the replicated state records, unless another cluster has made it. */
export function recordedBackup(state: KvState, clusterId: string): LastBackup | undefined {
  const record = state.record(RECORD.of, RECORD.name);
  const text = record && fromUtf8(record.body);
  const { cluster, ...last } = text?.ok ? JSON.parse(text.value) : {};
  return cluster === clusterId ? readLastBackup(last) : undefined;
}

export function recordBackupCommand(last: LastBackup, clusterId: string): Write {
  const body = utf8(JSON.stringify({ cluster: clusterId, ...last }));
  return { checks: [], mutations: [{ kind: "setRecord", ...RECORD, body }] };
}

/** Validates a backup report from another node, which may run another version. */
export function readLastBackup(given: unknown): LastBackup | undefined {
  const { atMs, revision, path, by, keysId } = (given ?? {}) as Partial<LastBackup>;
  const isValid = Number.isSafeInteger(atMs) && Number.isSafeInteger(revision) &&
    typeof path === "string" && typeof by === "string";
  return isValid
    ? { atMs, revision, path, by, ...typeof keysId === "string" && { keysId } } as LastBackup
    : undefined;
}

/** Whether backup `last` is newer. Revisions decide first, because clocks can be set back. */
export function isNewer(last: LastBackup, other: LastBackup | undefined): boolean {
  if (other === undefined) return true;
  return last.revision > other.revision ||
    (last.revision === other.revision && last.atMs > other.atMs);
}
