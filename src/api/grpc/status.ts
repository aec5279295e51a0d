/** Maps errors to gRPC status codes, by way of their HTTP statuses in `http/errors.ts`. */

import { describeError, type HttpError } from "../http/errors.ts";

export const GrpcCode = {
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;

const CODES: Readonly<Record<number, number>> = {
  400: GrpcCode.invalidArgument,
  401: GrpcCode.unauthenticated,
  403: GrpcCode.permissionDenied,
  404: GrpcCode.notFound,
  408: GrpcCode.deadlineExceeded,
  409: GrpcCode.aborted,
  412: GrpcCode.failedPrecondition,
  413: GrpcCode.outOfRange,
  421: GrpcCode.failedPrecondition,
  500: GrpcCode.internal,
  501: GrpcCode.unimplemented,
  503: GrpcCode.unavailable,
  504: GrpcCode.deadlineExceeded,
};

export function grpcStatus(error: HttpError): { code: number; message: string } {
  const { status, title } = describeError(error);
  const doubt = error.effect === "unknown" ? " The write may have happened." : "";
  const code = error.code === "quotaExceeded"
    ? GrpcCode.resourceExhausted
    : CODES[status] ?? GrpcCode.unknown;
  return { code, message: `${title}: ${error.detail}${doubt}` };
}
