/** Errors as statuses of gRPC. They follow from the HTTP statuses in `http/errors.ts`. */

import { describeError, type HttpError } from "../http/errors.ts";

const CODES: Readonly<Record<number, number>> = {
  400: 3, // INVALID_ARGUMENT
  401: 16, // UNAUTHENTICATED
  403: 7, // PERMISSION_DENIED
  404: 5, // NOT_FOUND
  408: 4, // DEADLINE_EXCEEDED
  409: 10, // ABORTED
  412: 9, // FAILED_PRECONDITION
  413: 11, // OUT_OF_RANGE
  421: 9, // FAILED_PRECONDITION
  500: 13, // INTERNAL
  501: 12, // UNIMPLEMENTED
  503: 14, // UNAVAILABLE
  504: 4, // DEADLINE_EXCEEDED
};
const UNKNOWN = 2;
const RESOURCE_EXHAUSTED = 8;

export function grpcStatus(error: HttpError): { code: number; message: string } {
  const { status, title } = describeError(error);
  const doubt = error.effect === "unknown" ? " The write may have happened." : "";
  const code = error.code === "quotaExceeded" ? RESOURCE_EXHAUSTED : CODES[status] ?? UNKNOWN;
  return { code, message: `${title}: ${error.detail}${doubt}` };
}
