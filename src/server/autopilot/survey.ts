/** Asks all replicas behind the DNS name who they are. DNS may be outdated or incomplete. */

import {
  type Address,
  err,
  limits,
  type Network,
  NetworkError,
  ok,
  problemListText,
  type Result,
} from "../../base/mod.ts";
import { isAwaitingReadmission, type MemberRegistry } from "../../consensus/members/mod.ts";
import type { AskError, AutopilotRpcChannel } from "./channel.ts";
import type { Report } from "./messages.ts";
import type { AutopilotOptions } from "./options.ts";

export type FoundReplica = Report & { readonly address: Address };

export type ReplicaSurveyResult = {
  /** The replicas that have answered, including this one if DNS lists it. */
  readonly found: readonly FoundReplica[];
  /** The addresses at which no replica of this cluster has answered. */
  readonly silent: readonly (AskError & { readonly host: string })[];
};

export async function surveyReplicas(
  { ports: { network }, dns, location }: AutopilotOptions,
  channel: AutopilotRpcChannel,
): Promise<Result<ReplicaSurveyResult, string>> {
  const all = await findAddresses(network, dns.host);
  if (!all.ok) return all;
  const ask = (hosts: string[]) => askAll(channel, hosts.map((host) => ({ host, port: dns.port })));
  // A replica with an IPv4 and an IPv6 address listens on only one, so the addresses of this
  // replica's own family are tried first.
  const likely = all.value.filter((host) => host.includes(":") === location.host.includes(":"));
  const first = await ask(likely);
  if (first.found.length > 0) return ok(first);
  const second = await ask(all.value.filter((host) => !likely.includes(host)));
  return ok(
    second.found.length > 0 ? second : { found: [], silent: [...first.silent, ...second.silent] },
  );
}

async function askAll(
  channel: AutopilotRpcChannel,
  addresses: readonly Address[],
): Promise<ReplicaSurveyResult> {
  const answers = await Promise.all(
    addresses.slice(0, 2 * limits.nodesMax).map(async (address) => (
      { address, report: await channel.ask(address, { kind: "look" }, "report") }
    )),
  );
  const found = new Map<string, FoundReplica>();
  const silent = [];
  for (const { address, report } of answers) {
    if (report.ok) found.set(report.value.process, { ...report.value, address });
    else silent.push({ host: address.host, ...report.error });
  }
  return { found: [...found.values()], silent };
}

/** Joins several findings into a part of one sentence. */
export function joinProblemsInOneLine(facts: readonly string[]): string {
  return problemListText(facts).replaceAll("\n", ", ");
}

/** The unique identity of the cluster that has this registry. Null while it is not known. */
export function uniqueClusterIdOf(registry: MemberRegistry | null): string | null {
  return registry === null || isAwaitingReadmission(registry) ? null : registry.origin;
}

/** Resolves a DNS name. Sorting keeps messages the same while DNS rotates its answers. */
export async function findAddresses(
  network: Network,
  name: string,
): Promise<Result<string[], string>> {
  try {
    return ok([...new Set(await network.resolve?.(name) ?? [name])].sort());
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    return err(
      `${name} cannot be resolved (${error.reason.replace(`${name}: `, "")}); it must have the ` +
        "addresses of all replicas, also of those that are not ready",
    );
  }
}
