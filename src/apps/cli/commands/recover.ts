/**
 * `keva recover`: a new cluster from the data directories that are left of one that has lost its
 * majority.
 */

import { Command } from "@commander-js/extra-typings";
import {
  BACKUP_SUFFIX,
  checkBackup,
  ENCRYPTED_SUFFIX,
  pathInStore,
  storedRecipients,
} from "../../../storage/backup/mod.ts";
import {
  bytesText,
  catchCommandError,
  CommandError,
  listText,
  printable,
  printableText,
  shellPath,
  usageError,
} from "../../../base/mod.ts";
import { checkedPathFromFlagOrEnv, SYSTEM_CONFIG_FILE } from "../../../server/host/mod.ts";
import {
  carryOverNodeFiles,
  openRecovery,
  type RecoveredState,
  type Recovery,
  singleNodeConfig,
} from "../../../server/setup/mod.ts";
import type { Context } from "../context.ts";
import {
  type BackupToSave,
  encodeStateAsBackup,
  encryptionFor,
  encryptionOfCluster,
  newerBackups,
  openBackupDestination,
  restoreDirectory,
  saveBackupTo,
} from "../../backups/mod.ts";
import { ageRecipientOption, clearTextOption } from "../io/backup_options.ts";
import { nodeInDirectory, onlyLocalDirectory } from "../connect/local_nodes.ts";
import { askClusterName } from "../io/cluster_name.ts";
import { itemCountText } from "../../common/mod.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { warn } from "../io/messages.ts";
import { hasUnit, isServiceDirectory, START_SERVICE } from "../io/service_text.ts";
import type { BackupConfig } from "../../../server/config/mod.ts";
import { type BackupContext, backupContextOf } from "../connect/backup_app.ts";

const EPILOGUE = `
For a cluster that can never have a majority again, because too many nodes have lost their data. Stop the
remaining nodes first. Their data directories, or copies that were made after the stop, are only read. The
most advanced one is used, and the output says whether others may have had later writes, or have
another history.

With a file, the result is a backup: restore it for all nodes of the new cluster, see "keva restore". With
a directory, it is the data directory of a new cluster with a single node. It gets the node.key of the old
directory, and its keva.toml if that lists no other node, as after "keva init" or "keva join".

The file is encrypted like the cluster's other backups. If those have later writes than the directories,
restore from them instead: the command then refuses to make a directory.

A damaged value is taken from another directory. Other damage is refused. With --salvage, the data is used
up to the first write that cannot be read, items whose values no directory has are left out, and the output
says what is lost.

Keep the old nodes off: a majority of them would be a second cluster. They stop by themselves only if
they reach a new node at its old address, with its old key.

Examples:
  keva recover /var/lib/keva /mnt/host2/keva --to recovered.snap
  keva recover /var/lib/keva --to /var/lib/keva.new --cluster-name shop`;

export function recoverCommand(outer: Context) {
  const context = backupContextOf(outer);
  return new Command("recover")
    .summary("make a new cluster from the data that is left of an old one")
    .description("Makes a new cluster from data directories that are left of an old one.")
    .argument(
      "[dirs...]",
      "the data directories that are left (default: that of this machine's node)",
    )
    .option("-w, --working-directory <path>", "one of them")
    .requiredOption(
      "--to <target>",
      `a new file that ends in ${BACKUP_SUFFIX}, or a new data directory`,
    )
    .option("--cluster-name <name>", "the name of the cluster, which is asked for otherwise")
    .option("--salvage", "use the sound parts of damaged directories, although writes may be lost")
    .option("--revive-revoked", "make a directory although the backups have later writes")
    .addOption(ageRecipientOption())
    .addOption(clearTextOption())
    .addHelpText("after", EPILOGUE)
    .action(async (given, { clusterName, to, salvage, workingDirectory, ...flags }) => {
      const named = [...given, workingDirectory ?? []].flat();
      const directories = named.length > 0 ? named : [onlyLocalDirectory(context) ?? []].flat();
      if (directories.length === 0) throw usageError("name the data directories that are left");
      const target = checkedPathFromFlagOrEnv(context, { flag: "--to", given: to }) as string;
      const isFile = ["", ENCRYPTED_SUFFIX].some((end) => target.endsWith(BACKUP_SUFFIX + end));
      const chosen = await encryptionFor(context, flags);
      if (chosen !== undefined && !isFile) {
        throw usageError(
          `--age-recipient and --clear-text are for a ${BACKUP_SUFFIX} file in --to`,
        );
      }
      const { ports } = context;
      const opened = openRecovery({ ports, paths: directories, maySalvage: salvage });
      if (!opened.ok) throw new CommandError(printableText(opened.error.reason));
      const recovery = opened.value;
      try {
        const loaded = await runInterruptibly(context, "nothing was recovered", async (signal) => {
          const state = await recovery.load(async () => {
            await ports.clock.yield();
            signal.throwIfAborted();
          });
          if (!state.ok) throw new CommandError(printableText(state.error.reason));
          return state.value;
        });
        const newer = flags.reviveRevoked ? undefined : await newerBackups(
          context,
          backupSettingsOf(context, recovery.found[0].path),
          loaded.state,
        );
        if (newer !== undefined && !isFile) {
          throw new CommandError(
            `${newer}; restore from the backups, or give --revive-revoked to go on without their ` +
              "writes and revocations",
          );
        }
        if (newer !== undefined) warn(context, `${newer}; prefer them for a new cluster`);
        const file = isFile ? await destinationOf(context, loaded, { target, chosen }) : undefined;
        report(context, recovery, loaded);
        const name = clusterName ?? await askClusterName(context, "nothing was recovered");
        if (!recovery.isNamed(name)) {
          throw new CommandError(`the cluster is not called "${printableText(name)}"`);
        }
        await runInterruptibly(context, "nothing was recovered", async (signal) => {
          const old = recovery.found[0].path;
          const node = recovery.found[0].id || (recovery.voterIds[0] as string);
          if (file === undefined) {
            const single = { directory: target, old, cluster: name, node, signal };
            return await toDirectory(context, loaded, single);
          }
          await toFile(context, loaded, { ...file, signal });
          const path = pathInStore(file.store, file.name);
          const key = file.encryption?.recipients.length ? " --age-identity KEY_FILE" : "";
          const step = singleNodeConfig(context, old, node) === undefined
            ? `restore it for all nodes of the new one: keva restore ${shellPath(path)}`
            : `make a new one, which the other machines join: keva init --from ${shellPath(path)}`;
          context.stdout.write(`Only if the old cluster is given up, ${step}${key}\n`);
        });
        context.stdout.write(
          "Before the new cluster starts, stop all nodes that still have the old data, and keep them " +
            "off until it is moved aside. If they cannot reach and verify the new cluster, they form " +
            "a second cluster.\n",
        );
      } finally {
        recovery.close();
      }
    });
}

