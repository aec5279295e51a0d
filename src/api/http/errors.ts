/**
 * How HTTP reports errors: those of the service, and those that only HTTP has.
 *
 * Clients can rely on two statuses for a failed write: 504 means that it may have happened, 503
 * that it did not and will not.
 */

import {
  type ErrorCode as ServiceErrorCode,
  retryAfterSeconds,
  type ServiceError,
} from "../service/mod.ts";

export type HttpError = Omit<ServiceError, "code"> & {
  readonly code: ErrorCode;
  /** With `bodyInvalid`: a list of the message is too long, or it is nested too deeply. */
  readonly hasTooManyElements?: true;
};

type Row = {
  readonly status: number;
  readonly title: string;
  /** Advice on what the client can do about the error. */
  readonly next: string;
};

const SMALLER = "Send less, or raise the limit in keva.toml where it is a setting.";
const FIX = "Correct the request; sending it again unchanged gives the same answer.";
const RETRY = "Send the request again, to this or any other node.";
/** The advice for a write whose effect is unknown, because repeating it could write twice. */
const FIND_OUT =
  "Read the key before you repeat the write: it may have happened, or may still happen.";

const TABLE = {
  // The request is not valid, or does not fit what is stored.
  malformedRequest: row(400, "The request is not valid HTTP/1.1", FIX),
  badTarget: row(400, "The request target is not valid", FIX),
  parameterUnknown: row(400, "There is no such query parameter", FIX),
  parameterInvalid: row(400, "A query parameter has an impossible value", FIX),
  conditionInvalid: row(
    400,
    "The condition cannot be evaluated",
    'Use If-Match with one revision in quotes, as in "42", or If-None-Match with *.',
  ),
  contentTypeInvalid: row(400, "The content type is not valid", FIX),
  keyEmpty: row(400, "The key is empty", "Put the key behind the last slash of the path."),
  keyTooLong: row(400, "The key is too long", "Use a shorter key; this limit is fixed."),
  idempotencyKeyInvalid: row(400, "The idempotency key is not valid", FIX),
  idempotencyKeyReused: row(
    422,
    "The idempotency key belongs to another request",
    "Use a new key for each request, and the same one only to send the same request again.",
  ),
  resultErased: row(
    410,
    "The request was applied, but its result is erased",
    "Do not send it again with another idempotency key; read the items instead.",
  ),
  unauthenticated: row(
    401,
    "The request does not prove who sends it",
    "Send a token of this cluster as Authorization: Bearer; keva token create makes one.",
  ),
  bodyInvalid: row(400, "The body of the request is not as it must be", FIX),
  forbidden: row(
    403,
    "The caller may not do this",
    "Ask whoever runs the cluster for the permission; keva policy test tells which rule decides.",
  ),
  tokenInvalid: row(400, "Such a token cannot be created", FIX),
  tokenMissing: row(404, "There is no such token", "See keva token list for those that there are."),
  tokenExists: row(
    409,
    "The name of the token is taken",
    "Choose another name, or revoke this one with all its credentials and rules.",
  ),
  loginRefused: row(
    403,
    "The invitation is not valid",
    "Ask for a new one from keva token invite.",
  ),
  policyInvalid: row(400, "The cluster cannot take such a rule", FIX),
  policyLocksOut: row(
    409,
    "The change would shut out who makes it",
    "Get another rule or credential first. With --force the change is made anyway, and you cannot undo it.",
  ),
  quotaMissing: row(404, "The prefix has no quota", "See keva quota list for those that have one."),
  policyMissing: row(
    404,
    "There is no such rule",
    "See keva policy list for those that there are.",
  ),
  policyExists: row(409, "The rule is there already", "Nothing is left to be done."),
  authorityMissing: row(
    404,
    "There is no CA",
    'Start a node with tls.authority = "cluster".',
  ),
  certificateInvalid: row(400, "Such a certificate cannot be issued", FIX),
  certificateMissing: row(404, "There is no such certificate", "See keva ca list for all of them."),
  rotationRefused: row(
    409,
    "The rotation cannot be finished",
    "Issue new certificates or revoke the old ones, and finish again; --force cuts clients off.",
  ),
  routeUnknown: row(404, "There is nothing at this path", "GET / lists the routes."),
  keyMissing: row(404, "There is no item under this key", "Without ?missing=404 this is a 204."),
  methodNotAllowed: row(405, "The method is not allowed here", "Use a method named in Allow."),
  requestTimeout: row(
    408,
    "The request did not arrive in time",
    "Send the whole request without pauses.",
  ),
  conditionFailed: row(
    412,
    "The condition does not hold",
    "Read the key again and decide anew; `revision` is what the key has now, 0 for none.",
  ),
  valueTooLarge: row(413, "The value is too large", SMALLER),
  targetTooLong: row(414, "The request target is too long", SMALLER),
  encodingUnsupported: row(
    415,
    "The content encoding would be lost",
    "Send the value without Content-Encoding; bytes are stored exactly as they come.",
  ),
  valueNotText: row(409, "The value cannot be told as text", FIX),
  expectationFailed: row(417, "The expectation cannot be met", FIX),
  stepFailed: row(
    409,
    "A step of the transaction cannot be done",
    "Correct the step or the item that it is about; nothing of the transaction was done.",
  ),
  typeMismatch: row(
    409,
    "The value does not fit the type of its key",
    "Correct the value, or change the type by naming a content type, such as text/plain.",
  ),
  keysAbsent: row(
    409,
    "The nodes of this cluster have no keys",
    "Make some with keva keygen and name them in keva.toml.",
  ),
  keysInvalid: row(409, "The keys of the nodes cannot be read", "Correct the file, then reload."),
  upgradeIncomplete: row(
    409,
    "The upgrade is not finished",
    'When all nodes run the new version, run "keva upgrade finish".',
  ),
  clockRefused: row(409, "Cluster time cannot be set now", "Nothing was changed."),
  memberUnknown: row(404, "There is no such member", "Nothing was changed."),
  memberRefused: row(409, "The members cannot be changed in this way", "Nothing was changed."),
  outdated: row(
    412,
    "The request needs a new stamp",
    "If you still want the change, send it again with the Keva-As-Of of this answer.",
  ),
  leaseMissing: row(404, "There is no such lease", "Grant a new one, and write its items again."),
  leaseExists: row(409, "The id of the lease is taken", "Let the cluster choose an id."),
  itemMissing: row(409, "There is no item to change", FIX),
  revisionCompacted: row(
    410,
    "The revision is too old",
    'Ask a node that reaches further, or use a backup with "keva revert --backup" or "keva backup print".',
  ),
  revisionFuture: row(400, "The revision is in the future", FIX),
  nodeElsewhere: row(
    421,
    "The request is for another node",
    "Send it to that node; GET /v1/cluster/status has the addresses.",
  ),
  hostUnknown: row(
    421,
    "This server does not go by that name",
    "Use the node's address, or add the name to http.hosts in keva.toml.",
  ),
  headersTooLarge: row(431, "The header section is too large", SMALLER),
  notImplemented: row(501, "This is not there yet", "Send the request without it."),
  versionUnsupported: row(505, "The HTTP version is not supported", "Use HTTP/1.1."),

  // The request is valid, but this node or the cluster could not serve it.
  tooManyConnections: row(
    503,
    "There are too many connections",
    "Close some, or use another node.",
  ),
  memoryLimit: row(503, "Too many request bodies are in memory", RETRY),
  policyLoading: row(503, "The policy is not at hand yet", RETRY),
  authorityPending: row(503, "The node has no certificate yet", RETRY),
  noLeader: row(503, "No leader can be reached", RETRY),
  overloaded: row(503, "The node has too much to do", RETRY),
  leaderChanged: row(503, "Leadership changed meanwhile", RETRY),
  timeout: row(503, "The cluster did not answer in time", RETRY),
  joining: row(503, "The node cannot serve clients yet", "Send the request to another node."),
  stopping: row(503, "The node is shutting down", "Send the request to another node."),
  dataWrong: row(503, "The data of this node is wrong", "Send the request to another node."),
  diskFull: row(
    507,
    "There is no disk space for writes",
    "Free or add disk space; reads still work.",
  ),
  nodeNeeded: row(
    409,
    "The cluster needs this node",
    'Let the other nodes catch up, or repair them as "keva doctor" says, and try again.',
  ),
  recordsFull: row(
    507,
    "There are too many tokens and policies",
    "Remove some that nobody needs; this limit is fixed.",
  ),
  leaseLimit: row(
    507,
    "There are too many leases or items of a lease",
    "Revoke leases that nobody needs, or give the nodes more memory. For a full lease, use another one.",
  ),
  quotaExceeded: row(
    507,
    "The cluster is full",
    'Delete items, or raise the quota; "keva doctor" says how. Reads and deletes still work.',
  ),
  internal: row(500, "Keva made a mistake", "Report it, with the node's log lines of that time."),
} satisfies Record<ServiceErrorCode, Row> & Record<string, Row>;

