/** `KevaError`, the only error that the client throws. */

import { printedKey } from "../base/mod.ts";

/** Whether a failed request may have changed anything: `none` means certainly not. */
export type Effect = "none" | "unknown";

/** The faults of a server certificate that the command line treats specially. */
export type CertificateFault = "untrusted" | "expired";

export type KevaErrorDetails = {
  readonly code: string;
  readonly effect: Effect;
  readonly message: string;
  /** What the caller can do about it. */
  readonly next: string;
  /** The HTTP status, if there was a response. */
  readonly status?: number | undefined;
  /** With `conditionFailed`: the current revision of the key, or 0 if it does not exist. */
  readonly revision?: number | undefined;
  /** The leader, if the node that answered knows it. */
  readonly leader?: string | undefined;
  readonly certificateFault?: CertificateFault | undefined;
  /** The node says that the same request may succeed later. */
  readonly isRetryable?: boolean;
  readonly cause?: unknown;
};

const BRAND = Symbol.for("keva.KevaError");

/**
 * A call that failed. `code` comes from the node (`noLeader`, `valueTooLarge`, …) or from the
 * client: `unreachable`, `tlsFailed`, `connectionLost`, `timeout`, `aborted`, `notKeva`, `notJson`,
 * `badEndpoint`, `nodeUnknown`, `tokenUnsendable`, `credentialsUnreadable`, `leaseLost`, `lockBusy`,
 * `valueInvalid`, `keyTaken`, `tlsRequired`, `nodeTooOld`.
 */
export class KevaError extends Error {
  override readonly name = "KevaError";
  readonly code: string;
  readonly effect: Effect;
  readonly next: string;
  readonly status: number | undefined;
  readonly revision: number | undefined;
  readonly leader: string | undefined;
  /** @internal With `tlsFailed`: what is wrong with the certificate of the node. */
  declare readonly certificateFault?: CertificateFault;
  /** @internal With `unauthenticated`: the node is behind, and may yet learn of the token. */
  declare readonly isNodeStale?: true;

  // A program may load this class several times: by `import` and `require`, and from both packages.
  static {
    Object.defineProperty(this.prototype, BRAND, { value: true });
    Object.defineProperty(this, Symbol.hasInstance, {
      value(this: unknown, value: unknown): boolean {
        if (this === KevaError) return BRAND in Object(value);
        return Function.prototype[Symbol.hasInstance].call(this, value);
      },
    });
  }

  constructor(details: KevaErrorDetails) {
    super(details.message, details.cause === undefined ? {} : { cause: details.cause });
    this.code = details.code;
    this.effect = details.effect;
    this.next = details.next;
    this.status = details.status;
    this.revision = details.revision;
    this.leader = details.leader;
    if (details.isRetryable && details.status === 401) this.isNodeStale = true;
    if (details.certificateFault) this.certificateFault = details.certificateFault;
  }

  /** Whether the cluster is down, starting or busy, so that the same call may succeed later. */
  get isTemporary(): boolean {
    const { status, code } = this;
    if (status === undefined) return ["unreachable", "connectionLost", "timeout"].includes(code);
    if (this.isNodeStale) return true;
    return status === 429 || (status >= 500 && status !== 501 && status !== 507);
  }
}

/** The advice for a write whose effect is unknown. */
export function unknownEffectAdvice(target: string): string {
  return target.startsWith("/v1/storage/")
    ? "Read the key before you repeat the write: it may have happened, or may still happen."
    : "The change may have happened, so check that before you repeat it.";
}

/** What a status means if a proxy in front of the nodes sent it. */
const PROXY_STATUSES: Readonly<Record<number, string>> = {
  413: "a proxy there does not accept requests of this size",
  502: "a proxy there cannot reach a node",
  503: "a proxy there has no node that is ready",
  504: "a proxy there got no answer from a node in time",
};

/** The error for a response that cannot come from a node. */
export function notKevaError(
  message: string,
  details: Partial<KevaErrorDetails> = {},
): KevaError {
  const next = "Check that the endpoint is the client port of a node.";
  return new KevaError({ code: "notKeva", effect: "none", message, next, ...details });
}

const UPGRADE_NODES = "The node may be too old for this client. Upgrade the nodes first.";

/**
 * Turns an error response into a KevaError. Nodes always send `application/problem+json`. Any other
 * format comes from a proxy, which may have forwarded the request, unless the status is 413.
 */
export async function errorFromResponse(response: Response, isWrite: boolean): Promise<KevaError> {
  const problem = await problemOf(response);
  const { status } = response;
  if (problem === null) {
    const isTooLarge = status === 413;
    const isRedirect = response.type === "opaqueredirect" || (status >= 300 && status < 400);
    const meaning = isRedirect ? "a redirect, which is never followed" : PROXY_STATUSES[status];
    const message = meaning === undefined
      ? `${response.url} answered ${status} in a format that Keva does not use`
      : `${response.url} answered ${status}: ${meaning}`;
    return notKevaError(message, {
      effect: isWrite && !isTooLarge ? "unknown" : "none",
      ...isTooLarge && { next: "Raise its limit, which is client_max_body_size in nginx." },
      status,
    });
  }
  const { code, detail, title, next, revision, leader } = problem;
  const isUnknownToNode = code === "routeUnknown" || code === "parameterUnknown";
  return new KevaError({
    code: typeof code === "string" ? code : "unknown",
    // Only an explicit "none" proves that a write did not happen.
    effect: problem["effect"] === "none" || !isWrite ? "none" : "unknown",
    message: String(detail ?? title ?? `the node answered ${status}`),
    next: isUnknownToNode ? UPGRADE_NODES : typeof next === "string" ? next : "",
    status,
    revision: typeof revision === "number" ? revision : undefined,
    leader: typeof leader === "string" ? leader : undefined,
    isRetryable: problem["retryable"] === true,
  });
}

async function problemOf(response: Response): Promise<Record<string, unknown> | null> {
  if (!response.headers.get("content-type")?.startsWith("application/problem+json")) {
    await response.body?.cancel();
    return null;
  }
  try {
    const problem: unknown = await response.json();
    return typeof problem === "object" ? problem as Record<string, unknown> | null : null;
  } catch {
    return null;
  }
}

/** As `onPartial`, for a result that would be wrong without the keys that the caller may not see. */
export function refusePartial(prefix: Uint8Array): () => never {
  return () => {
    throw new KevaError({
      code: "forbidden",
      status: 403,
      effect: "none",
      message: `you may see only some of the keys under ${printedKey(prefix)}`,
      next: 'Allow all of them with "keva policy add", or use a longer prefix.',
    });
  };
}

export function invalidArgument(message: string, next: string): KevaError {
  return new KevaError({ code: "parameterInvalid", effect: "none", message, next });
}

/** Whether the cluster refuses the client's credentials, or the client those of the cluster. */
export function isLockedOut(error: unknown): error is KevaError {
  return error instanceof KevaError && !error.isTemporary &&
    (error.status === 401 || error.status === 403 || error.code === "tlsFailed");
}
