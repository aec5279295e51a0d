/** `keva backup verify`: checks one backup, or all chains in a place. */

import { Command } from "@commander-js/extra-typings";
import {
  BACKUP_SUFFIX,
  type BackupFault,
  checkBackup,
  type CheckedBackup,
  checkEncryptedFile,
  ENCRYPTED_SUFFIX,
  sourceInStore,
  splitLocation,
  type Verification,
  withoutDamageAdvice,
} from "../../../storage/backup/mod.ts";
import { bytesText, CommandError, ok, printableText, type Result } from "../../../base/mod.ts";
import { timeText } from "../../../model/mod.ts";
import {
  backupDisplayName,
  backupLocation,
  type BackupReadOptions,
  checkBackupFrom,
  findPlace,
  hasBackupEnding,
  noBackups,
  readIdentities,
  readingIn,
  readOwnNamesOfPlace,
  type StoreAccess,
  type StoreListing,
  verifyFiles,
  warnOfLaterBackup,
  withCounter,
} from "../../backups/mod.ts";
import { ageIdentityOption, clusterIdOption } from "../io/backup_options.ts";
import type { BackupContext } from "../connect/backup_app.ts";
import type { Context } from "../context.ts";
import { itemCountText } from "../../common/mod.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { warn } from "../io/messages.ts";

const EPILOGUE = `
Runs the checks of "keva restore": verifies every checksum, decodes all data, and compares the digest.
For a directory or bucket, it checks all backups, replays the changes, and lists the revisions that can be
restored. Without --age-identity, encrypted files are compared with their checksum files. The exit code is 1
when a file is damaged or missing.

Examples:
  keva backup verify shop.snap
  keva backup verify s3://backups/shop
  ssh store "cat shop.snap.gz" | keva backup verify -`;

const BY_CHECKSUM = "With --age-identity, the data is checked too.";
/** A full backup and a change file. */
const FILES_IN_PROGRESS_MAX = 2;
const FAULTS_SHOWN_MAX = 10;

export function verifyCommand(context: BackupContext) {
  return new Command("verify")
    .summary("check that a backup can be restored")
    .description("Checks that a backup can be restored, by reading all of it.")
    .argument("<file>", "the backup, also with gzip, or a backup location; - for standard input")
    .addOption(clusterIdOption())
    .addOption(ageIdentityOption())
    .addHelpText("after", EPILOGUE)
    .action((argument, flags) =>
      runInterruptibly(context, "nothing is known about the backup", async (signal) => {
        const identities = await readIdentities(context, flags.ageIdentity);
        const stored = { argument, identities, signal };
        const place = await findPlace(context, { ...flags, argument, signal });
        if (place !== undefined) return await verifyPlace(context, place, { ...flags, ...stored });
        const name = printableText(backupDisplayName(argument));
        if (identities.length === 0 && argument.endsWith(ENCRYPTED_SUFFIX)) {
          await compareWithChecksum(context, stored);
          return context.stdout.write(`${name} matches its checksum file. ${BY_CHECKSUM}\n`);
        }
        const checked = await checkBackupFrom(context, stored);
        context.stdout.write(`${name} can be restored: ${contentOf(checked)}\n`);
      })
    );
}

function contentOf({ size: count, sizeBytes, head, digest }: CheckedBackup): string {
  const [items, size] = [itemCountText(count), bytesText(sizeBytes)];
  return `${items} as of revision ${head.ref.position.index}, ${size}, digest ${digest}`;
}

async function compareWithChecksum(
  context: BackupContext,
  stored: BackupReadOptions,
): Promise<void> {
  const { place, name } = splitLocation(backupLocation(stored.argument));
  const store = await context.openStore(place);
  const checked = await withCounter(
    context,
    stored.signal,
    ({ pause }) => checkEncryptedFile(store, name, { age: context.age, pause }),
  );
  if (checked.ok) return;
  const { reason, isDamaged } = checked.error;
  throw new CommandError(
    isDamaged ? reason : `${reason}; with --age-identity, no checksum file is needed`,
  );
}

