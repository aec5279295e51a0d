/** Gives the library of backups the terminal, and the settings of this machine for S3. */

import { type BackupStore, openStore } from "../../../storage/backup/mod.ts";
import type { BackupLocation } from "../../../model/mod.ts";
import type { BackupConfig } from "../../../server/config/mod.ts";
import type { Context } from "../context.ts";
import type { BackupApp } from "../../backups/mod.ts";
import { appOf } from "../io/app.ts";
import { openInput } from "../io/input.ts";
import { ProgressCounter } from "../io/counter.ts";
import { runInterruptibly } from "../io/interruption.ts";

/** Somebody waits for a command, so it spends more memory on a download than a node does. */
const PARTS_AT_ONCE = 4;

export type BackupContext = Context & BackupApp;

export function backupContextOf(context: Context): BackupContext {
  const missing = "standard input is a terminal; name a backup, or pipe one in";
  return {
    ...context,
    ...appOf(context),
    openStore: (location, config) => openBackupStore(context, location, config),
    piped: () => openInput(context, { file: "-", missing }).chunks,
    progress: () => new ProgressCounter(context, { verb: "read" }),
    runInterruptibly: (left, work) => runInterruptibly(context, left, work),
  };
}

/** Reads the configuration only for S3, because a directory has no settings. */
export async function openBackupStore(
  context: Context,
  location: BackupLocation,
  config?: BackupConfig,
): Promise<BackupStore> {
  const settings = location.kind === "path" ? {} : config?.store ??
    (await import("./configured_nodes.ts")).configuredS3Settings(context) ??
    (await import("./local_nodes.ts")).localS3Settings(context, location.bucket);
  // After a disaster there may be no configuration, so this variable also counts without one.
  const usesInstanceRole = context.env["KEVA_BACKUP_INSTANCE_ROLE"]?.toLowerCase() === "true";
  return openStore(location, {
    ports: context.ports,
    settings: { ...config === undefined && { usesInstanceRole }, ...settings },
    outside: context.outside,
    mayReadPipes: true,
    partsAtOnce: PARTS_AT_ONCE,
  });
}
