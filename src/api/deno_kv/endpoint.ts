/**
 * KV Connect, the protocol of `Deno.openKv("http://host:port/deno/NAME")`. A client posts to this
 * URL to open the database, and to paths below it for operations.
 */

import * as z from "zod";
import { latin1Text, utf8 } from "../../base/mod.ts";
import type { Caller, Pauser, Service } from "../service/mod.ts";
import { describeError, type HttpError, refusal } from "../http/errors.ts";
import { parseJsonBody } from "../http/json_body.ts";
import { REBALANCE_MS } from "../http/out_of_service.ts";
import type { Request } from "../http/request.ts";
import { jsonResponse, type Response, TEXT_HEADERS } from "../http/response.ts";
import type { Endpoint } from "../http/route.ts";
import { quoteForErrorMessage, type Target } from "../http/target.ts";
import { Database } from "./database.ts";
import { OPERATIONS, UNKNOWN_OUTCOME_RESPONSE } from "./operations.ts";

/** Deno KV clients refuse to connect without a token, so this placeholder means "no token". */
const NO_TOKEN = "none";
const NAME_AND_OPERATION = /^(\w[-\w.]{0,63})(?:\/(\w*))?$/;
const VERSIONS = [3, 2, 1];
/** A far-off token expiry for clients. With a near one, Deno would reconnect in a loop. */
const EXPIRES_AT = "2200-01-01T00:00:00.000Z";

const offerSchema = z.lazy(() => z.object({ supportedVersions: z.array(z.int()) }));

export const denoKvEndpoint: Endpoint = {
  method: "POST",
  path: "/deno/{key}",
  permission: "write",
  movesOn: "never",
  authorization(request) {
    const given = request.header("authorization");
    return given === `Bearer ${NO_TOKEN}` ? null : given;
  },
  countsAs({ target }) {
    const path = latin1Text(target);
    if (path.endsWith("/snapshot_read")) return "read";
    return path.endsWith("/atomic_write") ? "write" : "own";
  },
  handle,
  problem,
};

async function handle(
  request: Request,
  service: Service,
  caller: Caller,
  target: Target,
): Promise<Response> {
  const path = latin1Text(target.key);
  const [, name, operation] = NAME_AND_OPERATION.exec(path) ?? [];
  if (name !== undefined && !operation) return await open(request, service.turnsOf(caller), name);
  const run = OPERATIONS.get(operation ?? "");
  if (name === undefined || run === undefined) {
    const detail = `${
      quoteForErrorMessage(path)
    } is no name of a database; use 1 to 64 letters, digits, ".", "_" and "-".`;
    return problem(refusal("badTarget", detail));
  }
  const { outage, outageMs } = service;
  if (outage !== null && outageMs < REBALANCE_MS) return problem(outage);
  const answer = await run(request, { service, caller, database: new Database(name) });
  return answer.ok ? answer.value : problem(answer.error);
}

async function open(request: Request, turns: Pauser, name: string): Promise<Response> {
  const token = request.header("authorization")?.replace(/^\S+ +/, "") ?? NO_TOKEN;
  const isSecure = request.isSecure || request.header("x-forwarded-proto") === "https";
  const origin = `${isSecure ? "https" : "http"}://${request.header("host")}`;
  const offered = await offeredVersions(request.body, turns);
  const version = VERSIONS.find((version) => offered.includes(version));
  if (version === undefined) {
    return problem(
      refusal("bodyInvalid", 'It must be JSON with 1, 2 or 3 in "supportedVersions".'),
    );
  }
  // A relative URL also works behind a load balancer, but version 1 needs an absolute URL.
  const url = `${version === 1 ? origin : ""}/deno/${name}`;
  return jsonResponse({
    version,
    databaseId: databaseId(name),
    endpoints: [{ url, consistency: "strong" }],
    token,
    expiresAt: EXPIRES_AT,
  });
}

/** The protocol versions that a client supports. Clients of version 1 send no body. */
async function offeredVersions(body: Uint8Array, turns: Pauser): Promise<readonly number[]> {
  if (body.length === 0) return [1];
  const json = await parseJsonBody({ body }, turns);
  return offerSchema.safeParse(json.ok && json.value.ok && json.value.value).data
    ?.supportedVersions ?? [];
}

/** The id of a database: a UUID from the FNV-1a hash of its name. Clients only echo it. */
function databaseId(name: string): string {
  let hash = 0x6c62272e07bb014262b821756295c58dn;
  for (const byte of utf8(name)) {
    hash = BigInt.asUintN(128, (hash ^ BigInt(byte)) * (2n ** 88n + 0x13bn));
  }
  return hash.toString(16).padStart(32, "0").replace(
    /(.{8})(.{4}).(.{3}).(.{3})/,
    "$1-$2-8$3-8$4-",
  );
}

/** Formats an error. Clients retry silently after a 5xx, so errors that would recur get a 400. */
function problem(error: HttpError): Response {
  if (error.effect === "unknown") return UNKNOWN_OUTCOME_RESPONSE;
  const { status, title } = describeError(error);
  const advice = error.code === "unauthenticated"
    ? ` Set DENO_KV_ACCESS_TOKEN to a token of this cluster, or to "${NO_TOKEN}" if it needs none.`
    : "";
  const isFinal = (status >= 500 && status !== 503) || error.code === "stepFailed";
  const body = utf8(`${title}: ${error.detail}${advice}`);
  return { status: isFinal ? 400 : status, countedStatus: status, headers: TEXT_HEADERS, body };
}
