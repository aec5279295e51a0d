/** etcd's Cluster, Maintenance and Auth services: members, status and login. */

import { err, ok } from "../../base/mod.ts";
import { NO_CREDENTIALS, TOKEN_UNKNOWN_ON_STALE_NODE } from "../../service/mod.ts";
import type { UnaryHandler } from "../grpc/method.ts";
import { refusal } from "../http/errors.ts";
import { isFromGoClient } from "../http/go_client.ts";
import type { Request } from "../http/request.ts";
import { errors } from "./errors.ts";
import type * as messages from "./messages.ts";
import { buildResponseHeader, numericMemberId } from "./responses.ts";

type Nothing = Record<never, never>;

/** The etcd version that Keva emulates. Kubernetes needs at least 3.5.13, without a suffix. */
export const VERSION = { etcdserver: "3.5.16", etcdcluster: "3.5.0" } as const;

/** Returns `Bearer TOKEN`. gRPC clients send the header `token`; gateway clients omit `Bearer`. */
export function authorization(request: Request): string | null {
  const given = request.header("token") || request.header("authorization");
  if (!given) return null;
  return given.includes(" ") ? given : `Bearer ${given}`;
}

/**
 * Lists the members. The client Patroni calls this before it logs in, so a caller without
 * credentials gets a single member with the address that it connected to, which reveals nothing.
 */
export const memberList: UnaryHandler<Nothing, typeof messages.MEMBERS_RESPONSE> = (
  _request,
  { service, request },
) => {
  const { isSecure, certified, fingerprint } = request;
  const scheme = isSecure || request.header("x-forwarded-proto") === "https" ? "https" : "http";
  const caller = service.identify({
    certified,
    fingerprint,
    authorization: authorization(request),
  });
  const overview = caller.ok ? service.members.overview(caller.value) : caller;
  if (!overview.ok) {
    const host = request.header("host");
    if (overview.error.detail !== NO_CREDENTIALS.detail || !host) return overview;
    const { cluster_id, member_id } = buildResponseHeader(service);
    const only = { ID: member_id, name: "keva", clientURLs: [`${scheme}://${host}`] };
    return ok({ header: { cluster_id, member_id }, members: [only] });
  }
  const { origin } = service.position;
  const members = overview.value.members.map(({ id, role, peerAddress, clientAddress }) => ({
    ID: numericMemberId(origin, id),
    name: id,
    peerURLs: [`keva://${peerAddress}`],
    clientURLs: [`${scheme}://${clientAddress}`],
    isLearner: role !== "voter",
  }));
  return ok({ header: buildResponseHeader(service), members });
};

export const status: UnaryHandler<Nothing, typeof messages.STATUS_RESPONSE> = (
  _request,
  { service, caller },
) => {
  const overview = service.members.overview(caller);
  if (!overview.ok) return overview;
  const { members, leader, commit, applied, sizeBytes } = overview.value;
  const { id, origin, term } = service.position;
  return ok({
    header: buildResponseHeader(service),
    version: VERSION.etcdserver,
    dbSize: sizeBytes,
    leader: leader === null ? 0n : numericMemberId(origin, leader),
    raftIndex: commit,
    raftTerm: term,
    raftAppliedIndex: applied,
    errors: leader === null ? ["etcdserver: no leader"] : [],
    dbSizeInUse: sizeBytes,
    isLearner: members.find((member) => member.id === id)?.role !== "voter",
  });
};

const ACTIVATE = 1;

/** Answers etcd's Alarm call with no alarms: Keva resumes writes by itself when it has room. */
export const alarm: UnaryHandler<
  typeof messages.ALARM_REQUEST,
  typeof messages.HEADER_ONLY_RESPONSE
> = (
  { action },
  { service },
) =>
  action === ACTIVATE
    ? err(refusal("notImplemented", 'There are no alarms; use "keva status".'))
    : ok({ header: buildResponseHeader(service) });

/** Defragmenting does nothing, because Keva reclaims disk space by taking snapshots. */
export const defragment: UnaryHandler<Nothing, typeof messages.HEADER_ONLY_RESPONSE> = (
  _request,
  { service },
) => ok({ header: buildResponseHeader(service) });

/** Logs a client in. The password must be a Keva token, and is returned as the session token. */
export const authenticate: UnaryHandler<
  typeof messages.AUTHENTICATE_REQUEST,
  typeof messages.AUTHENTICATE_RESPONSE
> = ({ password }, { service, request }) => {
  const caller = service.identify({ authorization: `Bearer ${password}` });
  if (caller.ok && caller.value.name !== null) {
    return ok({ header: buildResponseHeader(service), token: password });
  }
  if (!caller.ok && caller.error.code !== "unauthenticated") return caller;
  if (!service.needsCredentials) return err(errors.authenticationOff);
  const isInDoubt = !caller.ok && caller.error === TOKEN_UNKNOWN_ON_STALE_NODE &&
    isFromGoClient(request);
  return err(isInDoubt ? TOKEN_UNKNOWN_ON_STALE_NODE : errors.authenticationFailed);
};
