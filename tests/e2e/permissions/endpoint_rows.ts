/** The rows for all routes and gRPC methods. One that concerns keys must be listed here. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { ClientHttp2Session, IncomingHttpHeaders } from "node:http2";
import * as deno from "../../../src/api/deno_kv/messages.ts";
import * as m from "../../../src/api/etcd/messages.ts";
import { numericMemberId } from "../../../src/api/etcd/responses.ts";
import type { Endpoint, Route } from "../../../src/api/http/route.ts";
import { encodeMessage } from "../../../src/api/protobuf/codec.ts";
import type { Encodable, Schema } from "../../../src/api/protobuf/schema.ts";
import { endpoints } from "../../../src/api/server/endpoints.ts";
import { concat, latin1Text, utf8 } from "../../../src/base/mod.ts";
import { frameOf } from "../../api/etcd/support.ts";
import * as t from "./table.ts";

type Request = {
  readonly path?: string;
  readonly body?: string | Uint8Array;
  /** The request goes on, as that of a stream in both directions does. */
  readonly staysOpen?: boolean;
};
type Entry = readonly [t.Outcomes, (stored: t.Stored) => Request];
type Message = object;
type Call = readonly [t.Outcomes, Schema, (stored: t.Stored) => Message, ...gateway: string[]];

const KEY = { key: utf8(t.SHUT_KEY) };
const PAIR = { ...KEY, value: utf8("new") };
const BYTES = { key: [1, "bytes"], value: [2, "bytes"] } as const;
const VOTE = utf8("app/shut/vote");
export const DENO_KEY = "deno/shut/k";

const json = (body: unknown): Request => ({ body: JSON.stringify(body) });
const at = (path: string) => (): Request => ({ path });
const range = (prefix: string) => ({ key: utf8(`${prefix}/`), range_end: utf8(`${prefix}0`) });
const leaseId = ({ lease }: t.Stored) => ({ ID: BigInt.asIntN(64, BigInt(`0x${lease}`)) });
const leader = (stored: t.Stored) => ({
  leader: {
    name: VOTE,
    key: utf8(stored.leaderKey),
    rev: stored.leaderRevision,
    lease: leaseId(stored).ID,
  },
});

/** A range that `part` sees in part, and one of which it sees nothing. */
function bothRanges<T>(
  outcomes: t.Outcomes,
  make: (outcomes: t.Outcomes, prefix: string) => T,
): T[] {
  const shut = { complete: outcomes.complete, shows: outcomes.shows?.slice(-1) ?? [] };
  return [make(outcomes, "app"), make(shut, "app/shut")];
}

function ofRanges(outcomes: t.Outcomes, path: (prefix: string, stored: t.Stored) => string) {
  return bothRanges(outcomes, (one, prefix): Entry => [one, (s) => ({ path: path(prefix, s) })]);
}

function denoCall(operation: string, schema: Schema, message: Message): () => Request {
  return () => ({
    path: `/deno/shut/${operation}`,
    body: concat(encodeMessage(schema, message as Encodable<Schema>)),
  });
}

const ITEM = `/v1/storage/key/${t.SHUT_KEY}`;
const leasePath = ({ lease }: t.Stored) => ({ path: `/v1/leases/${lease}` });
const steps = (...then: object[]) => () => json({ then });

