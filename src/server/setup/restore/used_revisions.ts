/** The rule that a restored cluster never uses the revisions of an earlier restored one again. */

import type { ClusterFiles } from "../../../storage/backup/mod.ts";
import { printableText } from "../../../base/mod.ts";
import { REVISIONS_SKIPPED } from "../../../consensus/members/mod.ts";

/** How many restores lie before a revision. */
export function restoresBefore(revision: number): number {
  return Math.floor(revision / REVISIONS_SKIPPED);
}

/**
 * A cluster that was restored from the same backups has used the revisions that come next. It may
 * have any name, because a restore does not keep settings. Returns the refusal, if there is one.
 */
export function checkRevisionsUnused(
  all: readonly ClusterFiles[],
  continuesAfter: number,
): string | undefined {
  const highestOf = ({ full }: ClusterFiles) => full.at(-1)?.revision ?? 0;
  const [latest] = all.toSorted((one, other) => highestOf(other) - highestOf(one));
  if (latest === undefined) return undefined;
  const highest = highestOf(latest);
  const isPassed = restoresBefore(highest) <= restoresBefore(continuesAfter);
  // A file with a name of its own does not tell the name or the ID of its cluster.
  const name = latest.full.at(-1)?.file === latest.cluster
    ? `of a restored cluster, such as ${printableText(latest.cluster)}`
    : `of the restored cluster ${printableText(latest.cluster)} (${latest.id})`;
  if (isPassed) return undefined;
  return `the backup location also has backups ${name}, whose revisions must not be used again; ` +
    "if that has taken over, restore its backups, and if it was a test or its writes are not " +
    `wanted, give --after-revision ${highest}`;
}
