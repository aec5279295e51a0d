/** etcd's Lease service. Its times are whole seconds. */

import { err, limits, ok, type Result } from "../../base/mod.ts";
import { accountOf, type RequestOptions, type ServiceError } from "../service/mod.ts";
import type { GrpcCallContext, StreamHandler, UnaryHandler } from "../grpc/method.ts";
import { isFromGoClient } from "../http/go_client.ts";
import type { Request } from "../http/request.ts";
import { errors } from "./errors.ts";
import { runIfLeaderReachable } from "./failover.ts";
import type * as messages from "./messages.ts";
import { buildResponseHeader, mapInBatches } from "./responses.ts";

/** The shortest time to live of a lease, as in etcd. Shorter requests are raised to it. */
const SECONDS_MIN = 2;
const MISSING = -1;
/** The shortest timeout for a lease renewal, because a busy cluster may need this long. */
const RENEWAL_MS_MIN = 1_000;
const RENEWAL_GRACE_MS = 2_000;

export const grant: UnaryHandler<typeof messages.GRANT_REQUEST, typeof messages.LEASE_RESPONSE> =
  async (
    { ID: id, TTL },
    { service, caller, options },
  ) => {
    const ttlMs = 1000 * Math.max(TTL, SECONDS_MIN);
    if (ttlMs > limits.leaseTtlMsMax) return err(errors.ttlTooLarge);
    const granted = await service.leases.grant(caller, { id, ttlMs }, options);
    if (!granted.ok) return granted;
    const { revision, lease } = granted.value;
    return ok({ header: buildResponseHeader(service, revision), ID: lease.id, TTL: ttlMs / 1000 });
  };

export const revoke: UnaryHandler<typeof messages.LEASE_ID, typeof messages.HEADER_ONLY_RESPONSE> =
  async (
    { ID },
    { service, caller, options },
  ) => {
    const revoked = await service.leases.revoke(caller, ID, options);
    return revoked.ok
      ? ok({ header: buildResponseHeader(service, revoked.value.revision) })
      : revoked;
  };

/** Renews all leases of a batch in one command. The response for an ended lease has no `TTL`. */
export const keepAlive: StreamHandler<typeof messages.LEASE_ID, typeof messages.LEASE_RESPONSE> = (
  input,
  { service, caller, request },
) => {
  const isGo = isFromGoClient(request);
  let options: RequestOptions = {};
  let isFinished = false;
  return ok({
    // python3-etcd3 opens a stream for each renewal, and raises an exception if that is cut short.
    grace: () =>
      !isFinished && service.departure !== null && isFromGrpcCore(request)
        ? service.waitFor(() => isFinished, RENEWAL_GRACE_MS)
        : null,
    async next() {
      const requests = await input.next();
      isFinished = !requests.ok || requests.value === null;
      if (!requests.ok || requests.value === null) return requests;
      // A program may have ended while its renewal lay in the socket of a frozen node.
      await service.afterBacklog();
      if (request.isCancelled) return ok(null);
      const ids = requests.value.map(({ ID }) => ID);
      const renew = () =>
        asRequest(
          { service, caller, request, options },
          () => service.leases.renew(caller, ids, options),
        );
      const renewed = await (isGo ? runIfLeaderReachable({ service }, renew) : renew());
      if (!renewed.ok) return renewed;
      options = inTimeFor(renewed.value.leases, options);
      const header = buildResponseHeader(service, renewed.value.revision);
      const ttls = new Map(renewed.value.leases.map(({ id, ttlMs }) => [id, seconds(ttlMs)]));
      return ok(ids.map((ID) => ({ header, ID, TTL: ttls.get(ID) })));
    },
  });
};

/** The libraries for Python, Ruby and PHP are built on gRPC's C core, and repeat no call. */
function isFromGrpcCore(request: Request): boolean {
  return /\bgrpc-c\//.test(request.header("user-agent") ?? "");
}

/**
 * Runs the work for a message of a duplex stream as a request of its caller. Otherwise a caller with
 * many streams could have any number of commands under way. The gateway's request counts already.
 */
async function asRequest<T>(
  { service, caller, request, options }: GrpcCallContext,
  run: () => Promise<Result<T, ServiceError>>,
): Promise<Result<T, ServiceError>> {
  if (request.input === undefined) return await run();
  const [{ scheduler }, account] = [service, accountOf(caller)];
  const waitMsMax = options.timeoutMs ?? service.requestTimeoutMs;
  const started = scheduler.start({ account, isStranger: false, bodyBytes: 0, waitMsMax });
  const refused = started && await started;
  if (refused !== null) return err(refused);
  try {
    return await run();
  } finally {
    scheduler.finish(account);
  }
}

/**
 * Cuts the timeout of renewals to a quarter of the shortest TTL, so that a client has time to renew
 * on another node if this one hangs.
 */
function inTimeFor(leases: readonly { ttlMs: number }[], options: RequestOptions): RequestOptions {
  const timeoutMs = Math.max(RENEWAL_MS_MIN, Math.min(...leases.map(({ ttlMs }) => ttlMs / 4)));
  return timeoutMs < (options.timeoutMs ?? limits.requestTimeoutMs) ? { timeoutMs } : options;
}

export const timeToLive: UnaryHandler<
  typeof messages.TIME_TO_LIVE_REQUEST,
  typeof messages.TIME_TO_LIVE_RESPONSE
> = async ({ ID, keys: withKeys }, { service, caller, options }) => {
  const found = await service.leases.describe(caller, { id: ID, withKeys }, options);
  if (!found.ok) return found;
  const { revision, lease } = found.value;
  const header = buildResponseHeader(service, revision);
  if (lease === null) return ok({ header, ID, TTL: MISSING });
  const TTL = Math.floor(lease.remainingMs / 1000);
  return ok({ header, ID, TTL, grantedTTL: seconds(lease.ttlMs), keys: lease.keys });
};

export const list: UnaryHandler<Record<never, never>, typeof messages.LEASES_RESPONSE> = async (
  _request,
  { service, caller, options },
) => {
  const listed = await service.leases.list(caller, options);
  if (!listed.ok) return listed;
  const leases = mapInBatches(
    listed.value.leases,
    ({ id }) => ({ ID: id }),
    service.turnsOf(caller),
  );
  return ok({ header: buildResponseHeader(service, listed.value.revision), leases });
};

/** Converts a TTL to seconds, at least 1, because clients take 0 to mean an ended lease. */
function seconds(ttlMs: number): number {
  return Math.max(1, Math.floor(ttlMs / 1000));
}