const ROUTES: Readonly<Record<string, readonly Entry[]>> = {
  "GET /v1/storage/key/{key}": [[t.READS_KEY, at(ITEM)]],
  "PUT /v1/storage/key/{key}": [[t.WRITES, () => ({ path: ITEM, body: "new" })]],
  "POST /v1/storage/key/{key}": [[t.WRITES, () => ({ path: ITEM, body: "new" })]],
  "DELETE /v1/storage/key/{key}": [[t.WRITES, at(ITEM)]],
  "GET /v1/storage/keys": [
    ...ofRanges(t.READS_RANGE, (prefix) => `?values=true&prefix=${prefix}/`),
    ...ofRanges(t.READS_RANGE, (prefix) => `?values=true&start=${prefix}/&end=${prefix}0`),
    [{ ...t.READS_RANGE, shows: ["app/open/", "app/shut/"] }, at("?prefix=app/&delimiter=/")],
  ],
  "POST /v1/storage/txn": [
    [t.READS_KEY, steps({ op: "get", key: t.SHUT_KEY })],
    [
      t.WRITES,
      steps({ op: "put", key: t.OPEN_KEY, value: "1" }, { op: "delete", key: t.SHUT_KEY }),
    ],
    [t.WRITES, steps({ op: "delete-range", prefix: "app/" })],
  ],
  "GET /v1/storage/watch": ofRanges(t.WATCHES_RANGE, (prefix) => `?initial=true&prefix=${prefix}/`),
  "GET /v1/history": [
    ...ofRanges(t.READS_RANGE, (prefix, s) => `?values=true&prefix=${prefix}/&since=${s.before}`),
    [t.READS_KEY, at(`?values=true&limit=1&key=${t.SHUT_KEY}`)],
  ],
  "GET /v1/history/diff": ofRanges(
    t.READS_RANGE,
    (prefix, { before }) => `?values=true&prefix=${prefix}/&since=${before}`,
  ),
  "POST /v1/history/revert": [
    [t.READS_AND_WRITES, ({ before }) => ({ path: `?prefix=app/&since=${before}` })],
  ],
  "GET /v1/history/room": [[t.ANYBODY, at("?prefix=app/")]],
  "POST /v1/leases": [[t.WRITES_ANY_KEY, at("?ttl=60")]],
  "GET /v1/leases": [[t.ANYBODY, at("")]],
  "GET /v1/leases/{key}": [
    [t.ANYBODY, leasePath],
    [t.READS_LEASE, ({ lease }) => ({ path: `/v1/leases/${lease}?keys=true` })],
  ],
  "POST /v1/leases/{key}": [[t.WRITES_ANY_KEY, leasePath]],
  "DELETE /v1/leases/{key}": [[t.WRITES, leasePath]],
  "GET /key/{key}": [[t.READS_KEY, at(`/key/${t.SHUT_KEY}`)]],
  "POST /key": [[t.WRITES, () => json({ [t.OPEN_KEY]: "1", [t.SHUT_KEY]: "2" })]],
  "DELETE /key/{key}": [[t.WRITES, at(`/key/${t.SHUT_KEY}`)]],
  "POST /v0/kv": [[t.WRITES, () => json({ key: btoa(t.SHUT_KEY), value: btoa("new") })]],
  "GET /v0/kv/key/{key}": [[t.READS_KEY, at(`/v0/kv/key/${btoa(t.SHUT_KEY)}`)]],
  "POST /deno/{key}": [
    [
      t.READS_KEY,
      denoCall("snapshot_read", deno.READ_INPUT, {
        ranges: [{ start: utf8("a"), end: utf8("z"), limit: 9 }],
      }),
    ],
    [t.WATCHES_KEY, denoCall("watch", deno.WATCH_INPUT, { keys: [{ key: utf8("k") }] })],
    [
      t.WRITES,
      denoCall("atomic_write", deno.WRITE_INPUT, {
        mutations: [{ key: utf8("k"), type: deno.MutationType.delete }],
      }),
    ],
  ],
};

function rangeCalls(...gateway: string[]): Call[] {
  return [
    [t.READS_KEY, m.RANGE_REQUEST, () => KEY, ...gateway],
    ...bothRanges(
      t.READS_RANGE,
      (one, prefix): Call => [one, m.RANGE_REQUEST, () => range(prefix), ...gateway],
    ),
  ];
}

