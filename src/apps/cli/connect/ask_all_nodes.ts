/** Asks every node for the status of the cluster, so that no single node's view decides. */

import { leaderAmong } from "../../../model/mod.ts";
import { type ClusterStatus, KevaError, parseEndpoints, urlOf } from "../../../client/mod.ts";
import type { Cluster, Member } from "../../../model/diagnosis/mod.ts";
import type { Context } from "../context.ts";
import { type ClusterConnectionSettings, createClusterClient } from "./connect.ts";

export type MergedClusterStatus = {
  /** The merged status, in which each member's own report wins. Undefined if no node answered. */
  readonly cluster: Cluster | undefined;
  /** The errors of the endpoints that did not answer. */
  readonly errors: readonly KevaError[];
};

type Answer = ClusterStatus | KevaError;

/** The wait for other nodes after the first answer. A node needs 2 s to notice a hanging disk. */
const OTHERS_WAIT_MS = 3_500;

/** Asks the endpoints of `target`, and then the members that they name, within its timeout. */
export async function fetchStatusFromAllNodes(
  context: Context,
  target: ClusterConnectionSettings,
): Promise<MergedClusterStatus> {
  const { clock } = context.ports;
  const ending = new AbortController();
  const timers = [clock.after(target.timeoutMs, () => ending.abort())];
  const asking = { context, target, signal: ending.signal };
  const asked = new Map(target.endpoints.map((url) => [url, ask(asking, url)]));
  const given = await Promise.all([...asked].map(async ([url, pending]) => {
    const answer = await pending;
    if (answer instanceof KevaError) return answer;
    timers.push(clock.after(OTHERS_WAIT_MS, () => ending.abort()));
    for (const { clientAddress } of answer.members) {
      const found = urlLike(url, clientAddress);
      if (!asked.has(found)) asked.set(found, askMember(asking, found, answer));
    }
    return answer;
  }));
  const answers = new Map<string, Answer>();
  for (const [url, pending] of asked) answers.set(url, await pending);
  timers.forEach((timer) => timer.cancel());
  const first = given.findIndex((answer) => !(answer instanceof KevaError));
  const url = [...asked.keys()][first];
  return {
    cluster: url === undefined ? undefined : merged(answers, url),
    errors: given.filter((answer) => answer instanceof KevaError),
  };
}

type Asking = {
  readonly context: Context;
  readonly target: ClusterConnectionSettings;
  readonly signal: AbortSignal;
};

async function ask({ context, target, signal }: Asking, url: string): Promise<Answer> {
  try {
    const status = await createClusterClient(context, { ...target, endpoints: [url] }).status({
      signal,
    });
    return Array.isArray(status.members) ? status : failure("notKeva", `${url} is no Keva node`);
  } catch (error) {
    if (!(error instanceof KevaError)) throw error;
    return signal.aborted ? failure("timeout", `${url} did not answer in time`) : error;
  }
}

/**
 * Asks a member that another node has listed. Its address may now belong to a cluster restored from
 * a backup, which TLS cannot tell apart, so the origin (cluster id) is checked before the token is
 * sent.
 */
async function askMember(asking: Asking, url: string, namedBy: ClusterStatus): Promise<Answer> {
  const { context, target, signal } = asking;
  const { origin } = ownStatus(namedBy) ?? {};
  if (target.token === undefined || origin === undefined) return await ask(asking, url);
  const send = target.trust?.fetch ?? context.fetch;
  const answer = await send(`${url}/v1/authority`, { signal, redirect: "error" }).catch(() => null);
  const found = (await answer?.json().catch(() => null))?.origin;
  if (typeof found === "string" && found !== origin) return foreign(url);
  // The origin may be unknown (no built-in CA), so any answer but a 5xx error gets the token.
  const token = answer !== null && answer.status < 500 ? target.token : undefined;
  return await ask({ ...asking, target: { ...target, token } }, url);
}

/** Merges the answers into one status. Those of another cluster than `firstUrl`'s are left out. */
function merged(answers: ReadonlyMap<string, Answer>, firstUrl: string): Cluster {
  const first = answers.get(firstUrl) as ClusterStatus;
  const isOwn = (answer: Answer): answer is ClusterStatus =>
    !(answer instanceof KevaError) && isSameCluster(answer, first);
  const views = [...answers.values()].filter(isOwn);
  // A cut-off node may have an old list of members, so the one that has applied most is used.
  const newest = views.reduce((a, b) =>
    (ownStatus(b)?.applied ?? 0) > (ownStatus(a)?.applied ?? 0) ? b : a
  );
  const commit = ownStatus(newest)?.commit ?? 0;
  const members = newest.members.map((member): Member => {
    const reportIn = (view: ClusterStatus) => view.members.filter(({ id }) => id === member.id);
    const own = views.filter(({ answeredBy }) => answeredBy === member.id);
    const status = [...own, ...views].flatMap(reportIn).find((one) => one.status)?.status;
    const url = urlLike(firstUrl, member.clientAddress);
    const answer = answers.get(url);
    const direct = answer &&
      directOf(answer instanceof KevaError || isOwn(answer) ? answer : foreign(url));
    // Nodes answer at different times, which can look like lag, so the smallest value is used.
    const lags = views.filter((view) => view === newest || leaderAmong(view.members)?.status)
      .flatMap(reportIn).flatMap(({ lag }) => lag ?? []);
    const behind = status === undefined ? null : Math.max(0, commit - status.applied);
    return {
      ...member,
      reachable: status !== undefined,
      lag: behind === null ? null : Math.min(behind, ...lags),
      ...status && { status },
      ...direct && { direct },
    };
  });
  return { ...newest, members };
}

function directOf(answer: Answer): Member["direct"] {
  if (!(answer instanceof KevaError)) return { answeredBy: answer.answeredBy };
  // An operator token is valid on one node only, so a refusal does not mean a wrong address.
  const isRefusal = answer.status === 401 || answer.status === 403 || answer.code === "tlsRequired";
  return isRefusal ? undefined : { failure: answer.message };
}

function isSameCluster(one: ClusterStatus, other: ClusterStatus): boolean {
  const [a, b] = [ownStatus(one)?.origin, ownStatus(other)?.origin];
  return one.cluster === other.cluster && (a === undefined || b === undefined || a === b);
}

function ownStatus(view: ClusterStatus): ClusterStatus["members"][number]["status"] {
  return view.members.find(({ id }) => id === view.answeredBy)?.status;
}

/** The URL for `address` with the scheme of `other`, since all nodes use TLS or none does. */
function urlLike(other: string, address: string): string {
  const scheme = other.startsWith("https:") ? "https" : "http";
  const parsed = parseEndpoints(address, scheme);
  return parsed.ok && parsed.value[0] ? urlOf(parsed.value[0]) : `${scheme}://${address}`;
}

function foreign(url: string): KevaError {
  return failure("foreign", `${url} belongs to another cluster`);
}

function failure(code: string, message: string): KevaError {
  return new KevaError({ code, message, effect: "none", next: "Check the endpoints." });
}
