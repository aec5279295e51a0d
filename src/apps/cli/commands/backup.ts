/**
 * `keva backup`: all data of the cluster in one file, and what such a file contains.
 */

import { Command } from "@commander-js/extra-typings";
import {
  BACKUP_SUFFIX,
  backupName,
  checkBackupOfAnyLevel,
  type Encryption,
  pathInStore,
  type Recipients,
  storedName,
} from "../../../storage/backup/mod.ts";
import {
  bytesText,
  CommandError,
  limits,
  OutputError,
  printableText,
  unlessAborted,
  usageError,
} from "../../../base/mod.ts";
import { type BackupStream, type KevaClient, KevaError } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import {
  encryptionFor,
  encryptionOfCluster,
  openBackupDestination,
  readItemsOfMoment,
  saveBackupTo,
} from "../../backups/mod.ts";
import {
  ageIdentityOption,
  ageRecipientOption,
  atOption,
  clearTextOption,
  clusterIdOption,
} from "../io/backup_options.ts";
import { verifyCommand } from "./backup_verify.ts";
import { connectTo, resolveConnectionSettings } from "../connect/connect.ts";
import { throughRestarts } from "../connect/through_restarts.ts";
import { ProgressCounter } from "../io/counter.ts";
import { forbidden, itemCountText } from "../../common/mod.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { type ExportedItem, formatItem } from "../../formats/mod.ts";
import { keyBase64Option, keyHexOption, parsePrefix } from "../io/key_argument.ts";
import { clientCommand, timeoutOption } from "../io/options.ts";
import { allKeysOption, checkPrefixReach, rawPrefixOption } from "../io/prefix_reach.ts";
import { type BackupContext, backupContextOf } from "../connect/backup_app.ts";

const EPILOGUE = `
A backup contains items, tokens, policy and remembered requests as of one moment, after all writes that
were acknowledged before. It takes the permission admin. In a directory, the file is named after cluster,
revision and time. It is there only once it was read back and checked, and replaces no other.
If its node is drained or stops, it begins again as soon as an endpoint answers within a minute, unless it
goes to standard output.

s3://BUCKET/PREFIX is a directory in S3-compatible object storage. Endpoint, region and credentials come from
[backup] in keva.toml, else from AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY, else from the profile AWS_PROFILE in ~/.aws. Without keys, the role of the profile,
pod or container is used, or with KEVA_BACKUP_INSTANCE_ROLE=true that of the EC2 instance.

If the cluster has backup.age_recipients, the backup is encrypted for them, and its name ends in .age.
Otherwise values are in the file in clear text, unless you give --age-recipient. It is created with mode
0600. "keva restore" makes a new cluster from it.

Examples:
  keva backup /backup
  keva backup shop.snap
  keva backup s3://backups/shop
  keva backup - | ssh store "cat > shop.snap"
  keva backup verify shop.snap
  keva revert app/ --backup shop.snap`;

const PRINT_EPILOGUE = `
The lines are those of "keva export", so "keva import" stores them. Nothing is printed before the whole
file is verified. A large file is read twice for that; from a pipe, the printed items are kept in memory.

Examples:
  keva backup print shop.snap
  keva backup print shop.snap app/ | keva import --endpoints test:3801
  keva backup print s3://backups/shop app/ --at "2026-03-01 14:02:10"`;

const PRINTED_CHARACTERS = 64 * 1024;

export function backupCommand(outer: Context) {
  const context = backupContextOf(outer);
  const backup = clientCommand("backup")
    .summary("save all data of the cluster in a file")
    .description("Saves all data of the cluster in a file, or writes it to standard output (-).")
    .argument(
      "[target]",
      `a directory, a new file that ends in ${BACKUP_SUFFIX}, or -; s3://… for object storage`,
    )
    .addOption(ageRecipientOption())
    .addOption(clearTextOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (target, options) => {
      if (target === undefined) {
        throw usageError(
          `say where to: a directory, a file that ends in ${BACKUP_SUFFIX}, or - for standard output`,
        );
      }
      if (target === "-" && context.stdout.isTerminal) {
        throw usageError("a backup is no text; send it to a file or a program");
      }
      const chosen = await encryptionFor(context, options);
      const cluster = await resolveConnectionSettings(context, options);
      const keva = connectTo(context, cluster);
      // A node may run on this machine, and the backup should not slow down its answers.
      context.lowerPriority();
      const left = target === "-" ? "the output is incomplete" : "nothing was written";
      await runInterruptibly(
        context,
        left,
        async (signal) => {
          const encryption = chosen ??
            encryptionOfCluster(context, await recipientsOf(keva, signal));
          if (target === "-") return await print(context, keva, { signal, encryption });
          await throughRestarts(
            context,
            { target: cluster, signal, client: keva },
            (keva, onData) => save(context, keva, { target, signal, encryption, onData }),
          );
        },
      );
    });
  backup.addCommand(verifyCommand(context));
  backup.addCommand(printCommand(context));
  return backup;
}

