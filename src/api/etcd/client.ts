/**
 * A client of a running etcd, for moving data from and to it. It uses gRPC, because etcd's JSON
 * gateway can be off, and refuses client certificates with a common name when authentication is on.
 */

import {
  type Clock,
  type Connection,
  err,
  limits,
  NetworkError,
  ok,
  type Result,
  type Secret,
  sleep,
} from "../../base/mod.ts";
import { GrpcClient, type GrpcFailure, type Method } from "../grpc/client.ts";
import { GrpcCode } from "../grpc/status.ts";
import type { Decoded, Encodable, Schema } from "../protobuf/schema.ts";
import * as messages from "./messages.ts";

export type EtcdEndpoint = {
  readonly scheme: "http" | "https";
  /** Host and port. */
  readonly authority: string;
  /** Rejects with {@link NetworkError}. */
  dial(): Promise<Connection>;
};

export type EtcdClientOptions = {
  readonly clock: Clock;
  readonly endpoints: readonly EtcdEndpoint[];
  readonly timeoutMs: number;
  readonly user?: { readonly name: string; readonly password: Secret } | undefined;
};

export type EtcdFailure = {
  readonly kind: "unreachable" | "login" | "denied" | "compacted" | "tooLarge" | "other";
  /** The error message. If the kind is `unreachable`, it has a line for each endpoint. */
  readonly reason: string;
};

export type EtcdItem = Decoded<typeof messages.KEY_VALUE>;

type Answer<S> = Promise<Result<Decoded<S>, EtcdFailure>>;
type Session = { readonly grpc: GrpcClient; readonly metadata: Readonly<Record<string, string>> };

const RANGE = methodOf("KV/Range", messages.RANGE_REQUEST, messages.RANGE_RESPONSE);
const PUT = methodOf("KV/Put", messages.PUT_REQUEST, messages.PUT_RESPONSE);
const GRANT = methodOf("Lease/LeaseGrant", messages.GRANT_REQUEST, messages.LEASE_RESPONSE);
const LEASES = methodOf("Lease/LeaseLeases", {}, messages.LEASES_RESPONSE);
const TIME_TO_LIVE = methodOf(
  "Lease/LeaseTimeToLive",
  messages.TIME_TO_LIVE_REQUEST,
  messages.TIME_TO_LIVE_RESPONSE,
);
const USERS = methodOf("Auth/UserList", {}, messages.USERS_RESPONSE);
const USER = methodOf("Auth/UserGet", messages.NAME_REQUEST, messages.ROLES_RESPONSE);
const ROLES = methodOf("Auth/RoleList", {}, messages.ROLES_RESPONSE);
const ROLE = methodOf("Auth/RoleGet", messages.ROLE_REQUEST, messages.ROLE_RESPONSE);
const AUTHENTICATE = methodOf(
  "Auth/Authenticate",
  messages.AUTHENTICATE_REQUEST,
  messages.AUTHENTICATE_RESPONSE,
);

/** How often a call tries each endpoint. The pauses between rounds let etcd elect a leader. */
const ROUNDS = 4;
const PAUSE_MS = 1_000;
/** Matches the errors of etcd that a retry on another member, or with a new token, may fix. */
const TRANSIENT = /auth token|revision of auth store|for learner|too many requests/;

export class EtcdClient {
  readonly #options: EtcdClientOptions;
  /** The index of the endpoint in use. */
  #at = 0;
  #session: Promise<Result<Session, GrpcFailure>> | undefined;
  #grpc: GrpcClient | undefined;
  /** The cluster id from etcd's first response, which all later responses must match. */
  #clusterId: bigint | undefined;
  #isClosed = false;

  constructor(options: EtcdClientOptions) {
    this.#options = options;
  }

  range(request: Encodable<typeof messages.RANGE_REQUEST>): Answer<typeof messages.RANGE_RESPONSE> {
    return this.#call(RANGE, request);
  }

  /** Like every call, it is repeated after a failure, so the key may be written twice. */
  put(request: Encodable<typeof messages.PUT_REQUEST>): Answer<typeof messages.PUT_RESPONSE> {
    return this.#call(PUT, request);
  }

  grant(request: Encodable<typeof messages.GRANT_REQUEST>): Answer<typeof messages.LEASE_RESPONSE> {
    return this.#call(GRANT, request);
  }

  leases(): Answer<typeof messages.LEASES_RESPONSE> {
    return this.#call(LEASES, {});
  }

