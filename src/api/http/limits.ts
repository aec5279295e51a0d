/** The limits of the HTTP server. Their defaults are in `base/limits.ts`. */

import { limits, type MemoryBudget, memoryBudget } from "../../base/mod.ts";
import type { HostAllowlist } from "./hosts.ts";

function defaultsFor(budget: MemoryBudget) {
  return {
    targetBytesMax: limits.targetBytesMax,
    headerBytesMax: limits.headerBytesMax,
    headerFieldsMax: limits.headerFieldsMax,
    connectionsMax: limits.connectionsMax,
    connectionsPerAddressMax: limits.connectionsPerAddressMax,
    /** The memory of all connections, with their buffers. */
    connectionBytesMax: budget.shares.connections,
    refusedConnectionsMax: limits.refusedConnectionsMax,
    headerTimeoutMs: limits.headerTimeoutMs,
    bodyTimeoutMs: limits.bodyTimeoutMs,
    idleTimeoutMs: limits.idleTimeoutMs,
    lingerTimeoutMs: limits.lingerTimeoutMs,
    bodyBytesInFlightMax: budget.bodyBytesMax,
    pipelinedRequestsMax: limits.pipelinedRequestsMax,
    responseBatchBytes: limits.responseBatchBytes,
    streamsPerConnectionMax: limits.streamsPerConnectionMax,
    streamsMax: budget.streamsMax,
  };
}

export type HttpLimits =
  & { readonly [Name in keyof ReturnType<typeof defaultsFor>]: number }
  & { readonly bodyBytesMax: number };

export type HeadLimits = {
  readonly targetBytesMax: number;
  readonly headerBytesMax: number;
  readonly headerFieldsMax: number;
  /** The accepted values of the `Host` header. If this is absent, all are accepted. */
  readonly hosts?: HostAllowlist;
  readonly paths?: PathsByEndpointFlag | undefined;
};

/** The paths that the transport treats specially, derived from the flags of each `Endpoint`. */
export type PathsByEndpointFlag = {
  readonly duplex: ReadonlySet<string>;
  readonly wrappingValues: ReadonlySet<string>;
  readonly withManyValues: ReadonlySet<string>;
  readonly forAnyHost: ReadonlySet<string>;
  /** The paths of the gRPC methods that may write. */
  readonly writingMethods: ReadonlySet<string>;
};

export type RequestLimits = HeadLimits & { readonly bodyBytesMax: number };

/** The body bytes allowed for keys and other fields, on top of the largest value in base64. */
const WRAPPING_BYTES = 64 * 1024;

export function bodyBytesMaxAt(path: string, { bodyBytesMax, paths }: RequestLimits): number {
  if (paths?.withManyValues.has(path)) {
    return Math.max(bodyBytesMax, limits.transactionBodyBytesMax);
  }
  if (paths?.wrappingValues.has(path) !== true) return bodyBytesMax;
  return Math.ceil(bodyBytesMax / 3) * 4 + WRAPPING_BYTES;
}

/** Builds the limits of a server. `bodyBytesMax` is the size limit of a stored value. */
export function httpLimits(
  bodyBytesMax: number,
  overrides: Partial<HttpLimits>,
  budget = memoryBudget(),
): HttpLimits {
  return { ...defaultsFor(budget), bodyBytesMax, ...overrides };
}
