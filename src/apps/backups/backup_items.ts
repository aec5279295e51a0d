/**
 * Reads items of a backup that may be larger than memory.
 *
 * Nothing is printed before the whole file is verified, and expiry times follow their items in the
 * file. So a first pass keeps the wanted items. If they are many and the file can be read again, it
 * keeps only their expiry times, and a second pass streams the items.
 */

import {
  CommandError,
  compareBytes,
  EMPTY,
  hasPrefix,
  latin1Text,
  printableText,
} from "../../base/mod.ts";
import type { CheckedBackup } from "../../storage/backup/mod.ts";
import type { Item, Lease } from "../../state/kv/mod.ts";
import type { ExportedItem } from "../formats/mod.ts";
import {
  backupDisplayName,
  type BackupReadOptions,
  checkBackupFrom,
  mayReadTwice,
} from "./stored_backup.ts";
import { type BackupRequest, momentText, withBackup } from "./backup_place.ts";
import type { BackupApp } from "./backup_app.ts";

/** The items that the first pass keeps of a file, each counted with the size of its objects. */
const KEPT = { bytesMax: 16 * 1024 * 1024, bytesPerItem: 400 };

type Entry = readonly [key: Uint8Array, item: Item];

export type BackupItem = ExportedItem & { readonly revision: number; readonly heldBy?: Lease };

export type BackupItemsRequest = {
  readonly stored: BackupReadOptions;
  readonly prefix: Uint8Array;
  /** Called before the first item is emitted. */
  readonly onVerified?: (backup: CheckedBackup) => Promise<void>;
  /** Gets the items in the order of their keys, a batch at a time. */
  readonly emit: (items: Iterable<BackupItem>) => Promise<void>;
};

/** Reads the items of a file or of a moment in a place, and says which moment that is. */
export function readItemsOfMoment(
  app: BackupApp,
  source: BackupRequest,
  request: Omit<BackupItemsRequest, "stored">,
): Promise<void> {
  return withBackup(app, { ...source, copies: 2 }, (stored) => {
    if (stored.moment) app.notice(`as of ${momentText(app, stored.moment)}`);
    return readBackupItems(app, { ...request, stored });
  });
}

/** Throws a {@link CommandError} if the backup cannot be restored. */
export async function readBackupItems(
  app: BackupApp,
  request: BackupItemsRequest,
): Promise<void> {
  const { stored, prefix, emit } = request;
  const isWanted = (key: Uint8Array) => hasPrefix(key, prefix);
  const bytesMax = await mayReadTwice(app, stored) ? KEPT.bytesMax : Infinity;
  const expiries = new Map<string, number>();
  let kept: Entry[] = [];
  let [keptBytes, isSorted, last] = [0, true, EMPTY];
  const first = await checkBackupFrom(app, stored, {
    item(key, item) {
      if (!isWanted(key)) return;
      isSorted &&= compareBytes(last, key) < 0;
      last = key.slice();
      keptBytes += KEPT.bytesPerItem + key.length + item.value.length;
      if (keptBytes <= bytesMax) kept.push(copyOf(key, item));
    },
    expiry: (key, expiresMs) => void (isWanted(key) && expiries.set(latin1Text(key), expiresMs)),
  });
  await request.onVerified?.(first);
  const flush = () => {
    const entries = kept.sort(([a], [b]) => compareBytes(a, b));
    kept = [];
    return emit(entries.values().map((entry) => exported(entry, expiries, first)));
  };
  if (keptBytes > bytesMax) {
    kept = [];
    const second = await checkBackupFrom(app, stored, {
      item: (key, item) => void (isWanted(key) && kept.push(copyOf(key, item))),
      ...isSorted && { afterBlock: flush },
    });
    if (second.digest !== first.digest) {
      const name = printableText(backupDisplayName(stored.argument));
      throw new CommandError(`${name} was replaced while it was read; discard the output`);
    }
  }
  await flush();
}

function copyOf(key: Uint8Array, item: Item): Entry {
  return [key.slice(), { ...item, value: item.value.slice() }];
}

function exported(
  [key, { value, contentType, revision, lease: id }]: Entry,
  expiries: ReadonlyMap<string, number>,
  { leases }: CheckedBackup,
): BackupItem {
  const lease = id === undefined ? undefined : leases.get(id);
  const expiresMs = lease?.expiresMs ?? expiries.get(latin1Text(key));
  return {
    key,
    value,
    contentType,
    revision,
    ...expiresMs !== undefined && { expiresMs },
    ...lease && { heldBy: lease },
  };
}