async function destinationOf(
  context: BackupContext,
  { state }: RecoveredState,
  { target, chosen }: { readonly target: string; readonly chosen: BackupToSave["encryption"] },
): Promise<Omit<BackupToSave, "chunks" | "signal">> {
  const encryption = chosen ?? encryptionOfCluster(context, storedRecipients(state));
  return { ...await openBackupDestination(context, target, { encryption }), encryption };
}

function report({ stdout }: Context, recovery: Recovery, loaded: RecoveredState): void {
  const { found, rivals, unusable, voterIds: voters, absent, isComplete } = recovery;
  const { state, itemsLost, areRecordsLost, lostValues } = loaded;
  const [used] = found;
  const lines = [
    ...found.flatMap((node) => linesOf(node, node === used)),
    ...unusable.map((fault) => `${fault}; it is left out`),
  ];
  if (itemsLost !== undefined) {
    lines.push(
      `Only a damaged snapshot is left, which has lost ${
        itemCountText(itemsLost)
      }. Later writes to these ` +
        "items may have had other results. Expiry times, tokens and rules may be missing too.",
    );
  }
  if (lostValues !== undefined) lines.push(...lostValueLines(lostValues, state.applied));
  if (areRecordsLost) {
    lines.push(
      "The settings, tokens and policy of the cluster are lost. Unless keva.toml requires credentials, " +
        "it is open to all, so keep clients away from the restored one until you have set them again.",
    );
  }
  const losses = [
    ...absent.length > 0
      ? [`Acknowledged writes that only ${absent.join(" and ")} had are lost.`]
      : [],
    ...found.some(({ isDoubtful }) => isDoubtful) || absent.length === 0
      ? [`${absent.length > 0 ? "Others" : "Acknowledged writes"} may be missing.`]
      : [],
  ];
  const isWhole = isComplete(state);
  const halted = found.filter(({ isHalted }) => isHalted).map(({ id }) => id);
  const except = (lostValues === undefined ? "" : " except those of the items left out") +
    (halted.length > 0 ? `, unless ${listText(halted)} had another history` : "");
  if (rivals.length > 0) {
    lines.push(
      ...rivals.map(rivalLine),
      `This is the history of ${used.path} alone, so acknowledged writes may be missing.`,
      "To save the writes of another history, or to choose it, recover from its directories alone: " +
        `keva recover ${shellPath(rivals[0]?.node.path as string)} --to OTHER${BACKUP_SUFFIX}` +
        (rivals[0]?.node.damage === undefined ? "" : " --salvage"),
    );
  } else {
    lines.push(
      (absent.length === voters.length
        ? "This is the data of no voter, so the newest writes may be missing. "
        : `This is the data of ${voters.length - absent.length} of ${voters.length} nodes. `) +
        (isWhole ? `It contains all acknowledged writes${except}.` : losses.join(" ")),
    );
    const ahead = found.find(({ last, damage }) => damage && last.index > used.last.index);
    if (ahead !== undefined) {
      lines.push(
        `${ahead.path} has later writes, which are left out because it is damaged. To save them, ` +
          `compare this result with that of: keva recover ${
            shellPath(ahead.path)
          } --salvage --to OTHER${BACKUP_SUFFIX}`,
      );
    }
    if (isWhole) lines.push("That holds only if no directory is an older copy of its node's data.");
  }
  // A halted or damaged node may not know of newer members, so warn that those may still serve.
  if (used.isHalted || (absent.length > 0 && used.damage !== undefined)) {
    lines.push(
      "If the other nodes still serve clients, leave them running and do not restore this: " +
        '"keva backup print" shows the items of a backup, and "keva import" stores those you need.',
    );
  }
  stdout.write(lines.map((line) => `${printableText(line)}\n`).join(""));
}