/** The gRPC methods. Those of etcd are also sent to their paths in the JSON gateway. */
const METHODS: Readonly<Record<string, readonly Call[]>> = {
  "dkv.v0.KVStore/Put": [[t.WRITES, BYTES, () => PAIR]],
  "dkv.v0.KVStore/Get": [[t.READS_KEY, BYTES, () => KEY]],
  "api.KV/Get": [[t.READS_KEY, BYTES, () => KEY]],
  "api.KV/Set": [[t.WRITES, BYTES, () => PAIR]],
  "api.KV/Delete": [[t.WRITES, BYTES, () => KEY]],
  "api.KV/List": [[t.READS_RANGE, {}, () => ({})]],
  "etcdserverpb.KV/Range": rangeCalls("kv/range"),
  "etcdserverpb.KV/RangeStream": rangeCalls(),
  "etcdserverpb.KV/Put": [
    [t.WRITES, m.PUT_REQUEST, () => PAIR, "kv/put"],
    [t.WATCHES_KEY, m.PUT_REQUEST, () => ({ ...PAIR, prev_kv: true }), "kv/put"],
  ],
  "etcdserverpb.KV/DeleteRange": [
    [t.WRITES, m.DELETE_REQUEST, () => range("app"), "kv/deleterange"],
    [t.WATCHES_KEY, m.DELETE_REQUEST, () => ({ ...range("app"), prev_kv: true }), "kv/deleterange"],
  ],
  "etcdserverpb.KV/Txn": [
    [
      t.READS_KEY,
      m.TXN_REQUEST,
      () => ({ success: [{ request_range: range("app/shut") }] }),
      "kv/txn",
    ],
    [t.WRITES, m.TXN_REQUEST, () => ({ failure: [{ request_put: PAIR }] }), "kv/txn"],
  ],
  "etcdserverpb.KV/Compact": [
    [t.WRITES, m.COMPACTION_REQUEST, ({ before }) => ({ revision: before }), "kv/compaction"],
  ],
  "etcdserverpb.Watch/Watch": bothRanges(t.WATCHES_RANGE, (one, prefix): Call => [
    one,
    m.WATCH_REQUEST,
    ({ before }) => ({ create_request: { ...range(prefix), start_revision: before + 1 } }),
    "watch",
  ]),
  "etcdserverpb.Lease/LeaseGrant": [
    [t.WRITES_ANY_KEY, m.GRANT_REQUEST, () => ({ TTL: 60 }), "lease/grant"],
  ],
  "etcdserverpb.Lease/LeaseRevoke": [
    [t.WRITES, m.LEASE_ID, leaseId, "lease/revoke", "kv/lease/revoke"],
  ],
  "etcdserverpb.Lease/LeaseKeepAlive": [[t.WRITES_ANY_KEY, m.LEASE_ID, leaseId, "lease/keepalive"]],
  "etcdserverpb.Lease/LeaseTimeToLive": [[
    t.READS_LEASE,
    m.TIME_TO_LIVE_REQUEST,
    (stored) => ({ ...leaseId(stored), keys: true }),
    "lease/timetolive",
    "kv/lease/timetolive",
  ]],
  "etcdserverpb.Lease/LeaseLeases": [[
    t.ANYBODY,
    {},
    () => ({}),
    "lease/leases",
    "kv/lease/leases",
  ]],
  "v3lockpb.Lock/Lock": [
    [t.READS_AND_WRITES, m.LOCK_REQUEST, () => ({ name: utf8("app/shut/lock") }), "lock/lock"],
  ],
  "v3lockpb.Lock/Unlock": [
    [t.WRITES, m.UNLOCK_REQUEST, ({ leaderKey }) => ({ key: utf8(leaderKey) }), "lock/unlock"],
  ],
  "v3electionpb.Election/Campaign": [[
    t.READS_AND_WRITES,
    m.CAMPAIGN_REQUEST,
    () => ({ name: utf8("app/shut/free") }),
    "election/campaign",
  ]],
  "v3electionpb.Election/Proclaim": [
    [t.READS_AND_WRITES, m.PROCLAIM_REQUEST, leader, "election/proclaim"],
  ],
  "v3electionpb.Election/Resign": [[
    t.READS_AND_WRITES,
    m.RESIGN_REQUEST,
    leader,
    "election/resign",
  ]],
  "v3electionpb.Election/Leader": [
    [t.READS_KEY, m.LEADER_REQUEST, () => ({ name: VOTE }), "election/leader"],
  ],
  "v3electionpb.Election/Observe": [
    [t.WATCHES_KEY, m.LEADER_REQUEST, () => ({ name: VOTE }), "election/observe"],
  ],
};

export type Connection = {
  readonly session: ClientHttp2Session;
  /** The id of the cluster. */
  readonly origin: string;
  tokenOf(caller: t.CallerName): string;
};

export function endpointRows(connection: Connection): t.Row[] {
  return endpoints.flatMap((endpoint) => {
    const name = `${endpoint.method} ${endpoint.path}`;
    const isAboutKeys = ["read", "write", "watch"].includes(endpoint.permission);
    const entries = isAboutKeys ? entriesOf(endpoint) : [exampleOf(endpoint, connection.origin)];
    assert.ok(entries.length > 0, `${name} needs a row in the table of permissions`);
    return entries.map(([outcomes, request], number) => ({
      ...outcomes,
      name: `${name} #${number + 1}`,
      mayFail: !isAboutKeys && outcomes === t.ANYBODY,
      send: (attempt: t.Attempt) =>
        send(connection, { ...attempt, endpoint, request: request(attempt.stored) }),
    }));
  });
}

