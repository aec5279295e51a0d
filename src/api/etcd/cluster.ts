/** The methods of etcd's Cluster and Maintenance services that describe the cluster. */

import { err, ok } from "../../base/mod.ts";
import type { UnaryHandler } from "../grpc/method.ts";
import { refusal } from "../http/errors.ts";
import { jsonResponse, textResponse } from "../http/response.ts";
import type { Endpoint } from "../http/route.ts";
import { authorization } from "./auth.ts";
import type * as messages from "./messages.ts";
import { buildResponseHeader, numericMemberId } from "./responses.ts";

/**
 * The etcd version that Keva reports, without a suffix. kubeadm needs at least 3.5.24, and Kubernetes
 * relies on progress requests of watches from 3.5.13 on. It tries RangeStream whatever the version.
 * With `RejectOldCluster`, the Go client refuses a server that is two minor versions behind it.
 * The cluster version is that of the etcd with which the answers are compared.
 */
export const VERSION = { etcdserver: "3.6.18", etcdcluster: "3.5.0" } as const;

/**
 * A starting Patroni waits until it gets the version, and exits if it cannot write soon afterwards.
 * So it gets the version only from a node that reaches the leader. Other programs always get it.
 */
export const version: Endpoint["handle"] = async (request, service) => {
  const isPatroni = request.header("user-agent")?.startsWith("Patroni/");
  const failure = isPatroni ? await service.awaitLeader() : null;
  if (failure === null) return jsonResponse(VERSION);
  // With `use_proxies`, Patroni 4 would exit at the gateway's usual code 14.
  return textResponse(503, "This node cannot serve yet; try again, or use another node.");
};

/**
 * Lists the members. As in etcd this needs no credentials, because Patroni and etcdctl ask before
 * they log in. Strangers get only what a client needs to connect.
 */
export const memberList: UnaryHandler<messages.Empty, typeof messages.MEMBERS_RESPONSE> = (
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
  const listed = service.members.roster();
  if (!listed.ok) return listed;
  const isKnown = caller.ok && service.members.overview(caller.value).ok;
  const { origin } = service.position;
  const members = listed.value.map(({ id, role, peerAddress, clientAddress }) => ({
    ID: numericMemberId(origin, id),
    name: id,
    peerURLs: isKnown ? [`keva://${peerAddress}`] : [],
    clientURLs: [`${scheme}://${clientAddress}`],
    isLearner: role !== "voter",
  }));
  return ok({ header: buildResponseHeader(service, isKnown ? undefined : 0), members });
};

export const status: UnaryHandler<messages.Empty, typeof messages.STATUS_RESPONSE> = (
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
    storageVersion: VERSION.etcdcluster,
    dbSizeQuota: service.members.quotaBytes,
    downgradeInfo: { enabled: false },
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
export const defragment: UnaryHandler<messages.Empty, typeof messages.HEADER_ONLY_RESPONSE> = (
  _request,
  { service },
) => ok({ header: buildResponseHeader(service) });