function lostValueLines(
  { count, keys, fault, endsLog }: NonNullable<RecoveredState["lostValues"]>,
  revision: number,
): string[] {
  const names = keys.map((key) => `"${printable(key)}"`);
  const all = listText(count > keys.length ? [...names, `${count - keys.length} more`] : names);
  return [
    `Damaged: ${fault}.`,
    `Left out for lost values: ${itemCountText(count)}, ${all}.`,
    ...endsLog
      ? [`Lost: the writes after revision ${revision}, because the next one has read that value.`]
      : [],
  ];
}

function rivalLine({ node, other, index, commit }: Recovery["rivals"][0]): string {
  const committed = commit >= index ? `, and has committed them up to ${commit}` : "";
  return `${node.path} has another history than ${other.path}: it has other entries from ${index} ` +
    `to ${node.last.index}${committed}.`;
}

function linesOf(
  { path, id, last, isHalted, isDiverged, isOldCopy, damage }: Recovery["found"][0],
  isUsed: boolean,
): string[] {
  const doubts = [
    isHalted && "it has stopped for good, and may lack writes",
    isHalted && !isUsed && "recover it alone to save writes that only it has",
    isOldCopy && "it is a copy from before a later start of that node, and may lack writes",
    isDiverged && "its data differed from that of the majority, and may be wrong",
  ].filter(Boolean);
  const line = [
    `${path}: ${id || "unknown node"}, up to revision ${last.index} of term ${last.term}`,
    ...doubts,
  ].join("; ");
  if (damage === undefined) return [line];
  const { fault, knownThrough, isEndLost } = damage;
  const [first, more] = [last.index + 1, isEndLost ? ", and any later ones" : ""];
  const loss = knownThrough >= first
    ? `Lost here: revision${knownThrough > first ? `s ${first} to` : ""} ${knownThrough}${more}.`
    : isEndLost
    ? `Lost here: any writes after revision ${last.index}, because the end of the log cannot be read.`
    : "No later revision is lost here.";
  return [line, `  Damaged: ${fault}.`, `  ${loss}`];
}

async function toFile(
  context: BackupContext,
  recovered: RecoveredState,
  place: Omit<BackupToSave, "chunks">,
): Promise<void> {
  const { chunks } = encodeStateAsBackup(context, recovered);
  const { size, sizeBytes } = await saveBackupTo(context, { ...place, chunks, check: checkBackup });
  const path = printableText(pathInStore(place.store, place.name));
  context.stdout.write(`Wrote ${path} (${itemCountText(size)}, ${bytesText(sizeBytes)}).\n`);
}

type SingleNode = {
  readonly directory: string;
  /** The directory whose data is used. */
  readonly old: string;
  readonly cluster: string;
  readonly node: string;
  readonly signal: AbortSignal;
};

async function toDirectory(
  context: BackupContext,
  recovered: RecoveredState,
  single: SingleNode,
): Promise<void> {
  const { directory, old, cluster, node, signal } = single;
  // The key and configuration are copied first, so that complete data never lacks them.
  const copied = await carryOverNodeFiles(context, single);
  const carried = copied.length === 0
    ? ""
    : `It has the ${listText(copied)} of ${printableText(old)}.\n`;
  const restored = await restoreDirectory(
    context,
    encodeStateAsBackup(context, recovered),
    {
      self: node,
      clusterName: cluster,
      members: [{ id: node }],
      asConfigured: true,
      directory,
      signal,
    },
  );
  const path = printableText(directory);
  const flag = `--working-directory ${shellPath(directory)}`;
  const isService = hasUnit(context) && isServiceDirectory(context, directory);
  const start = singleNodeConfig(context, directory, node) === undefined
    ? `If keva.toml lists other nodes, remove them. Then start ${node} with ${flag}`
    : `Start it on the machine of ${node}: ${isService ? START_SERVICE : `keva serve ${flag}`}`;
  context.stdout.write(
    `Recovered ${
      itemCountText(restored.size)
    } to ${path}, for ${node} as the only node of the new cluster ${cluster}.\n` +
      `Its revisions continue after ${restored.revision}.\n` +
      `${carried}${start}\n`,
  );
}

function backupSettingsOf(context: Context, directory: string): BackupConfig | undefined {
  // A service's directory that was moved aside has its settings in the service's file.
  return [{}, { configFile: SYSTEM_CONFIG_FILE }].values()
    .map((flags) => catchCommandError(() => nodeInDirectory(context, directory, flags)?.backup))
    .map((found) => found.ok ? found.value : undefined).find((one) => one?.to);
}
