/**
 * The server of `keva ui`: it serves the web page on this machine, and forwards the requests of the
 * page to a cluster with the credentials of the command.
 *
 * Invariant: nothing is forwarded without a token from `Sessions`. The token is not a cookie, so
 * browsers do not add it to the requests of other pages.
 */

import {
  type Address,
  type Hash,
  latin1Text,
  limits,
  type Log,
  type Random,
} from "../../base/mod.ts";
import type { RequestRouter, RoutedRequest } from "../http/context.ts";
import { HttpCounters } from "../http/counters.ts";
import { refusal } from "../http/errors.ts";
import { httpLimits } from "../http/limits.ts";
import type { Request } from "../http/request.ts";
import { jsonResponse, problemResponse, type Response } from "../http/response.ts";
import { quoteForErrorMessage, splitTarget } from "../http/target.ts";
import { PAGE_PATH, PageFiles, redirectToPage } from "../page/files.ts";
import { type ClientNetwork, serveConnections } from "../server/server.ts";
import { Sessions } from "./sessions.ts";
import { Upstream, type UpstreamOptions } from "./upstream.ts";

export type PageProxyOptions = UpstreamOptions & {
  readonly network: ClientNetwork;
  readonly hash: Hash;
  readonly random: Random;
  readonly log: Log;
  /** The port to listen on; 0 picks a free port. */
  readonly port: number;
};

export type PageProxy = {
  readonly address: Address;
  /** Returns a single-use URL that opens the page already logged in. */
  newLink(): string;
  close(): void;
};

const HOST = "127.0.0.1";
const SESSION_PATH = `${PAGE_PATH}session`;
const NEW_LINK = "press Enter in the terminal of keva ui for a new link.";

/** Starts the server of `keva ui`. Rejects with a NetworkError if it cannot listen. */
export async function servePageProxy(options: PageProxyOptions): Promise<PageProxy> {
  const sessions = new Sessions(options);
  const upstream = new Upstream(options);
  const server = await serveConnections({
    ...options,
    limits: httpLimits(limits.valueBytesCeiling, {}),
    hosts: [],
    dated: true,
    address: { host: HOST, port: options.port },
    router: new ProxyRouter(sessions, upstream),
    counters: new HttpCounters(),
  });
  const { address } = server;
  return {
    address,
    // The login code is in the URL fragment, which browsers do not send to servers.
    newLink: () => `http://${HOST}:${address.port}${PAGE_PATH}#code=${sessions.newCode()}`,
    close: () => {
      server.close();
      upstream.close();
    },
  };
}

class ProxyRouter implements RequestRouter {
  readonly #files = new PageFiles();
  readonly #sessions: Sessions;
  readonly #upstream: Upstream;

  constructor(sessions: Sessions, upstream: Upstream) {
    this.#sessions = sessions;
    this.#upstream = upstream;
  }

  route(request: Request): RoutedRequest {
    const { path } = splitTarget(request.target);
    return {
      request,
      counter: { answered: () => {} },
      checkHead: () => path === SESSION_PATH ? null : this.#checkSession(request),
      problem: problemResponse,
      handle: () => this.#handle(request, path),
    };
  }

  #handle(request: Request, path: string): Response | Promise<Response> {
    const { method, target } = request;
    if (method === "POST" && path === SESSION_PATH) return this.#redeem(request);
    if (method === "GET" || method === "HEAD") {
      if (path === "/" || path === "/ui") return redirectToPage();
      if (path.startsWith(PAGE_PATH)) {
        return this.#files.respond(request, path.slice(PAGE_PATH.length));
      }
    }
    if (!path.startsWith("/v1/")) {
      return problemResponse(
        refusal("routeUnknown", `keva ui has nothing at ${quoteForErrorMessage(path)}.`),
      );
    }
    return this.#checkSession(request) ?? this.#upstream.forward(request, latin1Text(target));
  }

  #redeem({ body }: Request): Response {
    const token = this.#sessions.redeem(latin1Text(body));
    if (token !== null) return jsonResponse({ token });
    return problemResponse(refusal("loginRefused", `The link is used or too old; ${NEW_LINK}`));
  }

  #checkSession(request: Request): Response | null {
    if (this.#sessions.accepts(request.header("authorization"))) return null;
    const error = refusal("unauthenticated", `This tab is not logged in; ${NEW_LINK}`);
    // The realm tells the page not to prompt for a cluster token, which this proxy would not
    // accept.
    return problemResponse(error, { "WWW-Authenticate": 'Bearer realm="keva ui"' });
  }
}
