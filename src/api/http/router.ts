/**
 * Finds the route of a request and calls its handler.
 *
 * Invariant: every request gets a response. An exception of a handler is a bug: the client gets an
 * `internal` error, and only the log has the reason. A failed assertion is thrown on, so that it
 * ends the process.
 */

import { AssertionError, limits, type Log, ok, type Result } from "../../base/mod.ts";
import type { RequestRouter, RequestSender, RoutedRequest } from "./context.ts";
import { accountOf, type Caller, nobody, type Service } from "../service/mod.ts";
import type { AnswerCounter, HttpCounters } from "./counters.ts";
import { type HttpError, refusal } from "./errors.ts";
import {
  type Arrival,
  isForData,
  isUnrepeatable,
  PROXY_WAIT_MS,
  refusalFor,
  returnsToOpenPort,
  type Treatment,
  treatmentOf,
} from "./out_of_service.ts";
import type { Request } from "./request.ts";
import { problemResponse, type Response, withConnectionClose } from "./response.ts";
import type { Endpoint } from "./route.ts";
import {
  KEY_PLACEHOLDER,
  KEY_ROUTE_PATH,
  quoteForErrorMessage,
  splitTarget,
  targetParser,
  targetsKeyRoute,
} from "./target.ts";

/**
 * HTTP methods that are refused, and close the connection: CONNECT asks for a tunnel, and TRACE
 * would echo credentials.
 */
const REFUSED_METHODS = ["CONNECT", "TRACE"];
const ALL_METHODS = "GET, HEAD, PUT, POST, DELETE, OPTIONS";
const FORM_TYPES = /^$|text\/plain|multipart\/form-data|application\/x-www-form-urlencoded/i;

export type RouterOptions = {
  /** The host names that may stand for all nodes. */
  readonly sharedHosts?: readonly string[] | undefined;
  readonly routes: readonly Endpoint[];
  readonly service: Service;
  readonly log: Log;
  readonly counters: HttpCounters;
};

type Entry = {
  readonly route: Endpoint;
  readonly counterOf: (request: Request) => AnswerCounter;
  readonly parseTarget: ReturnType<typeof targetParser>;
  /** The request's parsed key and query, if matching the route has parsed them already. */
  readonly target: ReturnType<Entry["parseTarget"]> | null;
};
type Methods = ReadonlyMap<string, Entry>;

export class Router implements RequestRouter {
  /** Whether a proxy has sent a request that it would not have repeated on another node. */
  hasUnrepeatableRequests = false;
  /** Whether a gRPC client has used data, and would stay with this node while its port is open. */
  hasReturningClients = false;
  readonly options: RouterOptions;
  readonly #paths = new Map<string, Map<string, Entry>>();
  /** Routes whose path ends in a key, except {@link KEY_ROUTE_PATH}, which is looked up first. */
  readonly #prefixes: (readonly [prefix: string, Methods])[];

  constructor(options: RouterOptions) {
    this.options = options;
    for (const route of options.routes) {
      const { method, path, query = {} } = route;
      const entry = {
        route,
        counterOf: countersOf(route, options.counters),
        parseTarget: targetParser(path, Object.keys(query)),
        target: null,
      };
      const methods = this.#paths.get(path) ?? new Map<string, Entry>();
      methods.set(method, entry);
      if (method === "GET") methods.set("HEAD", entry);
      this.#paths.set(path, methods);
    }
    this.#prefixes = [...this.#paths]
      .filter(([path]) => path.endsWith(KEY_PLACEHOLDER) && path !== KEY_ROUTE_PATH)
      .map(([path, methods]) => [path.slice(0, -KEY_PLACEHOLDER.length), methods]);
  }

  route(request: Request): RoutedRequest {
    return new NodeRequest(this, request, this.#match(request));
  }

  #match(request: Request): Entry | Response {
    if (targetsKeyRoute(request.target)) {
      const methods = this.#paths.get(KEY_ROUTE_PATH) as Methods;
      return methods.get(request.method) ?? withoutRoute(request.method, methods);
    }
    const { path } = splitTarget(request.target);
    const withKey = this.#prefixes.find(([prefix]) => path.startsWith(prefix))?.[1];
    const methods = withKey ?? this.#paths.get(path);
    const entry = methods?.get(request.method);
    if (entry === undefined) return withoutRoute(request.method, methods, path);
    if (withKey !== undefined) return entry;
    // A path without a key is cheap to parse, so an invalid query is refused before the body is
    // read.
    const target = entry.parseTarget(request.target);
    if (!target.ok) return refusalFor({ route: entry.route, request }, target.error);
    return { ...entry, target };
  }
}

