/**
 * When replicas without data may found a cluster.
 *
 * Invariants:
 * - A1 a cluster is founded only with the promises of all initial members. Each data directory
 *   gives one promise, and only while it is empty. So there is no second cluster as long as one
 *   initial member has kept its directory, whatever DNS answers.
 * - A2 no cluster is founded while a replica that DNS lists has data, has seen data, or is silent.
 *
 * The initial members are fixed by name, because any three empty replicas of five could otherwise
 * found a cluster while the two with data are cut off.
 */

import { err, listText, type Result } from "../../base/mod.ts";
import type { AutopilotRpcChannel } from "./channel.ts";
import { type Answer, type FoundingRequest, refusal } from "./messages.ts";
import type { AutopilotOptions } from "./options.ts";
import { type FoundReplica, joinProblemsInOneLine, type ReplicaSurveyResult } from "./survey.ts";
import type { Volume } from "./volume.ts";

export type AutopilotParts = {
  readonly options: AutopilotOptions;
  readonly channel: AutopilotRpcChannel;
  readonly volume: Volume;
};

export const RECOVERY_HINT =
  'if most volumes are lost for good, see "keva recover" in docs/containers.md';

const CLAIM_BYTES = 16;
const EXISTED =
  `this cluster has had data, but no replica with data answers: start them; ${RECOVERY_HINT}; ` +
  "only for a new, empty cluster, empty the volumes of all replicas at once";

/** Succeeds if this replica is to found the cluster now. The error says what it waits for. */
export async function requestFoundingConsent(
  { options, channel, volume }: AutopilotParts,
  survey: ReplicaSurveyResult,
): Promise<Result<void, string>> {
  const { self, initialMembers, ports: { random } } = options;
  const reason = volume.state.hasSeenCluster ? EXISTED : checkSurvey(options, survey);
  if (reason !== null) return err(reason);
  const [first, ...others] = initialMembers;
  if (self !== first) return err(`${first} has not bootstrapped the cluster yet; see its log`);
  const claim = volume.state.promise || random.bytes(CLAIM_BYTES).toHex();
  const stored = await volume.update({ promise: claim });
  if (!stored.ok) return stored;
  const request = { kind: "claim", claim, initialMembers } as const;
  // The initial members are asked to support this founder in a fixed order, so that two replicas
  // with the founder's name cannot each win some of them.
  for (const name of others) {
    const { address } = survey.found.find((one) => one.name === name) as FoundReplica;
    const promised = await channel.ask(address, request, "promise");
    if (!promised.ok) return err(promised.error.reason);
  }
  return await volume.update({ stage: "founding" });
}

function checkSurvey(
  { self, initialMembers, dns }: AutopilotOptions,
  { found, silent }: ReplicaSurveyResult,
): string | null {
  if (found.some(({ holds }) => holds !== "nothing")) return EXISTED;
  const missing = initialMembers.filter((name) =>
    name !== self && !found.some((one) => one.name === name)
  );
  if (missing.length === 0 && silent.length === 0) return null;
  const facts = joinProblemsInOneLine([
    ...missing.length > 0 ? [`${listText(missing)} cannot be found at ${dns.host}`] : [],
    ...silent.map(({ reason }) => reason),
  ]);
  return `a new cluster needs all replicas, because they may have data, but ${facts}; ${RECOVERY_HINT}`;
}

export async function answerFoundingRequest(
  { options: { self, initialMembers }, volume }: AutopilotParts,
  { claim, initialMembers: theirs }: FoundingRequest,
): Promise<Answer> {
  const { hasSeenCluster, promise } = volume.state;
  if (theirs.join() !== initialMembers.join()) {
    return refusal(
      `${self} expects the initial members ${listText(initialMembers)}; give all replicas the ` +
        "same --size",
    );
  }
  if (volume.hasData || hasSeenCluster) return refusal(EXISTED);
  if (promise !== "" && promise !== claim) {
    return refusal(
      `${self} has agreed to the cluster of another ${theirs[0]}, which may have data: start ` +
        "that one; only for a new, empty cluster, empty the volumes of all replicas at once",
    );
  }
  const stored = await volume.update({ promise: claim });
  return stored.ok ? { kind: "promise" } : refusal(`${self}: ${stored.error}`);
}
