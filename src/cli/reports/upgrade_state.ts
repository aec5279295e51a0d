/** How far the nodes of a cluster are upgraded, and what to do next. */

import { printableText } from "../../base/mod.ts";
import type { MemberStatus } from "../../client/mod.ts";

export type UpgradeState = {
  /** The level of the cluster. */
  readonly level: number;
  /** What the operator has to do; undefined when there is no upgrade to finish. */
  readonly nextStep: string | undefined;
};

const FINISH = '"keva upgrade finish"';

export function upgradeState(members: readonly MemberStatus[]): UpgradeState {
  const level = Math.max(...members.map(({ status }) => status?.level ?? LEVEL_MIN));
  const newest = Math.max(...members.map(({ status }) => status?.levelMax ?? LEVEL_MIN));
  if (level >= newest) return { level, nextStep: undefined };
  const older = members.filter(({ status }) => (status?.levelMax ?? LEVEL_MIN) < newest);
  const nextStep = older.length > 0
    ? `An upgrade is under way. Start ${names(older)} with the new version, then run ${FINISH}.`
    : `All nodes have the new version. Run ${FINISH} to use what it adds. Until then, they can ` +
      "return to the old version.";
  return { level, nextStep };
}

/** Undefined for a member that has not answered. Two releases call themselves 0.1.0. */
export function versionOf({ status }: MemberStatus): string | undefined {
  if (status?.version !== "0.1.0") return status?.version;
  return `0.1.0+level${status.levelMax ?? LEVEL_MIN}`;
}

/** Of versions that do not report their level. */
const LEVEL_MIN = 1;

function names(members: readonly MemberStatus[]): string {
  return members.map(({ id }) => printableText(id)).join(" and ");
}