/**
 * The route of a request is fixed. Its caller and the cluster are looked up at each step, because a
 * token may be revoked, or the node may join, while the request waits for its body or its turn.
 */
class NodeRequest implements RoutedRequest {
  readonly request: Request;
  counter: AnswerCounter;
  readonly #router: Router;
  /** The route, or the response if the request has none. */
  readonly #match: Entry | Response;

  constructor(router: Router, request: Request, match: Entry | Response) {
    this.request = request;
    this.counter = router.options.counters.other;
    this.#router = router;
    this.#match = match;
  }

  identify(): RequestSender {
    const { request } = this;
    const { service } = this.#router.options;
    const route = "status" in this.#match ? null : this.#match.route;
    const identified = route && this.#callerOf(route);
    const caller = identified?.ok ? identified.value : request.anonymous ?? nobody;
    const treatment = route && service.isOut ? this.#treatmentOf({ route, request }, caller) : null;
    return {
      caller,
      account: accountOf(caller),
      isPublic: !identified?.ok || route?.permission === "public",
      // An administrative request without a stamp counts as made when its handler starts.
      waitMsMax: route?.permission === "admin" ? limits.adminWaitMsMax : service.requestTimeoutMs,
      mayStay: treatment === "serve" || treatment === "serveAndReconnect",
      reconnectsLater: route?.grpcType !== undefined &&
        (treatment === "serveAndClose" || treatment === "serveAndReconnect"),
    };
  }

  delay(): Promise<void> | null {
    const { service } = this.#router.options;
    if (this.#waitsForJoin()) {
      return service.waitFor(() => service.outage?.code !== "joining", PROXY_WAIT_MS);
    }
    // The client may have cancelled a write while the node was frozen. Done now, it could renew the
    // lease of a program that has ended. Only HTTP/2 tells of a cancellation.
    const isWrite = "route" in this.#match && this.#match.route.permission === "write";
    return isWrite && this.request.isHttp2 ? service.afterBacklog() : null;
  }

  checkHead(): Response | null {
    const found = this.#destination();
    if ("status" in found) return found;
    const caller = this.#callerOf(found.route);
    // A joining node may not know the token yet.
    return caller.ok || this.#waitsForJoin() ? null : this.#refuse(found.route, caller.error);
  }

  problem(error: HttpError): Response {
    const found = this.#destination();
    return "status" in found ? problemResponse(error) : this.#refuse(found.route, error);
  }

  handle(): Response | Promise<Response> {
    const found = this.#destination();
    if ("status" in found) return found;
    const { route } = found;
    const { request } = this;
    const { service, counters } = this.#router.options;
    const caller = this.#callerOf(route);
    if (!caller.ok) return this.#refuse(route, caller.error);
    const foreign = checkForeignPage(request);
    if (foreign !== null) return this.#refuse(route, foreign);
    const target = found.target ?? found.parseTarget(request.target);
    if (!target.ok) return this.#refuse(route, target.error);
    const outage = this.#checkOutage({ route, request }, caller.value);
    if (outage !== null) return this.#refuse(route, outage);
    try {
      const answer = route.handle(request, service, caller.value, target.value, counters);
      return answer instanceof Promise
        ? answer.catch((error) => this.#mistake(route, error))
        : answer;
    } catch (error) {
      return this.#mistake(route, error);
    }
  }

  #checkOutage(arrival: Arrival, caller: Caller): HttpError | null {
    const { service } = this.#router.options;
    this.#router.hasUnrepeatableRequests ||= isUnrepeatable(arrival);
    this.#router.hasReturningClients ||= isForData(arrival.route) && returnsToOpenPort(arrival);
    if (!service.isOut) return null;
    return this.#treatmentOf(arrival, caller) === "refuse" ? service.outage : null;
  }

