/**
 * Whether a cluster encrypts its backups, and for whom. A record says so, because settings are left
 * behind by a restore, and unknown to commands. Older versions store it without reading it.
 */

import { fromUtf8, limits } from "../../../base/mod.ts";
import { type RecordSource, SettingRecord } from "../../../state/kv/mod.ts";

/** The public keys of a cluster that encrypts: empty if they are not known. Null is clear text. */
export type Recipients = readonly string[] | null;

export const RECIPIENTS = new SettingRecord<Recipients>({
  name: "backup-recipients",
  read: (reader) => reader.flag() ? Array.from({ length: reader.u8() }, () => reader.text()) : null,
  write: (writer, keys) => {
    writer.u8(Number(keys !== null));
    if (keys !== null) writer.u8(keys.length);
    for (const key of keys ?? []) writer.text(key);
  },
});

/** What the record can hold of `keys`. Three post-quantum keys are too long for it. */
export function recordable(keys: Recipients): Recipients {
  return RECIPIENTS.toRecord(keys, 0).body.length <= limits.recordBodyBytesMax ? keys : [];
}

/** The record with the last scheduled backup, as JSON. */
export const LAST_BACKUP_RECORD = { of: "setting", name: "backup" } as const;

export function lastBackupFields(source: RecordSource): Record<string, unknown> {
  const record = source.record(LAST_BACKUP_RECORD.of, LAST_BACKUP_RECORD.name);
  const text = record && fromUtf8(record.body);
  return text?.ok ? JSON.parse(text.value) : {};
}

/** Undefined if the cluster has never encrypted, nor been told not to. */
export function storedRecipients(source: RecordSource): Recipients | undefined {
  const stored = RECIPIENTS.get(source);
  // Up to 0.4.0, only a hash of the keys was stored.
  return stored === undefined && "keysId" in lastBackupFields(source) ? [] : stored;
}

export const SET_RECIPIENTS =
  "set backup.age_recipients, or backup.clear_text = true for backups that anyone can read";
