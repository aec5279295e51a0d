/** The forms of health probes that etcd has, besides the plain `/livez` and `/readyz`. */

import { refusal, type Service, type ServiceError } from "../service/mod.ts";
import { jsonResponse, problemResponse, type Response, textResponse } from "../http/response.ts";
import { type Endpoint, textParameter } from "../http/route.ts";
import type { Parameters } from "../http/target.ts";

type Check = (service: Service) => ServiceError | null | Promise<ServiceError | null>;

const NO_VOTER = refusal("joining", "This node does not vote.");

const CHECKS = {
  data_corruption: ({ outage }) => outage?.code === "dataWrong" ? outage : null,
  serializable_read: ({ outage }) => outage,
  linearizable_read: async (service) => {
    const ready = await service.ready();
    return ready.ok ? null : ready.error;
  },
} satisfies Record<string, Check>;

export const PROBE_QUERY = {
  verbose: textParameter("Lists the checks, as etcd does.", ""),
  exclude: textParameter("A check to leave out; it may be repeated.", "linearizable_read"),
};

export function live(parameters: Parameters): Response {
  return textResponse(200, parameters.has("verbose") ? "[+]serializable_read ok\nok" : "ok");
}

export async function ready(service: Service, parameters: Parameters): Promise<Response> {
  const excluded = parameters.get("exclude")?.split(",") ?? [];
  const checks = Object.entries(CHECKS).filter(([name]) => !excluded.includes(name));
  const failed = await firstFailure(service, checks.map(([, check]) => check));
  if (failed !== null) return failed;
  const lines = checks.map(([name]) => `[+]${name} ok\n`).join("");
  return textResponse(200, parameters.has("verbose") ? `${lines}ok` : "ready");
}

/** The last check is asked first, because it has the most exact reason. */
async function firstFailure(service: Service, checks: readonly Check[]): Promise<Response | null> {
  for (const check of checks.toReversed()) {
    const failed = await check(service);
    if (failed === null) continue;
    // The error leaves out the leader's name, because these routes are public.
    const { code, effect, detail } = failed;
    return problemResponse({ code, effect, detail });
  }
  return null;
}

function probe(path: string, check: Check): Endpoint {
  const handle: Endpoint["handle"] = async (_request, service) =>
    await firstFailure(service, [check]) ?? textResponse(200, "ok");
  return { method: "GET", path, permission: "public", query: PROBE_QUERY, handle };
}

export const etcdProbes: readonly Endpoint[] = [
  // A node that loads its data or is drained must not be restarted, so it counts as alive.
  probe("/livez/serializable_read", () => null),
  ...Object.entries(CHECKS).map(([name, check]) => probe(`/readyz/${name}`, check)),
  probe("/readyz/non_learner", (service) => service.isVoter ? null : NO_VOTER),
  {
    method: "GET",
    path: "/health",
    permission: "public",
    isForAnyHost: true,
    query: { ...PROBE_QUERY, serializable: textParameter("Needs no leader.", "true") },
    async handle(_request, service, _caller, { parameters }) {
      const isLocal = parameters.get("serializable") === "true";
      const failed = await CHECKS[isLocal ? "serializable_read" : "linearizable_read"](service);
      if (failed === null) return jsonResponse({ health: "true", reason: "" });
      return { ...jsonResponse({ health: "false", reason: failed.detail }), status: 503 };
    },
  },
];
