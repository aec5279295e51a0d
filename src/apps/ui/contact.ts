/**
 * Asks the page's node for the status of the cluster, and concludes whether it can serve current
 * data. A visitor without the permission `inspect` gets no status, so a read takes its place.
 */

import { useMemo } from "preact/hooks";
import { healthProblemOf, leaderAmong, servesClients } from "../../model/mod.ts";
import type { ClusterStatus, KevaClient, KevaError } from "../../client/mod.ts";
import { asSentence } from "./common/format.ts";
import { asKevaError, POLL_MS, type PollResult, usePoll } from "./common/poll.ts";
import { RequestRateHistory, type RequestRateSample } from "./overview/samples.ts";

/** How often the cluster status is polled while the current view does not show it. */
const UNSHOWN_POLL_MS = 3_000;
/** After a 403, the status is requested again this much later, in case the permission was given. */
const FORBIDDEN_MS = 30_000;
/** The timeout of the test read. It is short, as without a quorum the read blocks a connection. */
const READ_TIMEOUT_MS = 1_000;

export type NodeProblem = {
  readonly title: string;
  readonly detail: string;
  /** Whether stale reads are possible. */
  readonly isAnswering: boolean;
  /** The time since the node last served current data. Absent: it never has. */
  readonly ageMs: number | undefined;
};

export type NodeHealth = {
  /** The polled cluster status. Its value is null if the visitor lacks the permission. */
  readonly status: PollResult<ClusterStatus | null>;
  readonly samples: readonly RequestRateSample[];
  readonly problem: NodeProblem | null;
};

type Seen = { readonly samples: RequestRateHistory; forbiddenAtMs?: number; servedAtMs?: number };

export function useNodeHealth(client: KevaClient, isStatusShown: boolean): NodeHealth {
  const seen = useMemo<Seen>(() => ({ samples: new RequestRateHistory() }), []);
  const status = usePoll<ClusterStatus | null>({
    subject: "status",
    pauseMs: () => isStatusShown ? POLL_MS : UNSHOWN_POLL_MS,
    read: async (signal) => {
      const status = await statusOrNull(client, seen, signal);
      if (status === null) await readAnything(client, signal);
      else seen.samples.add(status, Date.now());
      if (status === null || problemInStatus(status) === null) seen.servedAtMs = Date.now();
      return status;
    },
  });
  const { value, error } = status;
  const found = error ? problemFromError(error, value) : value ? problemInStatus(value) : null;
  const ageMs = seen.servedAtMs && Date.now() - seen.servedAtMs;
  return { status, samples: seen.samples.all, problem: found && { ...found, ageMs } };
}

async function statusOrNull(
  client: KevaClient,
  seen: Seen,
  signal: AbortSignal,
): Promise<ClusterStatus | null> {
  if (Math.abs(Date.now() - (seen.forbiddenAtMs ?? 0)) < FORBIDDEN_MS) return null;
  try {
    return await client.status({ signal });
  } catch (error) {
    if (asKevaError(error).code !== "forbidden") throw error;
    seen.forbiddenAtMs = Date.now();
    return null;
  }
}

async function readAnything(client: KevaClient, signal: AbortSignal): Promise<void> {
  try {
    await client.revision({ signal, timeoutMs: READ_TIMEOUT_MS });
  } catch (thrown) {
    const error = asKevaError(thrown);
    if (error.code === "forbidden") return;
    if (error.status !== undefined) throw error;
    // No response came in time. The network may just be slow, so try again with the normal timeout.
    await client.revision({ signal });
  }
}

function problemFromError(
  error: KevaError,
  last: ClusterStatus | null | undefined,
): Omit<NodeProblem, "ageMs"> {
  const name = last?.answeredBy ?? "The node of this web UI";
  if (error.status === undefined || error.code === "notKeva") {
    return { title: `${name} does not answer`, detail: "", isAnswering: false };
  }
  const detail = asSentence(error.message);
  return { title: `${name} cannot serve current data`, detail, isAnswering: true };
}

function problemInStatus(
  { members, answeredBy }: ClusterStatus,
): Omit<NodeProblem, "ageMs"> | null {
  const leader = leaderAmong(members);
  const own = members.find(({ id }) => id === answeredBy);
  if (leader === undefined) {
    const detail = `${answeredBy} can neither write nor confirm a read without a quorum.`;
    return { title: "No leader", detail, isAnswering: true };
  }
  if (own === undefined || servesClients(own, leader)) return null;
  return {
    title: `${answeredBy} ${healthProblemOf(own, leader)?.text ?? "is catching up"}`,
    detail: "",
    isAnswering: true,
  };
}