async function verifyPlace(
  context: BackupContext,
  { store, clusters }: StoreListing,
  stored: BackupReadOptions & { readonly clusterId?: string },
): Promise<void> {
  const faults: string[] = [];
  for (const files of clusters) {
    const found = await verifyFiles(context, files, { ...stored, store });
    const counts = `${files.full.length} full, ${files.changes.length} with changes`;
    const title = `Cluster ${
      printableText(files.cluster)
    } with the ID ${files.id}; files: ${counts}.`;
    context.stdout.write([title, ...resultLines(context, found), ""].join("\n"));
    const [unchecked, ...more] = found.unchecked;
    if (unchecked !== undefined) {
      const others = more.length > 0 ? ` and ${more.length} more` : "";
      const text = `left out for lack of a checksum file or --age-identity: ${unchecked}${others}`;
      // In a bucket, a running cluster writes the checksum file some time after its file.
      if (store.location.startsWith("s3://") && more.length < FILES_IN_PROGRESS_MAX) {
        warn(context, text);
      } else faults.push(text);
    }
    warnOfLaterBackup(context, files);
    faults.push(...found.faults);
  }
  // Only the names that Keva gives tell the cluster of a damaged file.
  const own = stored.clusterId === undefined ? await ownNamesIn(context, { ...stored, store }) : [];
  let [isAnySound, isAnyUnchecked] = [clusters.length > 0, false];
  for (const file of own) {
    const checked = await checkOwnName(context, file, { ...stored, store });
    isAnySound ||= checked.ok;
    if (checked.ok) context.stdout.write(`${printableText(file)} ${checked.value}\n`);
    else if (isFault(file, checked.error)) faults.push(withoutDamageAdvice(checked.error));
    else {
      isAnyUnchecked = true;
      context.stdout.write(`Not checked: ${checked.error.reason}\n`);
    }
  }
  if (faults.length === 0 && !isAnySound) {
    if (isAnyUnchecked) throw new CommandError("no file could be checked");
    if (stored.clusterId === undefined) throw noBackups(store);
    throw new CommandError("no name of a file there has that cluster's ID; leave out --cluster-id");
  }
  if (faults.length === 0) return;
  const more = faults.length > FAULTS_SHOWN_MAX
    ? [`and ${faults.length - FAULTS_SHOWN_MAX} more`]
    : [];
  throw new CommandError([...faults.slice(0, FAULTS_SHOWN_MAX), ...more].join("\n"));
}

async function ownNamesIn(context: BackupContext, access: StoreAccess): Promise<string[]> {
  const { clusters, failed } = await readingIn(
    context,
    access,
    (reading) => readOwnNamesOfPlace(context, reading),
  );
  return [...clusters.flatMap(({ full }) => full), ...failed].map(({ file }) => file).sort();
}

/** A missing key or an archive is no fault of the file. A backup without read permission is one. */
function isFault(file: string, { isDamaged, isOtherKey, isArchived }: BackupFault): boolean {
  return isDamaged || (hasBackupEnding(file) && !isOtherKey && !isArchived);
}

/** Returns what to print after the name of the file. */
function checkOwnName(
  context: BackupContext,
  file: string,
  access: StoreAccess,
): Promise<Result<string, BackupFault>> {
  return readingIn(context, access, async (reading) => {
    const { store, unpack } = reading;
    const checked = await checkBackup(unpack(sourceInStore(store, file)), reading);
    if (checked.ok) return ok(`can be restored: ${contentOf(checked.value)}`);
    if (!checked.error.isOtherKey || !file.endsWith(BACKUP_SUFFIX + ENCRYPTED_SUFFIX)) {
      return checked;
    }
    const compared = await checkEncryptedFile(store, file, { ...reading, age: context.age });
    if (compared.ok) return ok("matches its checksum file.");
    return compared.error.isDamaged ? compared : checked;
  });
}

function resultLines(context: Context, { chains, archived, isByChecksum }: Verification): string[] {
  const time = (atMs: number) => timeText(atMs, context.timeZone()).replace(".000", "");
  return [
    ...chains.map(({ base, last, atMs }) =>
      last === base.revision
        ? `Revision ${last} can be restored, saved at ${time(atMs)}.`
        : `Revisions ${base.revision} to ${last} can be restored, saved from ${
          time(base.atMs)
        } to ${time(atMs)}.`
    ),
    ...archived.length > 0
      ? [`Archived files were not checked: ${archived.length}, such as ${archived[0]}.`]
      : [],
    ...isByChecksum ? [`Encrypted files were compared with their checksums. ${BY_CHECKSUM}`] : [],
  ];
}
