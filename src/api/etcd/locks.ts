/** etcd's services Lock and Election. */

import { err, ok } from "../../base/mod.ts";
import {
  type Contender,
  type LockRequest,
  NOT_HOLDER,
  PLACE_LOST,
  type QueuedKey,
} from "../service/mod.ts";
import type {
  CallError,
  GrpcCallContext,
  Reply,
  ServerStreamHandler,
  UnaryHandler,
  Waiting,
  WaitingHandler,
} from "../grpc/method.ts";
import { GrpcCode } from "../grpc/status.ts";
import { refusal } from "../http/errors.ts";
import type { Decoded } from "../protobuf/schema.ts";
import { etcdError } from "./errors.ts";
import { runIfLeaderReachable } from "./failover.ts";
import { deleteRange } from "./kv.ts";
import type * as m from "./messages.ts";
import { toNonNegative } from "./operations.ts";
import { buildResponseHeader, keyValueOf } from "./responses.ts";

type Done = typeof m.HEADER_ONLY_RESPONSE;

/** The time to live of the lease that a request without one gets, as in etcd. */
const DEFAULT_TTL_MS = 60_000;
/** The errors of a request itself, as opposed to those of a node, after which clients try another. */
const FINAL_CODES = ["leaseMissing", "forbidden", "keyEmpty", "quotaExceeded"];
const NO_LEADER_KEY = plain(refusal("bodyInvalid", ""), '"leader" field must be provided');
const NO_LEADER = plain(refusal("itemMissing", ""), "election: no leader");

export const lock: WaitingHandler<typeof m.LOCK_REQUEST, typeof m.LOCK_RESPONSE> = async (
  request,
  call,
) => {
  const { service } = call;
  return whenFirst(await join(request, call), ({ place, revision }) => ({
    header: buildResponseHeader(service, revision),
    key: place.key,
  }));
};

export const unlock: UnaryHandler<typeof m.UNLOCK_REQUEST, Done> = async ({ key }, call) =>
  asInEtcd(await deleteRange({ key, range_end: new Uint8Array(), prev_kv: false }, call));

export const campaign: WaitingHandler<typeof m.CAMPAIGN_REQUEST, typeof m.CAMPAIGN_RESPONSE> =
  async (
    request,
    call,
  ) => {
    const [name, { service }] = [request.name.slice(), call];
    return whenFirst(await join(request, call), ({ place, joinedAt }, lease) => ({
      header: buildResponseHeader(service, joinedAt),
      leader: { name, key: place.key, rev: place.created, lease },
    }));
  };

export const proclaim: UnaryHandler<typeof m.PROCLAIM_REQUEST, Done> = async (
  { leader, value },
  { service, caller, options },
) => {
  if (leader === undefined) return err(NO_LEADER_KEY);
  const done = await service.locks.setValue(caller, { ...placeOf(leader), value }, options);
  return asInEtcd(done.ok ? ok({ header: buildResponseHeader(service, done.value) }) : done);
};

export const resign: UnaryHandler<typeof m.RESIGN_REQUEST, Done> = async (
  { leader },
  { service, caller, options },
) => {
  if (leader === undefined) return err(NO_LEADER_KEY);
  const done = await service.locks.leave(caller, placeOf(leader), options);
  return asInEtcd(done.ok ? ok({ header: buildResponseHeader(service, done.value) }) : done);
};

export const leader: UnaryHandler<typeof m.LEADER_REQUEST, typeof m.LEADER_RESPONSE> = async (
  { name },
  { service, caller, options },
) => {
  const read = await service.locks.holder(caller, name, options);
  if (!read.ok) return asInEtcd(read);
  const { revision, first } = read.value;
  if (first === null) return err(NO_LEADER);
  const kv = keyValueOf(first.key, first.item);
  return ok({ header: buildResponseHeader(service, revision), kv });
};

export const observe: ServerStreamHandler<typeof m.LEADER_REQUEST, typeof m.LEADER_RESPONSE> =
  async ({ name }, { service, caller }) => {
    const begun = await service.locks.observe(caller, name);
    if (!begun.ok) return begun;
    const watch = begun.value;
    const next = async () => {
      const seen = await watch.next();
      return !seen.ok || seen.value === null ? seen as Reply<null> : ok(seen.value.map((one) => ({
        header: buildResponseHeader(service, one.revision),
        kv: keyValueOf(one.key, one.item),
      })));
    };
    return ok({ next, end: () => watch.end() });
  };

type Joined = { readonly contender: Contender; readonly lease: bigint };

async function join(request: LockRequest, call: GrpcCallContext): Promise<Reply<Joined>> {
  const { service, caller } = call;
  // A short deadline of the client must not cut the join off, or its key could not be removed.
  const timeoutMs = Math.max(call.options.timeoutMs ?? 0, service.requestTimeoutMs);
  const options = { ...call.options, timeoutMs };
  let { lease } = request;
  const joined = await runIfLeaderReachable(call, async () => {
    if (lease === 0n) {
      const granted = await service.leases.grant(caller, { ttlMs: DEFAULT_TTL_MS }, options);
      if (!granted.ok) return granted;
      lease = granted.value.lease.id;
    }
    return await service.locks.join(caller, { ...request, lease }, options);
  });
  return joined.ok ? ok({ contender: joined.value, lease }) : asInEtcd(joined);
}

/** `respond` must not refer to the request, whose body no pool counts during the wait. */
function whenFirst<T>(
  joined: Reply<Joined>,
  respond: (first: Contender, lease: bigint) => T,
): Reply<T> | Waiting<T> {
  if (!joined.ok) return joined;
  const { contender, lease } = joined.value;
  if (contender.isFirst) return ok(respond(contender, lease));
  const reply = contender.untilFirst()
    .then((waited) => asInEtcd<T>(waited.ok ? ok(respond(contender, lease)) : waited));
  return { reply, end: () => contender.end() };
}

function placeOf({ key, rev }: Decoded<typeof m.LEADER_KEY>): QueuedKey {
  return { key, created: toNonNegative(rev) };
}

/** etcd serves these calls through its own client, which keeps an error's text but not its code. */
function asInEtcd<T>(reply: Reply<T>): Reply<T> {
  if (reply.ok) return reply;
  const { error } = reply;
  if (error === PLACE_LOST) return err(plain(error, "mutex: session is expired"));
  if (error === NOT_HOLDER) return err(plain(error, "election: not leader"));
  return FINAL_CODES.includes(error.code) ? err(plain(error, etcdError(error).message)) : reply;
}

function plain(error: CallError, message: string): CallError {
  return { ...error, grpcCode: GrpcCode.unknown, message };
}
