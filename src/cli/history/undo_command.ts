/** The `keva revert` command that undoes what another command has written. */

import { CommandError, printedKey } from "../../base/mod.ts";
import type { RevertOptions } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { type ConnectionFlags, connectionWords } from "../io/connection_flags.ts";
import { isFolder, type Selection } from "./selection.ts";

export type Target = Selection & {
  /** The flags with which this run has reached the cluster. */
  readonly flags: ConnectionFlags;
  /** Whether the revert must also take keys out of leases that are alive. */
  readonly leased?: boolean | undefined;
};

/** The command that undoes the changes after `since` up to `until`, or up to now. */
export function revertCommandText(
  { key, prefix, leased, flags: connection }: Target,
  { since, until, conflicts }: Pick<RevertOptions, "conflicts"> & {
    readonly since: number;
    readonly until?: number;
  },
): string {
  const bytes = key ?? prefix;
  const kind = key ? (isFolder(key) ? " --exact" : "") : isFolder(bytes) ? "" : " --prefix";
  const name = bytes.length === 0 ? '""' : printedKey(bytes);
  const from = until === undefined ? "" : ` --from ${until}`;
  const rule = conflicts === undefined ? "" : ` --conflicts ${conflicts}`;
  const span = `${kind} --to ${since}${from}${rule}${leased ? " --leased" : ""}`;
  const flags = [span, ...connectionWords(connection)].join(" ");
  return name.startsWith("-") ? `keva revert${flags} -- ${name}` : `keva revert ${name}${flags}`;
}

/** The revisions of the first and the last write of a command, and the number of its writes. */
export type Writes = {
  readonly first: number;
  readonly last: number;
  readonly count: number;
  /** Whether further changes may belong to them, so that the undo must include later ones. */
  readonly isOpenEnded?: boolean;
};

export function writesAt(revisions: readonly number[]): Writes {
  return { first: revisions[0] ?? 0, last: revisions.at(-1) ?? 0, count: revisions.length };
}

/** Says how to undo `writes`, on standard error, because scripts read standard output. */
export function printUndo({ stderr }: Context, target: Target, writes: Writes): void {
  if (writes.count > 0) stderr.write(`${undoText(target, writes)}\n`);
}

/** Adds to the error of a command how to undo the `writes` that it has made before. */
export function withUndo(error: unknown, target: Target, writes: Writes): unknown {
  if (error instanceof CommandError && writes.count > 0) {
    error.message += `\n${undoText(target, writes)}`;
  }
  return error;
}

function undoText(target: Target, { first, last, count, isOpenEnded }: Writes): string {
  const command = revertCommandText(target, {
    since: first - 1,
    ...!isOpenEnded && { until: last },
    conflicts: "skip",
  });
  const revisions = first === last ? `revision ${last}` : `revisions ${first} to ${last}`;
  const others = isOpenEnded
    ? " and all later changes there"
    : count > last - first
    ? ""
    : ", including what others changed there meanwhile, if anything";
  return `to undo ${revisions}${others}: ${command}`;
}
