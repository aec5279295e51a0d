/** How far the nodes of a cluster are upgraded, and what to do next. */

import { printableText } from "../../base/mod.ts";
import type { Finding, Member } from "./types.ts";

export type UpgradeState = {
  /** The format level that the cluster writes. */
  readonly level: number;
  /** What the operator has to do; undefined when there is no upgrade to finish. */
  readonly nextStep: string | undefined;
  /** The members that lack the new version, or have not answered. */
  readonly older: readonly Member[];
};

const FINISH = '"keva upgrade finish"';

export function upgradeState(members: readonly Member[]): UpgradeState {
  const statuses = members.flatMap(({ status }) => status ?? []);
  const level = Math.max(...statuses.map(({ level }) => level));
  const newest = Math.max(...statuses.map(({ levelMax }) => levelMax));
  if (level >= newest) return { level, nextStep: undefined, older: [] };
  const older = members.filter(({ status }) => status?.levelMax !== newest);
  const nextStep = older.length > 0
    ? `An upgrade is under way. Start ${names(older)} with the new version, then run ${FINISH}.`
    : `All nodes have the new version. Run ${FINISH} to use what it adds. Until then, they can ` +
      `return to a version with format ${level}.`;
  return { level, nextStep, older };
}

export function upgradeFindings(members: readonly Member[]): Finding[] {
  const { level, nextStep, older } = upgradeState(members);
  if (nextStep === undefined) return [];
  return [{
    kind: "upgrade",
    severity: "warning",
    nodes: older.map(({ id }) => id),
    problem: "an upgrade is not finished",
    cause:
      `The cluster still has format version ${level}, so it cannot use what the new version adds.`,
    fix: older.length > 0
      ? `Start ${names(older)} with the new version, and then finish the upgrade:`
      : "All nodes have the new version. No earlier one can run after this:",
    command: "keva upgrade finish",
    brief: nextStep,
  }];
}

function names(members: readonly Member[]): string {
  return members.map(({ id }) => printableText(id)).join(" and ");
}
