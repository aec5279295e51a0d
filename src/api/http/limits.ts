/** The limits of the HTTP server. Their defaults are in `base/limits.ts`. */

import { limits } from "../../base/mod.ts";

const DEFAULTS = {
  targetBytesMax: limits.targetBytesMax,
  headerBytesMax: limits.headerBytesMax,
  headerFieldsMax: limits.headerFieldsMax,
  connectionsMax: limits.connectionsMax,
  connectionsPerAddressMax: limits.connectionsPerAddressMax,
  refusedConnectionsMax: limits.refusedConnectionsMax,
  headerTimeoutMs: limits.headerTimeoutMs,
  bodyTimeoutMs: limits.bodyTimeoutMs,
  idleTimeoutMs: limits.idleTimeoutMs,
  lingerTimeoutMs: limits.lingerTimeoutMs,
  bodyBytesInFlightMax: limits.bodyBytesInFlightMax,
  pipelinedRequestsMax: limits.pipelinedRequestsMax,
  responseBatchBytes: limits.responseBatchBytes,
  streamsPerConnectionMax: limits.streamsPerConnectionMax,
  streamsMax: limits.streamsMax,
  unsentBytesMax: limits.unsentBytesMax,
};

export type HttpLimits =
  & { readonly [Name in keyof typeof DEFAULTS]: number }
  & { readonly bodyBytesMax: number };

/** `bodyBytesMax` is the size limit of values, because no other body is larger. */
export function httpLimits(bodyBytesMax: number, overrides: Partial<HttpLimits>): HttpLimits {
  return { ...DEFAULTS, bodyBytesMax, ...overrides };
}
