/** The end of an upgrade: the cluster gets the highest level that its nodes support. */

import { type Clock, err, ok, type Result } from "../../base/mod.ts";
import type { Replica } from "../../node/mod.ts";
import type { FinishedUpgrade } from "../../wire/mod.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import { linearize } from "../linearize.ts";
import { revisionOf, settled } from "../record_change.ts";

/** Refused while a member is older than others or away, because it could not read new data. */
export async function finishUpgrade(
  options: {
    readonly replica: Replica;
    readonly clock: Clock;
    /** Asked when this node has the current tokens and rules. */
    readonly refuse?: () => ServiceError | null;
  },
  deadlineAt: number,
): Answer<FinishedUpgrade> {
  const { replica } = options;
  const failed = await linearize(replica, deadlineAt) ?? options.refuse?.() ?? null;
  if (failed !== null) return err(failed);
  const levels = [...replica.levels()];
  const level = Math.max(...levels.map(([, supported]) => supported ?? 0));
  if (replica.state.level === level) return ok({ level, pending: [] });
  const away = levels.filter(([, supported]) => supported === null);
  const older = levels.filter(([, supported]) => supported !== null && supported < level);
  if (away.length > 0) return refuse(`${names(away)} cannot be reached, and may be older.`);
  if (older.length > 0) {
    const have = older.length === 1 ? "has" : "have";
    return refuse(
      `${names(older)} still ${have} a version that cannot read data of level ${level}.`,
    );
  }
  const raised = revisionOf(await replica.raiseLevel(level, deadlineAt));
  if (!raised.ok) return raised;
  // Without a revision, another request has raised the level meanwhile.
  const { pending } = await settled(options, raised.value ?? replica.state.applied);
  return ok({ level, pending });
}

function refuse(detail: string): Result<never, ServiceError> {
  return err(refusal("upgradeIncomplete", detail));
}

function names(members: readonly (readonly [id: string, level: number | null])[]): string {
  return members.map(([id]) => id).join(" and ");
}
