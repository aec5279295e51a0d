/** `keva inspect`: prints the files of a node as text. */

import { Argument, Command } from "@commander-js/extra-typings";
import { CommandError, DiskError, printableText, usageError } from "../../../base/mod.ts";
import { NodeFilesDenied } from "../../../server/host/mod.ts";
import { describeCommand } from "../../../state/kv/mod.ts";
import { inspectDirectory, inspectSegment, inspectSnapshot } from "../../../storage/mod.ts";
import type { Context } from "../context.ts";
import { onlyLocalDirectory } from "../connect/local_nodes.ts";

const EPILOGUE = `
This only reads and takes no lock, so the node may be running. Keys are shown, but not values. For
damaged data, the output says what is wrong and what a starting node would do. Of value files it
checks only the sizes: their contents are checked by a running node, and by "keva recover". The
position 5@2 means index 5 of term 2.

Examples:
  keva inspect
  keva inspect dir ./keva-data/host1
  keva inspect wal ./keva-data/host1/wal/0000000000000001.wal`;

const INSPECTORS = { wal: inspectSegment, snapshot: inspectSnapshot, dir: inspectDirectory };

export function inspectCommand(context: Context) {
  return new Command("inspect")
    .summary("print a data directory, log segment or snapshot as text")
    .description(
      "Prints a whole data directory, one segment of the write-ahead log, or one snapshot.",
    )
    .addArgument(
      new Argument("[what]", "the type of PATH").choices(["dir", "wal", "snapshot"] as const)
        .default("dir" as const),
    )
    .argument(
      "[path]",
      "the directory or file (default: the data directory of this machine's node)",
    )
    .option("-w, --working-directory <path>", "instead of PATH: a data directory")
    .addHelpText("after", EPILOGUE)
    .action((what, given, { workingDirectory }) => {
      if (given !== undefined && workingDirectory !== undefined) {
        throw usageError("give PATH or --working-directory, not both");
      }
      const path = given ??
        (what === "dir" ? workingDirectory ?? onlyLocalDirectory(context) : undefined);
      if (path === undefined) {
        throw usageError(
          `name the ${what === "dir" ? "directory" : "file"}: keva inspect ${what} PATH`,
        );
      }
      const { disk, hash } = context.ports;
      if (!disk.exists(path)) throw new CommandError(`there is nothing at ${printableText(path)}`);
      if (what === "dir") checkReadable(context, path);
      const print = (line: string): void => context.stdout.write(`${line}\n`);
      INSPECTORS[what]({ disk, hash, path, print, describe: describeCommand });
    });
}

/** Other errors are left to the report, which names them for each file. */
function checkReadable({ ports: { disk } }: Context, directory: string): void {
  try {
    disk.list(directory);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    if (error.code === "denied") throw new NodeFilesDenied(directory);
  }
}
