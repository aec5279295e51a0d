/** Changes of the cluster's records: its tokens, its policy and its settings. */

import { assert, type Clock, err, limits, ok, type Result, sleep } from "../../base/mod.ts";
import type { Check, Outcome, Revision, Write } from "../../state/kv/mod.ts";
import type { Failure, Replica } from "../../node/mod.ts";
import { OUTDATED_REQUEST_ERROR } from "./admin_gate.ts";
import { type Answer, refusal, type ServiceError, writeFailure } from "./errors.ts";

type RecordChange = {
  readonly revision: Revision;
  /**
   * Members that did not confirm within `limits.recordChangeWaitMs` that they applied the change.
   */
  readonly pending: readonly string[];
};

/** The interval at which the members are asked whether they have applied a change. */
const POLL_MS = 20;

export type ConditionalRecordWrite = Write & {
  /**
   * Gives the error for the first check that fails. The default is {@link OUTDATED_REQUEST_ERROR}.
   */
  readonly conflict?: (check: Check) => ServiceError;
};

/** Compare and swap: applies the mutations if all checks hold, and returns their revision. */
export async function updateRecords(
  replica: Replica,
  { checks, mutations, conflict = () => OUTDATED_REQUEST_ERROR }: ConditionalRecordWrite,
  deadlineAt: number,
): Answer<Revision> {
  const outcome = await replica.execute({ checks, mutations }, deadlineAt);
  if (outcome.ok && outcome.value.kind === "checkFailed") {
    return err(conflict(checks[outcome.value.check] as Check));
  }
  return revisionOfOutcome(outcome);
}

/**
 * The revision at which records were changed, or {@link OUTDATED_REQUEST_ERROR} if a check failed.
 */
export function revisionOfOutcome(
  outcome: Result<Outcome, Failure>,
): Result<Revision, ServiceError> {
  if (!outcome.ok) return err(writeFailure(outcome.error));
  const { value } = outcome;
  if (value.kind === "writeApplied") return ok(value.revision);
  if (value.kind === "checkFailed") return err(OUTDATED_REQUEST_ERROR);
  assert(value.kind === "recordsFull", "a change of a record has no name and is no transaction");
  return err(refusal("recordsFull", `There are ${limits.recordsMax} records already.`));
}

/**
 * Waits until the other members have applied a change, but only for a short time. Otherwise a new
 * token might be refused by some nodes, and a revoked one accepted.
 */
export async function waitUntilApplied(
  { replica, clock }: { readonly replica: Replica; readonly clock: Clock },
  revision: Revision,
): Promise<RecordChange> {
  const giveUpAt = clock.now() + limits.recordChangeWaitMs;
  while (true) {
    const members = await replica.appliedByMembers();
    const behind = members.filter(({ applied = 0 }) => applied < revision);
    const canCatchUp = behind.some(({ applied }) => applied !== undefined);
    if (!canCatchUp || clock.now() >= giveUpAt) {
      return { revision, pending: behind.map(({ id }) => id) };
    }
    await sleep(clock, POLL_MS);
  }
}