function printCommand(context: BackupContext) {
  return new Command("print")
    .summary("write items of a backup as lines of JSON")
    .description("Writes the items of a backup whose keys begin with PREFIX as lines of JSON.")
    .argument("<file>", "the backup, also with gzip, or a backup location; - for standard input")
    .argument("[prefix]", "what the keys begin with; all keys without it")
    .addOption(allKeysOption())
    .addOption(rawPrefixOption())
    .addOption(atOption(context))
    .addOption(clusterIdOption())
    .addOption(ageIdentityOption())
    .addOption(keyBase64Option("PREFIX"))
    .addOption(keyHexOption("PREFIX"))
    .addHelpText("after", PRINT_EPILOGUE)
    .action(async (path, text, options) => {
      const prefix = parsePrefix(text ?? "", options);
      // The output is meant for "keva import", which would put other keys back too.
      if (text !== undefined) checkPrefixReach(prefix, options);
      let lines = "";
      let isFirst = true;
      const emit = async (items: Iterable<ExportedItem>, signal: AbortSignal) => {
        for (const item of items) {
          lines += formatItem(item, isFirst);
          isFirst = false;
          if (lines.length < PRINTED_CHARACTERS) continue;
          await unlessAborted(context.stdout.send(lines), signal);
          lines = "";
        }
      };
      await runInterruptibly(
        context,
        "the output is incomplete",
        (signal) =>
          readItemsOfMoment(
            context,
            { ...options, argument: path, signal },
            { prefix, emit: (items) => emit(items, signal) },
          ),
      );
      await context.stdout.send(lines);
    });
}

/** All members count, because the one that answers may be behind, or of an older version. */
async function recipientsOf(keva: KevaClient, signal: AbortSignal): Promise<Recipients> {
  const { members } = await keva.status({ signal }).catch((error) => {
    // The node names the permission for its status, which would not be enough.
    throw error?.code === "forbidden" ? forbidden("a backup takes the permission admin") : error;
  });
  const all = members.flatMap(({ status }) => status ?? []);
  const newestFirst = all.toSorted((a, b) => b.applied - a.applied);
  const known = newestFirst.find(({ backupRecipients }) => backupRecipients?.length);
  const encrypts = all.some((one) => one.backupRecipients ?? one.backup?.keysId);
  return known?.backupRecipients ?? (encrypts ? [] : null);
}

async function print(
  context: Context,
  keva: KevaClient,
  { signal, encryption }: Omit<Target, "target">,
): Promise<void> {
  const { stdout, stderr, ports: { clock } } = context;
  const backup = await keva.backup({ signal, clearText: true });
  const [recipients, chunks] = [encryption?.recipients ?? [], received(context, backup)];
  const isEncrypted = recipients.length > 0;
  let blockedMs = 0;
  try {
    for await (const chunk of isEncrypted ? context.age.encrypt(chunks, recipients) : chunks) {
      const startedAt = clock.now();
      stdout.write(chunk);
      blockedMs += clock.now() - startedAt;
      if (stdout.closed) throw OutputError.unread();
    }
  } catch (error) {
    if (!(error instanceof KevaError) || blockedMs < limits.bodyTimeoutMs) throw error;
    throw new CommandError(
      `${error.message}, probably because standard output was read too slowly: a node waits only ` +
        `${limits.bodyTimeoutMs / 1000} s for that; write a file, and copy it afterwards`,
    );
  }
  stderr.write(
    `wrote ${isEncrypted ? "an encrypted" : "a"} backup as of revision ${backup.revision}; ` +
      "check it where it is stored: keva backup verify FILE\n",
  );
}

type Target = {
  readonly target: string;
  readonly signal: AbortSignal;
  readonly encryption: Encryption | undefined;
};

async function save(
  context: BackupContext,
  keva: KevaClient,
  { target, onData, ...how }: Target & { readonly onData: () => void },
): Promise<void> {
  const { store, name: given } = await openBackupDestination(context, target, how);
  const backup = await keva.backup({ signal: how.signal, clearText: true });
  onData();
  const atMs = context.ports.clock.wallTime();
  const { cluster, revision } = backup;
  const id = backup.backupId ?? backup.origin ?? backup.clusterId;
  const name = given || storedName(backupName({ cluster, id, revision, atMs }), how.encryption);
  const chunks = received(context, backup);
  // Backup jobs are often upgraded after their cluster, and must not fail meanwhile.
  const check = checkBackupOfAnyLevel;
  const saved = await saveBackupTo(context, { store, name, chunks, check, ...how });
  const [content, checked] = "newerLevel" in saved
    ? [
      `format version ${saved.newerLevel}`,
      "its checksums match; verify and restore it with the cluster's newer version of Keva",
    ]
    : [itemCountText(saved.size), `checked; the digest of its data is ${saved.digest}`];
  const time = utcTime(atMs);
  const path = printableText(pathInStore(store, name));
  context.stdout.write(
    `Wrote ${path} (${content}, ${bytesText(saved.sizeBytes)}).\n` +
      `It is as of revision ${revision} and contains all writes acknowledged before ${time} UTC.\n` +
      `The file was read back and ${checked}.\n`,
  );
}

async function* received(
  context: Context,
  { chunks }: BackupStream,
): AsyncGenerator<Uint8Array, void, void> {
  const counter = new ProgressCounter(context, { verb: "received" });
  try {
    for await (const chunk of chunks) {
      counter.addBytes(chunk.length);
      yield chunk;
    }
  } finally {
    counter.clear();
  }
}

/** Formats a time as in `20:17:53`, by hand because `Intl` would take 30 ms to load. */
function utcTime(atMs: number): string {
  const seconds = Math.floor(atMs / 1000);
  const parts = [seconds / 3600 % 24, seconds / 60 % 60, seconds % 60];
  return parts.map((part) => String(Math.floor(part)).padStart(2, "0")).join(":");
}