function entriesOf({ method, path, grpcType }: Endpoint): readonly Entry[] {
  const staysOpen = /watch$/i.test(path);
  if (grpcType !== undefined) {
    return (METHODS[path.slice(1)] ?? []).map(([outcomes, schema, message]) => [
      outcomes,
      (stored) => ({ body: frameOf(schema, message(stored) as Encodable<Schema>), staysOpen }),
    ]);
  }
  const inGateway = path.replace(/^\/v3(beta)?\//, "");
  return ROUTES[`${method} ${path}`] ?? Object.values(METHODS).flat()
    .filter(([, , , ...paths]) => paths.includes(inGateway))
    .map((
      [outcomes, , message],
    ) => [outcomes, (stored) => ({ body: gatewayJson(message(stored)) })]);
}

/** A request that is not about keys is for administrators and inspectors, or for everybody. */
function exampleOf(
  endpoint: Endpoint & Partial<Pick<Route, "key" | "body">>,
  origin: string,
): Entry {
  const { permission, path, query = {}, key, body, grpcType } = endpoint;
  // An empty message would be refused as invalid, before the permission counts.
  const [schema, message] = /role\/?grant(permission)?$/i.test(path)
    ? [m.GRANT_PERMISSION_REQUEST, { name: "ops", perm: KEY }]
    : /moveleader|transfer-leadership/i.test(path)
    ? [m.MOVE_REQUEST, { targetID: numericMemberId(origin, "a") }]
    : [{}, {}];
  const parameters = Object.entries(query).filter(([, { required }]) => required)
    .map(([name, { example }]) => `${name}=${encodeURIComponent(example)}`);
  const request = {
    path: path.replace("{key}", String(key?.example ?? "")) +
      (parameters.length > 0 ? `?${parameters.join("&")}` : ""),
    ...grpcType
      ? { body: frameOf(schema, message as Encodable<Schema>) }
      : endpoint.method === "GET"
      ? {}
      : { body: gatewayJson(body?.example ?? message) },
  };
  // These tell a caller only about itself, and the example names somebody else.
  const isAboutOthers = /(user|role)\/?get$/i.test(path);
  const isOpen = (permission === "public" || permission === "own") && !isAboutOthers;
  return [isOpen ? t.ANYBODY : t.NOBODY, () => request];
}

function gatewayJson(message: Message): string {
  return JSON.stringify(
    message,
    (_name, value) =>
      value instanceof Uint8Array
        ? value.toBase64()
        : typeof value === "bigint"
        ? `${value}`
        : value,
  );
}

function send(
  { session, tokenOf }: Connection,
  { endpoint, request, caller, isEnough }: t.Attempt & { endpoint: Endpoint; request: Request },
): Promise<t.Answer> {
  const { path = "", body, staysOpen } = request;
  const stream = session.request(
    {
      ":method": endpoint.method,
      ":path": path.startsWith("/") ? path : endpoint.path + path,
      "authorization": `Bearer ${tokenOf(caller)}`,
      "content-type": endpoint.grpcType ? "application/grpc" : "application/json",
      // The values of keys are no JSON.
      "keva-keep-type": "false",
    },
    { endStream: body === undefined },
  );
  if (body !== undefined) staysOpen ? stream.write(body) : stream.end(body);
  const { promise, resolve, reject } = Promise.withResolvers<t.Answer>();
  let [fields, raw]: [IncomingHttpHeaders, string] = [{}, ""];
  const text = () => `${raw} ${raw.match(/"[\w+/]{8,}=*"/g)?.map(decoded).join(" ") ?? ""}`;
  // As in etcd, watches and locks are refused by a text instead of a code.
  const isDenied = () => `${fields["grpc-message"]} ${raw}`.includes("permission denied");
  const isOk = () => Number(fields[":status"]) < 400;
  const finish = () => {
    const [status, code = "0"] = [Number(fields[":status"]), fields["grpc-status"]];
    const isForbidden = status === 403 && !raw.includes("loginRefused");
    const isRefused = isForbidden || code === "7" || isDenied();
    const isDone = isOk() && code === "0" && !raw.includes('"error"');
    const isPartial = "keva-partial" in fields || raw.includes('"partial":true');
    resolve({
      kind: isRefused ? "refused" : isDone ? "done" : "failed",
      text: `${fields["grpc-message"] ?? status} ${text()}`,
      ...endpoint.path.startsWith("/v1/") && { isPartial },
    });
    stream.close();
  };
  const isEndless = /(watch|observe)$/i.test(path.startsWith("/deno") ? path : endpoint.path);
  const read = (bytes: unknown) => {
    raw += latin1Text(bytes as Uint8Array);
    if (isEndless && (isDenied() || (isOk() && isEnough(text())))) finish();
  };
  // Deno would deliver data before the head.
  stream.on("error", reject).on("response", (head) => {
    fields = head;
    stream.on("trailers", (more) => fields = { ...fields, ...more }).on("data", read).on(
      "end",
      finish,
    );
  });
  return promise;
}

function decoded(quoted: string): string {
  return latin1Text(Buffer.from(quoted.slice(1, -1), "base64"));
}