  #treatmentOf(arrival: Arrival, { roles }: Caller): Treatment {
    const { service: { departure, outageMs }, sharedHosts = [] } = this.#router.options;
    return treatmentOf(arrival, { departure, outageMs, sharedHosts, roles });
  }

  #waitsForJoin(): boolean {
    return this.#router.options.service.outage?.code === "joining" && "route" in this.#match &&
      isUnrepeatable({ route: this.#match.route, request: this.request });
  }

  /** Identifies the caller. Credentials are not read on public routes or without access control. */
  #callerOf({ permission, authorization }: Endpoint): Result<Caller, HttpError> {
    const { request } = this;
    const { service } = this.#router.options;
    const { certified, fingerprint, anonymous = nobody } = request;
    if (!service.guarded || permission === "public") return ok(anonymous);
    const identified = service.identify({
      certified,
      fingerprint,
      authorization: authorization ? authorization(request) : request.header("authorization"),
    });
    return identified.ok && identified.value === nobody ? ok(anonymous) : identified;
  }

  /** The route, or the response that the request gets instead. It also selects the counter. */
  #destination(): Entry | Response {
    const found = this.#checkCluster() ?? this.#match;
    const { counters } = this.#router.options;
    this.counter = "status" in found ? counters.other : found.counterOf(this.request);
    return found;
  }

  /** Refuses a request that names another cluster, whose member may have had this address. */
  #checkCluster(): Response | null {
    const wanted = this.request.header("keva-origin");
    if (wanted === null) return null;
    const { origin } = this.#router.options.service.position;
    if (wanted === origin) return null;
    const detail = "This node is not a member of the cluster that Keva-Origin names.";
    return problemResponse(refusal("nodeElsewhere", detail), { "Keva-Origin": "other" });
  }

  #refuse(route: Endpoint, error: HttpError): Response {
    return refusalFor({ route, request: this.request }, error);
  }

  #mistake(route: Endpoint, error: unknown): Response {
    const reason = error instanceof Error ? error.message : String(error);
    const { log } = this.#router.options;
    log.error("request failed", { method: route.method, path: route.path, reason });
    if (error instanceof AssertionError) throw error;
    return this.#refuse(route, {
      code: "internal",
      effect: mayChange(route) ? "unknown" : "none",
      detail: "The log of the node has the reason.",
    });
  }
}

function countersOf(route: Endpoint, counters: HttpCounters): Entry["counterOf"] {
  const own = counters.add(route.method, route.path);
  const [reads, writes] = [counters.reads.with(own), counters.writes.with(own)];
  const counterFor = (permission: Endpoint["permission"]) =>
    permission === "read" ? reads : permission === "write" ? writes : own;
  const { countsAs } = route;
  const usual = counterFor(route.permission);
  return countsAs === undefined ? () => usual : (request) => counterFor(countsAs(request));
}

/**
 * Whether a route can change data. The HTTP method does not tell, since gRPC reads use POST too.
 */
function mayChange({ method, permission, isChange }: Endpoint): boolean {
  return isChange === true || permission === "write" ||
    (permission === "admin" && method !== "GET");
}

/**
 * Refuses cross-site POSTs (CSRF). Before most requests to another site, a browser asks for
 * permission (CORS), which a node never gives. But it sends a form-like POST without asking.
 */
function checkForeignPage(request: Request): HttpError | null {
  const origin = request.method === "POST" ? request.header("origin") : null;
  if (origin === null) return null;
  const isOwn = request.header("sec-fetch-site") === "same-origin" ||
    origin.replace(/^https?:\/\//, "") === request.header("host");
  // A browser sends these headers only after a CORS preflight, which a proxy must have allowed.
  const hasAsked = request.header("authorization") !== null ||
    !FORM_TYPES.test(request.header("content-type") ?? "");
  if (isOwn || hasAsked) return null;
  const detail = `A page of ${
    quoteForErrorMessage(origin)
  } must post a type that no form has, such as application/json.`;
  return refusal("contentTypeInvalid", detail);
}

function withoutRoute(method: string, methods: Methods | undefined, path = ""): Response {
  if (REFUSED_METHODS.includes(method)) return withConnectionClose(notAllowed(method, ALL_METHODS));
  if (path === "*") return options(ALL_METHODS); // The parser accepts this target for OPTIONS only.
  // Users of Deno KV easily leave the database name out of the URL, so the error has a hint.
  const hint = method === "POST" && (path === "/" || path === "/deno")
    ? " For Deno.openKv, the path is /deno/NAME."
    : "";
  if (methods === undefined) {
    return problemResponse(
      refusal("routeUnknown", `Nothing is at ${quoteForErrorMessage(path)}.${hint}`),
    );
  }
  const allow = [...methods.keys(), "OPTIONS"].join(", ");
  return method === "OPTIONS" ? options(allow) : notAllowed(method, allow, hint);
}

function options(allow: string): Response {
  return { status: 204, headers: { "Allow": allow }, body: null };
}

function notAllowed(method: string, allow: string, hint = ""): Response {
  const detail = `${method} is not one of ${allow}.${hint}`;
  return problemResponse(refusal("methodNotAllowed", detail), { "Allow": allow });
}
