/** The limits of the HTTP server. Their defaults are in `base/limits.ts`. */

import { limits } from "../../base/mod.ts";
import type { Hosts } from "./hosts.ts";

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

export type HeadLimits = {
  readonly targetBytesMax: number;
  readonly headerBytesMax: number;
  readonly headerFieldsMax: number;
  /** Absent: every `Host` is accepted. */
  readonly hosts?: Hosts;
};

export type RequestLimits = HeadLimits & { readonly bodyBytesMax: number };

/** `bodyBytesMax` is the size limit of values, because no other body is larger. */
export function httpLimits(bodyBytesMax: number, overrides: Partial<HttpLimits>): HttpLimits {
  return { ...DEFAULTS, bodyBytesMax, ...overrides };
}
