/**
 * The replicated part of erasing the history. It is a setting without a body, whose revision is the
 * one up to which the history is erased. So a node that was down, or that replays its log, learns of
 * it too. Each node cleans its own files (`node/maintenance/eraser.ts`).
 */

import { ByteWriter } from "../../base/mod.ts";
import { decodeOriginalOutcome, writeOutcome } from "./commands/command.ts";
import type { ReplicatedData } from "./data.ts";
import { SettingRecord } from "./record_table.ts";
import type { ActionResult, OriginalOutcome, StepResult } from "./types.ts";

export const ERASURE = new SettingRecord<null>({
  name: "erasure",
  read: () => null,
  write: () => {},
});

/**
 * Removes old keys and values from the replicated data. A remembered request keeps its name and
 * revision, because it would otherwise be applied again when it is repeated.
 */
export function applyErasure(data: ReplicatedData): void {
  data.compacted = data.applied;
  const writer = new ByteWriter();
  data.requests.replaceOutcomes((encoded) => {
    const outcome = decodeOriginalOutcome(encoded);
    const revision = outcome.ok ? revisionIfItHasData(outcome.value) : undefined;
    if (revision === undefined) return encoded;
    return writeOutcome(writer.reset(), { kind: "resultErased", revision }).view();
  });
}

function revisionIfItHasData(outcome: OriginalOutcome): number | undefined {
  if (outcome.kind === "actionApplied" && hasItems(outcome.result)) return outcome.revision;
  if (outcome.kind !== "transactionApplied") return undefined;
  return outcome.results.some(hasValue) ? outcome.revision : undefined;
}

function hasValue(result: StepResult): boolean {
  return result.kind === "number" || (result.kind === "got" && result.item !== null);
}

function hasItems(result: ActionResult): boolean {
  if (result.kind === "branch") return result.results.some(hasItems);
  return result.kind === "items" && result.items.length > 0;
}
