/** `keva backup-etcd`: saves the data of a running etcd as a backup that Keva can restore. */

import type { EtcdClient } from "../../../api/mod.ts";
import {
  BACKUP_SUFFIX,
  backupName,
  checkBackup,
  encodeImportAsBackup,
  pathInStore,
  storedName,
} from "../../../storage/backup/mod.ts";
import { bytesText, limits, printableText, unlessAborted, utf8 } from "../../../base/mod.ts";
import { type ImportedUsers, importUsers } from "../../../api/service/mod.ts";
import type { Context } from "../context.ts";
import {
  type BackupToSave,
  encryptionFor,
  EtcdCompactedError,
  EtcdReader,
  openBackupDestination,
  readEtcdUsers,
  saveBackupTo,
} from "../../backups/mod.ts";
import { ageRecipientOption, clearTextOption } from "../io/backup_options.ts";
import { connectEtcd, etcdCommand } from "../connect/etcd.ts";
import { ProgressCounter } from "../io/counter.ts";
import { itemCountText } from "../../common/mod.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { warn } from "../io/messages.ts";
import { type BackupContext, backupContextOf } from "../connect/backup_app.ts";

const EPILOGUE = `
Stop the programs that write to etcd first. The backup has all keys at one revision, with their
revisions, versions and leases, and the users and roles, but no history or passwords. etcd is only read.
With authentication, the user or the certificate needs the role root.

"keva init --from" or "keva restore" makes a new cluster from the file. Its revisions are higher than those
of etcd, so clients that remember one read everything again.

Examples:
  keva backup-etcd etcd.snap --endpoints host1:2379,host2:2379,host3:2379
  keva backup-etcd etcd.snap --cacert ca.crt --cert client.crt --key client.key
  keva backup-etcd etcd.snap --user root --password-file root.txt`;

/** How many times the read is tried if etcd keeps compacting the revision being read. */
const ATTEMPTS = 3;

export function backupEtcdCommand(outer: Context) {
  const context = backupContextOf(outer);
  return etcdCommand("backup-etcd")
    .summary("save the data of a running etcd as a backup, to move to Keva")
    .description("Saves all keys and leases of a running etcd as a backup of Keva.")
    .argument(
      "<target>",
      `a directory, or a new file that ends in ${BACKUP_SUFFIX}; s3://… for object storage`,
    )
    .addOption(ageRecipientOption())
    .addOption(clearTextOption())
    .addHelpText("after", EPILOGUE)
    .action(async (target, options) => {
      const encryption = await encryptionFor(context, options);
      const etcd = await connectEtcd(context, options);
      await runInterruptibly(context, "nothing was written", async (signal) => {
        try {
          await saveRepeatedly(context, etcd, {
            ...await openBackupDestination(context, target, { signal, encryption }),
            signal,
            encryption,
          });
        } finally {
          etcd.close();
        }
      });
    });
}

type Destination = Omit<BackupToSave, "chunks">;

async function saveRepeatedly(
  context: BackupContext,
  etcd: EtcdClient,
  place: Destination,
): Promise<void> {
  for (let attempt = 1;; attempt++) {
    try {
      return await save(context, etcd, place);
    } catch (error) {
      if (!(error instanceof EtcdCompactedError) || attempt === ATTEMPTS) throw error;
      warn(context, "etcd has compacted the revision that was being read; starting again");
    }
  }
}

async function save(context: BackupContext, etcd: EtcdClient, place: Destination): Promise<void> {
  const { clock, hash } = context.ports;
  const counter = new ProgressCounter(context, { verb: "received" });
  const reader = new EtcdReader({ etcd, clock, counter, signal: place.signal });
  const data = await reader.open();
  const { revision, timeMs: atMs } = data;
  counter.itemsTotal = data.size;
  const id = hash.sha256(utf8(data.source)).toHex();
  const name = place.name ||
    storedName(backupName({ cluster: "etcd", id, revision, atMs }), place.encryption);
  const foreign = await unlessAborted(readEtcdUsers(etcd), place.signal);
  const imported = foreign.ok
    ? importUsers(foreign.value, { ...context.ports, revision, timeMs: atMs })
    : { records: [], users: [], notes: [`users and roles are left out: ${foreign.error.reason}`] };
  const chunks = encodeImportAsBackup(hash, { ...data, records: imported.records });
  const file = { ...place, name, chunks, check: checkBackup };
  const { size, sizeBytes } = await saveBackupTo(context, file)
    .finally(() => counter.clear());
  const path = printableText(pathInStore(place.store, name));
  const leases = reader.leaseCount === 1 ? "1 lease" : `${reader.leaseCount} leases`;
  const content = `${itemCountText(size)}, ${leases}, ${bytesText(sizeBytes)}`;
  context.stdout.write(
    `Wrote ${path} (${content}), as of etcd's revision ${revision}.\n` +
      `The file was read back and checked. Give it to "keva init --from", or to "keva restore" on each node.\n`,
  );
  warnOfData(context, reader);
  warnOfUsers(context, imported);
  // The backup is already complete, so a failure to get etcd's revision is only a warning.
  warnOfWriters(context, revision, await reader.currentRevision().catch(() => null));
}

function warnOfData(context: Context, { endedLeases, longValues }: EtcdReader): void {
  if (endedLeases > 0) {
    warn(context, `${endedLeases} of the leases ended meanwhile; Keva will delete their keys too`);
  }
  if (longValues.count === 0) return;
  warn(
    context,
    `these values have more than ${limits.valueBytesMax} bytes; raise limits.value_bytes_max, or ` +
      "clients cannot write them again",
  );
  for (const line of longValues.lines) warn(context, line);
}

function warnOfUsers(context: Context, { users, notes }: ImportedUsers): void {
  for (const note of notes) warn(context, note);
  if (users.length === 0) return;
  warn(
    context,
    'etcd reveals no passwords, so give these users new ones with "etcdctl user passwd", unless ' +
      `they use certificates: ${users.join(", ")}`,
  );
  warn(
    context,
    'unless "keva init" makes the new cluster or it sets access.clients, it is open until "etcdctl auth enable"',
  );
}

/** Warns if etcd has changed since revision `saved`. `now` is its revision, or null if unknown. */
function warnOfWriters(context: Context, saved: number, now: number | null): void {
  if (now === saved) return;
  warn(
    context,
    now === null
      ? "etcd gave no further answer, so it is not known whether it has changed meanwhile"
      : `etcd is at revision ${now} by now, and the backup lacks the changes after ${saved}; ` +
        "unless only leases have expired, stop its writers and make another backup",
  );
}
