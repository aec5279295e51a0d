/** The `keva revert` command that undoes what another command has written. */

import { CommandError, printedKey, shellWord } from "../../../base/mod.ts";
import type { RevertOptions } from "../../../client/mod.ts";
import type { PlaceFlags } from "../../backups/mod.ts";
import type { Context } from "../context.ts";
import { type ConnectionFlags, connectionWords } from "../io/connection_flags.ts";
import { isFolder } from "../io/prefix_reach.ts";
import type { Selection, UndoScope } from "../../revert/mod.ts";

export type Target = Selection & {
  /** The flags with which this run has reached the cluster. */
  readonly flags: ConnectionFlags;
  /** Whether the revert must also take keys out of leases that are alive. */
  readonly leased?: boolean | undefined;
  /** The job with which the writes are marked. */
  readonly asJob?: string | undefined;
};

export type UndoTarget = Target & { readonly scope: UndoScope };

export type RevertSpan = Pick<RevertOptions, "conflicts" | "job"> & Omit<PlaceFlags, "at"> & {
  /** Undefined for a backup that is one file. */
  readonly since: number | undefined;
  readonly until?: number | undefined;
  readonly backup?: string | undefined;
};

/** The command that undoes the changes after `since` up to `until`, or up to now. */
export function revertCommandText(
  { key, prefix, leased, flags: connection }: Target,
  span: RevertSpan,
): string {
  const bytes = key ?? prefix;
  const reach = bytes.length === 0 ? " --all" : isFolder(bytes) ? "" : " --raw-prefix";
  const kind = key ? (isFolder(key) ? " --exact" : "") : reach;
  const name = bytes.length === 0 ? '""' : printedKey(bytes);
  const words = Object.entries({
    "--backup": span.backup,
    "--cluster-id": span.clusterId,
    "--age-identity": span.ageIdentity,
    "--to": span.since,
    "--from": span.until,
    "--job": span.job,
    "--conflicts": span.conflicts,
  }).flatMap(([flag, values]) =>
    [values ?? []].flat().map((one) => `${flag} ${shellWord(`${one}`)}`)
  );
  const flags = [kind, ...words, ...leased ? ["--leased"] : [], ...connectionWords(connection)]
    .join(" ");
  return name.startsWith("-") ? `keva revert${flags} -- ${name}` : `keva revert ${name}${flags}`;
}

/** The revisions of the first and the last write of a command, and the number of its writes. */
export type Writes = {
  readonly first: number;
  readonly last: number;
  readonly count: number;
  /** Set if a write had no answer: a revision from before all of them. */
  readonly doubtfulAfter?: number | undefined;
};

export function writesAt(revisions: readonly number[]): Writes {
  return { first: revisions[0] ?? 0, last: revisions.at(-1) ?? 0, count: revisions.length };
}

/** Says how to undo `writes`, on standard error, because scripts read standard output. */
export function printUndo({ stderr }: Context, target: UndoTarget, writes: Writes): void {
  if (hasUndo(target, writes)) stderr.write(`${undoText(target, writes)}\n`);
}

/** Adds to the error of a command how to undo the `writes` that it has made before. */
export function withUndo(error: unknown, target: UndoTarget, writes: Writes): unknown {
  if (error instanceof CommandError && hasUndo(target, writes)) {
    error.message += `\n${undoText(target, writes)}`;
  }
  return error;
}

function hasUndo({ scope }: UndoTarget, { count, doubtfulAfter }: Writes): boolean {
  return scope !== "none" && (count > 0 || doubtfulAfter !== undefined);
}

function undoText(target: UndoTarget, writes: Writes): string {
  const { first, last, count, doubtfulAfter } = writes;
  const isOpenEnded = doubtfulAfter !== undefined;
  const isAlone = !isOpenEnded && count > last - first;
  const job = isAlone && target.scope === "selection" ? undefined : target.asJob;
  const command = revertCommandText(target, {
    since: doubtfulAfter ?? first - 1,
    until: isOpenEnded ? undefined : last,
    job,
    conflicts: "skip",
  });
  const revisions = first === last ? `revision ${last}` : `revisions ${first} to ${last}`;
  const others = isAlone || job !== undefined
    ? ""
    : isOpenEnded
    ? " and all later changes there"
    : ", including what others changed there meanwhile, if anything";
  return `to undo ${isOpenEnded ? "what it may have written" : revisions}${others}: ${command}`;
}