export type ErrorCode = keyof typeof TABLE;

export const errorCodes = Object.keys(TABLE) as ErrorCode[];

/** Extends the service's table of retry delays by the errors that only HTTP has. */
const RETRY_AFTER_SECONDS: Readonly<Partial<Record<ErrorCode, number | null>>> = {
  ...retryAfterSeconds,
  requestTimeout: 0,
  tooManyConnections: 1,
  memoryLimit: 1,
};

const PREFIX_FULL = row(
  507,
  "The prefix is full",
  'Delete items under it, or raise its quota with "keva quota set". Reads and deletes still work.',
);

export type ErrorDescription = Row & {
  /** When to retry. Null if the request must not be repeated, or would fail again. */
  readonly retryAfterSeconds: number | null;
};

export function describeError(
  error: Pick<HttpError, "code" | "effect" | "isOfPrefix" | "isNodeStale">,
): ErrorDescription {
  const { code, effect, isOfPrefix, isNodeStale } = error;
  const row: Row = isOfPrefix ? PREFIX_FULL : TABLE[code];
  if (isNodeStale) return { ...row, retryAfterSeconds: 1 };
  // The outcome of an erased result is unknown too, but repeating the request cannot reveal it.
  const isFinal = effect === "none" || code === "resultErased";
  if (isFinal) return { ...row, retryAfterSeconds: RETRY_AFTER_SECONDS[code] ?? null };
  const status = code === "internal" ? row.status : 504;
  return { status, title: row.title, next: FIND_OUT, retryAfterSeconds: null };
}

/** Creates the error for a request that was refused, and so has changed nothing. */
export function refusal(code: ErrorCode, detail: string): HttpError {
  return { code, effect: "none", detail };
}

function row(status: number, title: string, next: string): Row {
  return { status, title, next };
}