  /** Asks how long a lease has left. The `TTL` in the response is negative if it has ended. */
  timeToLive(id: bigint): Answer<typeof messages.TIME_TO_LIVE_RESPONSE> {
    return this.#call(TIME_TO_LIVE, { ID: id });
  }

  users(): Answer<typeof messages.USERS_RESPONSE> {
    return this.#call(USERS, {});
  }

  user(name: string): Answer<typeof messages.ROLES_RESPONSE> {
    return this.#call(USER, { name });
  }

  roles(): Answer<typeof messages.ROLES_RESPONSE> {
    return this.#call(ROLES, {});
  }

  role(role: string): Answer<typeof messages.ROLE_RESPONSE> {
    return this.#call(ROLE, { role });
  }

  close(): void {
    this.#isClosed = true;
    this.#grpc?.close();
  }

  async #call<Request extends Schema, Response extends Schema>(
    method: Method<Request, Response>,
    request: Encodable<Request>,
  ): Answer<Response> {
    const { clock, endpoints } = this.#options;
    const reasons = new Map<string, string>();
    for (let tries = 0; tries < ROUNDS * endpoints.length && !this.#isClosed; tries++) {
      if (tries > 0 && tries % endpoints.length === 0) {
        if (this.#clusterId === undefined) break; // probably a wrong address or certificate
        await sleep(clock, PAUSE_MS);
      }
      const endpoint = endpoints[this.#at] as EtcdEndpoint;
      const opening = this.#session ??= this.#open(endpoint);
      const session = await opening;
      const answer = session.ok
        ? await session.value.grpc.call(method, request, session.value.metadata)
        : session;
      if (answer.ok) return this.#checkCluster(answer.value, endpoint);
      const { message } = answer.error;
      const kind = kindOf(answer.error);
      if (kind !== "unreachable") return err({ kind, reason: message });
      // Network errors begin with the address, which is removed because the URL already shows it.
      reasons.set(`${endpoint.scheme}://${endpoint.authority}`, message.replace(/^\S+:\d+: /, ""));
      if (this.#session !== opening) continue; // another call has moved on already
      this.#grpc?.close(message);
      this.#session = undefined;
      this.#at = (this.#at + 1) % endpoints.length;
    }
    const lines = [...reasons].map(([url, reason]) => `${url}: ${reason}`);
    return err({ kind: "unreachable", reason: lines.join("\n") });
  }

  /** Fails if a response is from another cluster than the first one, so that keys are not mixed. */
  #checkCluster<T>(response: T, { authority }: EtcdEndpoint): Result<T, EtcdFailure> {
    const { cluster_id: id } = (response as Decoded<typeof messages.HEADER_ONLY_RESPONSE>).header;
    if (id === (this.#clusterId ??= id)) return ok(response);
    const reason = `${authority} belongs to another cluster than the endpoint before it`;
    return err({ kind: "other", reason });
  }

  async #open(endpoint: EtcdEndpoint): Promise<Result<Session, GrpcFailure>> {
    const { clock, timeoutMs, user } = this.#options;
    let grpc: GrpcClient;
    try {
      const bounds = { timeoutMs, responseBytesMax: limits.etcdResponseBytesMax };
      grpc = this.#grpc = new GrpcClient(await endpoint.dial(), { ...endpoint, clock, ...bounds });
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error;
      return err({ code: GrpcCode.unavailable, message: error.reason });
    }
    if (this.#isClosed) grpc.close();
    if (user === undefined) return ok({ grpc, metadata: {} });
    const login = await grpc.call(AUTHENTICATE, { ...user, password: user.password.reveal() });
    if (login.ok) return ok({ grpc, metadata: { token: login.value.token } });
    return /authentication is not enabled/.test(login.error.message)
      ? ok({ grpc, metadata: {} })
      : login;
  }
}

function methodOf<Request, Response>(
  name: string,
  request: Request,
  response: Response,
): Method<Request, Response> {
  return { path: `/etcdserverpb.${name}`, request, response };
}

function kindOf({ code, message }: GrpcFailure): EtcdFailure["kind"] {
  const isSilent = code === GrpcCode.unavailable || code === GrpcCode.deadlineExceeded;
  if (isSilent || code === GrpcCode.unknown || TRANSIENT.test(message)) return "unreachable";
  if (/has been compacted/.test(message)) return "compacted";
  if (code === GrpcCode.resourceExhausted && /larger than max/.test(message)) return "tooLarge";
  if (code === GrpcCode.permissionDenied) return "denied";
  const isLogin = code === GrpcCode.unauthenticated || /user name|authentication/.test(message);
  return isLogin ? "login" : "other";
}
