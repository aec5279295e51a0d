/**
 * Errors with the codes and texts of etcd, which its clients compare. They also decide by them what
 * they send again:
 *
 * | client      | repeats                | after                                                 |
 * | ----------- | ---------------------- | ----------------------------------------------------- |
 * | Go          | any call               | codes 1 and 4, an invalid token, and `SEND_AGAIN`     |
 * |             | reads, grants, revokes | code 14                                               |
 * |             | a watch                | codes 13 and 14, unless the text is "no leader"       |
 * | npm's etcd3 | any call               | codes 1, 2, 4, 8, 10, 13 and 14, and an invalid token |
 */

import { latin1Text } from "../../base/mod.ts";
import { NO_CREDENTIALS, TOKEN_UNKNOWN_ON_STALE_NODE } from "../../service/mod.ts";
import { invalidMessage } from "../grpc/frames.ts";
import type { CallError, Translate } from "../grpc/method.ts";
import { grpcStatus } from "../grpc/status.ts";
import { describeError, type ErrorCode, refusal } from "../http/errors.ts";
import { isOfGoClient, SEND_AGAIN } from "../http/go_client.ts";
import type { Request } from "../http/request.ts";
import { TOO_MANY } from "../protobuf/schema.ts";

type Status = readonly [grpcCode: number, text: string];
export type EtcdError = Required<Pick<CallError, "message" | "grpcCode">> & CallError;

const INVALID_ARGUMENT = 3;
const NOT_FOUND = 5;
const PERMISSION_DENIED = 7;
const RESOURCE_EXHAUSTED = 8;
const FAILED_PRECONDITION = 9;
const OUT_OF_RANGE = 11;
const UNAVAILABLE = 14;
const DATA_LOSS = 15;
const UNAUTHENTICATED = 16;

const TOO_MANY_REQUESTS: Status = [RESOURCE_EXHAUSTED, "too many requests"];
const NO_SPACE: Status = [RESOURCE_EXHAUSTED, "mvcc: database space exceeded"];
const STOPPED: Status = [UNAVAILABLE, "server stopped"];

/** Clients repeat reads and resume watches only after `UNAVAILABLE`, so timeouts have that code. */
const STATUSES: Readonly<Partial<Record<ErrorCode, Status>>> = {
  keyEmpty: [INVALID_ARGUMENT, "key is not provided"],
  itemMissing: [INVALID_ARGUMENT, "key not found"],
  leaseMissing: [NOT_FOUND, "requested lease not found"],
  leaseExists: [FAILED_PRECONDITION, "lease already exists"],
  revisionCompacted: [OUT_OF_RANGE, "mvcc: required revision has been compacted"],
  revisionFuture: [OUT_OF_RANGE, "mvcc: required revision is a future revision"],
  forbidden: [PERMISSION_DENIED, "permission denied"],
  unauthenticated: [UNAUTHENTICATED, "invalid auth token"],
  overloaded: TOO_MANY_REQUESTS,
  memoryLimit: TOO_MANY_REQUESTS,
  diskFull: NO_SPACE,
  quotaExceeded: NO_SPACE,
  noLeader: [UNAVAILABLE, "no leader"],
  leaderChanged: [UNAVAILABLE, "leader changed"],
  timeout: [UNAVAILABLE, "request timed out"],
  stopping: STOPPED,
};

/** Errors that etcd does not have keep Keva's sentence. These need another code than the usual one. */
const CODES: Readonly<Partial<Record<ErrorCode, number>>> = {
  stepFailed: INVALID_ARGUMENT,
  valueTooLarge: RESOURCE_EXHAUSTED,
  leaseLimit: RESOURCE_EXHAUSTED,
  upgradeIncomplete: FAILED_PRECONDITION,
};

export const errors = {
  tooManyOperations: invalid("too many operations in txn request"),
  /** For a request that was read. One that is too long even for that is `RESOURCE_EXHAUSTED`. */
  tooLarge: withStatus(refusal("valueTooLarge", ""), [INVALID_ARGUMENT, "request is too large"]),
  duplicateKey: invalid("duplicate key given in txn request"),
  valueProvided: invalid("value is provided"),
  leaseProvided: invalid("lease is provided"),
  sortOption: invalid("invalid sort option"),
  compareOption: invalid("invalid compare option"),
  /** What etcd says about an operation that is empty. */
  noOperation: invalid("key not found"),
  ttlTooLarge: withStatus(refusal("parameterInvalid", ""), [OUT_OF_RANGE, "too large lease TTL"]),
  authenticationFailed: withStatus(
    refusal("unauthenticated", ""),
    [INVALID_ARGUMENT, "authentication failed, invalid user ID or password"],
  ),
  authenticationOff: withStatus(
    refusal("parameterInvalid", ""),
    [FAILED_PRECONDITION, "authentication is not enabled"],
  ),
} as const;

/** How the sentence about a message with too long lists begins. */
const TOO_LONG_LIST = invalidMessage(TOO_MANY).detail.slice(0, -1);

export function etcdError(error: CallError): EtcdError {
  if (error.grpcCode !== undefined) return error as EtcdError;
  const { code, effect, detail } = error;
  if (detail.startsWith(TOO_LONG_LIST)) return errors.tooManyOperations;
  if (effect === "unknown" && code !== "timeout") {
    const reason = code === "leaderChanged" ? ", possibly due to previous leader failure" : "";
    return withStatus(error, [UNAVAILABLE, `request timed out${reason}`]);
  }
  if (detail === NO_CREDENTIALS.detail) {
    return withStatus(error, [INVALID_ARGUMENT, "user name is empty"]);
  }
  const status = STATUSES[code];
  if (status !== undefined) return withStatus(error, status);
  return { ...error, grpcCode: CODES[code] ?? grpcStatus(error).code, message: `keva: ${detail}` };
}

/** Whether the caller wants the error "no leader" from a node that has none. */
export function needsLeader(request: Request): boolean {
  return (request.header("hasleader") ?? request.header("grpc-metadata-hasleader")) === "true";
}

/**
 * The errors of a gRPC call. They differ from etcd's where those would make this client repeat a write
 * that may have happened, or give up a call that another node can serve.
 */
export function translatorFor(request: Request): Translate {
  if (!request.isHttp2) return etcdError;
  const isGo = isOfGoClient(request);
  const path = latin1Text(request.target);
  // The Go client needs a leader for all renewals, and would give some of them up after one election.
  const wantsNoLeader = needsLeader(request) && !path.endsWith("/LeaseKeepAlive");
  const repeatsWrite = isGo
    ? path.endsWith("/LeaseGrant")
    : request.header("user-agent")?.includes("grpc-node") === true;
  return (original) => {
    const error = etcdError(original);
    // The Go client takes the error that its callers see from the text, so they notice no difference.
    if (error.effect === "unknown") return repeatsWrite ? { ...error, grpcCode: DATA_LOSS } : error;
    const isOfThisNode = error.code === "noLeader"
      ? !wantsNoLeader
      : describeError(error).status === 503 || error.detail === TOKEN_UNKNOWN_ON_STALE_NODE.detail;
    return isGo && isOfThisNode ? { ...error, grpcCode: UNAVAILABLE, message: SEND_AGAIN } : error;
  };
}

function invalid(text: string): EtcdError {
  return withStatus(refusal("bodyInvalid", text), [INVALID_ARGUMENT, text]);
}

function withStatus(error: CallError, [grpcCode, text]: Status): EtcdError {
  return { ...error, grpcCode, message: `etcdserver: ${text}` };
}
