/**
 * Errors with the codes and texts of etcd, which its clients compare. The gRPC code and the text
 * also decide which calls a client repeats:
 *
 * | client      | repeats                | after                                                 |
 * | ----------- | ---------------------- | ----------------------------------------------------- |
 * | Go          | any call               | codes 1 and 4, an invalid token, see `go_client.ts`   |
 * |             | reads, grants, revokes | code 14                                               |
 * |             | a watch                | codes 13 and 14, unless the text is "no leader"       |
 * | npm's etcd3 | any call               | codes 1, 2, 4, 8, 10, 13 and 14, and an invalid token |
 */

import { latin1Text } from "../../base/mod.ts";
import type { CallError, TranslateError } from "../grpc/method.ts";
import { GrpcCode, grpcStatus } from "../grpc/status.ts";
import { describeError, type ErrorCode, refusal } from "../http/errors.ts";
import { ETCD_GO_CLIENT_RETRY_MESSAGE, isFromGoClient } from "../http/go_client.ts";
import type { Request } from "../http/request.ts";

type Status = readonly [grpcCode: number, text: string];
export type EtcdError = Required<Pick<CallError, "message" | "grpcCode">> & CallError;

const TOO_MANY_REQUESTS: Status = [GrpcCode.resourceExhausted, "too many requests"];
const NO_SPACE: Status = [GrpcCode.resourceExhausted, "mvcc: database space exceeded"];

/**
 * etcd's status for each error. Timeouts get `UNAVAILABLE`, so that clients retry reads and
 * watches.
 */
const STATUSES: Readonly<Partial<Record<ErrorCode, Status>>> = {
  keyEmpty: [GrpcCode.invalidArgument, "key is not provided"],
  itemMissing: [GrpcCode.invalidArgument, "key not found"],
  leaseMissing: [GrpcCode.notFound, "requested lease not found"],
  leaseExists: [GrpcCode.failedPrecondition, "lease already exists"],
  revisionCompacted: [GrpcCode.outOfRange, "mvcc: required revision has been compacted"],
  revisionFuture: [GrpcCode.outOfRange, "mvcc: required revision is a future revision"],
  forbidden: [GrpcCode.permissionDenied, "permission denied"],
  unauthenticated: [GrpcCode.unauthenticated, "invalid auth token"],
  overloaded: TOO_MANY_REQUESTS,
  memoryLimit: TOO_MANY_REQUESTS,
  diskFull: NO_SPACE,
  quotaExceeded: NO_SPACE,
  noLeader: [GrpcCode.unavailable, "no leader"],
  leaderChanged: [GrpcCode.unavailable, "leader changed"],
  timeout: [GrpcCode.unavailable, "request timed out"],
  stopping: [GrpcCode.unavailable, "server stopped"],
};

/** gRPC codes for errors that etcd does not have, where the default mapping does not fit. */
const CODES: Readonly<Partial<Record<ErrorCode, number>>> = {
  stepFailed: GrpcCode.invalidArgument,
  valueTooLarge: GrpcCode.resourceExhausted,
  leaseLimit: GrpcCode.resourceExhausted,
  upgradeIncomplete: GrpcCode.failedPrecondition,
};

export const errors = {
  tooManyOperations: invalid("too many operations in txn request"),
  /** The error for a request that could be decoded, but exceeds a size limit of the service. */
  tooLarge: withStatus(refusal("valueTooLarge", ""), [
    GrpcCode.invalidArgument,
    "request is too large",
  ]),
  duplicateKey: invalid("duplicate key given in txn request"),
  valueProvided: invalid("value is provided"),
  leaseProvided: invalid("lease is provided"),
  sortOption: invalid("invalid sort option"),
  compareOption: invalid("invalid compare option"),
  /** etcd reports an empty operation in a transaction with this text. */
  noOperation: invalid("key not found"),
  ttlTooLarge: withStatus(refusal("parameterInvalid", ""), [
    GrpcCode.outOfRange,
    "too large lease TTL",
  ]),
  notLeader: precondition("not leader"),
  badTransferee: precondition("bad leader transferee"),
  authenticationFailed: withStatus(
    refusal("unauthenticated", ""),
    [GrpcCode.invalidArgument, "authentication failed, invalid user ID or password"],
  ),
  authenticationOff: precondition("authentication is not enabled"),
} as const;

export function etcdError(error: CallError): EtcdError {
  if (error.grpcCode !== undefined) return error as EtcdError;
  const { code, effect, detail } = error;
  if (error.hasTooManyElements) return errors.tooManyOperations;
  if (effect === "unknown" && code !== "timeout") {
    const reason = code === "leaderChanged" ? ", possibly due to previous leader failure" : "";
    return withStatus(error, [GrpcCode.unavailable, `request timed out${reason}`]);
  }
  if (error.lacksCredentials) {
    return withStatus(error, [GrpcCode.invalidArgument, "user name is empty"]);
  }
  const status = STATUSES[code];
  if (status !== undefined) return withStatus(error, status);
  return { ...error, grpcCode: CODES[code] ?? grpcStatus(error).code, message: `keva: ${detail}` };
}

/** Whether the client asks to fail at once with "no leader" if the node has no leader. */
export function clientRequiresLeader(request: Request): boolean {
  return (request.header("hasleader") ?? request.header("grpc-metadata-hasleader")) === "true";
}

/**
 * Returns the function that translates the errors of this gRPC call. It departs from etcd where
 * etcd's error would make the client repeat a write that may have happened, or give up a call that
 * another node can serve.
 */
export function errorTranslator(request: Request): TranslateError {
  if (!request.isHttp2) return etcdError;
  const isGo = isFromGoClient(request);
  const path = latin1Text(request.target);
  // Lease renewals never get the error "no leader", although the Go client asks for it with the
  // header `hasleader`, because the client would then give up some leases.
  const wantsNoLeader = clientRequiresLeader(request) && !path.endsWith("/LeaseKeepAlive");
  const repeatsWrite = isGo
    ? path.endsWith("/LeaseGrant")
    : request.header("user-agent")?.includes("grpc-node") === true;
  return (original) => {
    const error = etcdError(original);
    // A client that would repeat this write gets DATA_LOSS, which it never retries. Go applications
    // do not notice, because their client derives its errors from the message.
    if (error.effect === "unknown") {
      return repeatsWrite ? { ...error, grpcCode: GrpcCode.dataLoss } : error;
    }
    // This node has asked the others for the value, and the user needs to know which key it is.
    if (error.isValueLost) return { ...error, grpcCode: GrpcCode.dataLoss };
    const isOfThisNode = error.code === "noLeader"
      ? !wantsNoLeader
      : describeError(error).status === 503 || error.isNodeStale;
    return isGo && isOfThisNode
      ? { ...error, grpcCode: GrpcCode.unavailable, message: ETCD_GO_CLIENT_RETRY_MESSAGE }
      : error;
  };
}

export function invalid(text: string): EtcdError {
  return withStatus(refusal("bodyInvalid", text), [GrpcCode.invalidArgument, text]);
}

export function precondition(text: string): EtcdError {
  return withStatus(refusal("parameterInvalid", text), [GrpcCode.failedPrecondition, text]);
}

function withStatus(error: CallError, [grpcCode, text]: Status): EtcdError {
  return { ...error, grpcCode, message: `etcdserver: ${text}` };
}
