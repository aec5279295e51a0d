/**
 * A replica gets an invitation from a member, and joins with it.
 *
 * Invariant A3: data is discarded only if its node was removed, and the same cluster, with a
 * quorum, has invited the replica again.
 */

import { err, listText, ok, type Result } from "../../base/mod.ts";
import { parseInvitation } from "../../consensus/members/mod.ts";
import type { Node } from "../../node/mod.ts";
import { joinCluster } from "../setup/mod.ts";
import { type AutopilotParts, RECOVERY_HINT } from "./founding.ts";
import { type Answer, refusal, type ReplicaInvitationRequest } from "./messages.ts";
import type { AutopilotOptions } from "./options.ts";
import { joinProblemsInOneLine, type ReplicaSurveyResult, uniqueClusterIdOf } from "./survey.ts";

/** The time limit for making an invitation. It ends before the requesting replica gives up. */
const INVITE_TIMEOUT_MS = 5_000;
const JOIN_TIMEOUT_MS = 10_000;

/** Gets an invitation from one of the other replicas and joins. The error says what is missing. */
export async function joinReplicas(
  parts: AutopilotParts,
  others: ReplicaSurveyResult,
): Promise<Result<void, string>> {
  const { options: { self, directory, ports: { random } }, channel, volume } = parts;
  const members = others.found.filter(({ hasLeader, registry }) =>
    hasLeader && uniqueClusterIdOf(registry) !== null
  );
  // The choice is random, so that one member that cannot help does not block this replica.
  const member = members[random.below(Math.max(1, members.length))];
  if (!member?.registry) return err(withoutLeader(others));
  // If the members belong to two clusters, this replica joins neither. It could give one of them
  // its second voter, and then both would accept writes.
  const isSplit = members.some(({ registry }) =>
    uniqueClusterIdOf(registry) !== uniqueClusterIdOf(member.registry)
  );
  if (isSplit) return err(differentClustersText(members.map(({ name }) => name)));
  const { removal } = volume;
  if (removal !== null && removal.origin !== member.registry.origin) {
    return err(
      `${directory} has the data of an earlier cluster, from which ${self} was removed; move that ` +
        "data aside",
    );
  }
  // The volume is written before asking, so that an unwritable one uses up no invitations.
  const stored = await volume.update({ hasSeenCluster: true });
  if (!stored.ok) return stored;
  const request = { kind: "apply", name: self, asOf: member.registry.revision } as const;
  const invited = await channel.ask(member.address, request, "invitation");
  if (!invited.ok) return err(invited.error.reason);
  const cleared = await volume.clear();
  return cleared.ok ? await join(parts.options, invited.value.text) : cleared;
}

export function differentClustersText(names: readonly string[]): string {
  const list = listText(names.toSorted());
  return `the volumes of ${list} are not all of one cluster, as after a recovery; ` +
    "decide which data counts, and move the other data aside";
}

function withoutLeader({ found, silent }: ReplicaSurveyResult): string {
  const names = found.filter(({ holds }) => holds === "data").map(({ name }) => name).sort();
  const state = names.length === 0
    ? "no replica with data answers"
    : `the cluster has no quorum, and data is left on ${listText(names)}`;
  const facts = joinProblemsInOneLine([state, ...silent.map(({ reason }) => reason)]);
  return `${facts}: start the others; ${RECOVERY_HINT}`;
}

async function join(options: AutopilotOptions, text: string): Promise<Result<void, string>> {
  const { ports, directory, location, version, keys } = options;
  const invitation = parseInvitation(ports.hash, text);
  if (!invitation.ok) return invitation;
  const joined = await joinCluster({
    ports,
    invitation: invitation.value,
    directory,
    location,
    listen: { host: options.listen, port: options.listenPeerPort ?? location.peerPort },
    version,
    isSpare: false,
    storage: options.storage,
    keys: { own: keys.own, invited: keys.endpointOf(invitation.value.secret) },
    timeoutMs: JOIN_TIMEOUT_MS,
  });
  return joined.ok ? ok() : err(joined.error.reason);
}

export async function answerInvitationRequest(
  { ports: { clock, log } }: AutopilotOptions,
  node: Node,
  { name, asOf }: ReplicaInvitationRequest,
): Promise<Answer> {
  const options = { deadlineAt: clock.now() + INVITE_TIMEOUT_MS, asOf, author: null };
  const invited = await node.memberOperations.inviteAnew(name, options);
  if (!invited.ok) return refusal(`${node.id} cannot invite ${name}: ${invited.error.reason}`);
  log.info("replica invited", { member: name });
  return { kind: "invitation", text: invited.value.invitation.reveal() };
}
