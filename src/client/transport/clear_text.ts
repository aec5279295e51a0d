/**
 * Decides whether a credential may be sent without TLS: to this machine always, and to another one
 * only if the user has written `http://`.
 */

import { isLoopback, isWildcard } from "../../base/mod.ts";
import { type Endpoint, endpointText, parseEndpoint } from "./endpoint.ts";
import { KevaError } from "../error.ts";
import { isBun, isDeno, readableVariable } from "../runtime.ts";

export class ClearTextRule {
  /** Whether the user has written `http://`. That also counts for the members that a node names. */
  readonly isAccepted: boolean;
  /** A given endpoint that fails the rule. It fails every request, so it is noticed before a failover. */
  readonly #exposed: Endpoint | undefined;
  readonly #usesProxies: boolean;

  /**
   * `written` are the endpoints as the user gave them, and `given` what they mean. `usesProxies`: the
   * requests go to the runtime's own `fetch`.
   */
  constructor(
    written: readonly string[],
    given: readonly Endpoint[],
    { usesProxies = false } = {},
  ) {
    const saysHttp = written.map((text) => text.trim().startsWith("http://"));
    this.#exposed = given.find((one, at) => isExposed(one) && !saysHttp[at]);
    this.isAccepted = this.#exposed === undefined && saysHttp.includes(true);
    this.#usesProxies = usesProxies;
  }

  /** Why `what`, such as "the token", must not be sent to `endpoint`. Undefined if it may. */
  refusal(endpoint: Endpoint, what: string): KevaError | undefined {
    const exposed = this.#exposed ?? endpoint;
    if (this.isAccepted || exposed.scheme === "https") return undefined;
    const where = endpointText(exposed);
    if (isExposed(exposed)) {
      return refused(
        `${what} would go to ${where} without TLS, so nothing was sent`,
        "Give the CA of the cluster, or write https:// before each endpoint. " +
          "If the cluster has no TLS, name its endpoints with http:// to accept that.",
      );
    }
    const proxy = this.#usesProxies ? proxyVariableFor(exposed) : undefined;
    if (proxy === undefined) return undefined;
    return refused(
      `${what} for ${where} would go to the proxy in ${proxy} without TLS, so nothing was sent`,
      `Add ${exposed.host} to NO_PROXY.`,
    );
  }
}

/** Whether others on the network can read what is sent there. */
export function isExposed(endpoint: Endpoint): boolean {
  return endpoint.scheme === "http" && !isThisMachine(endpoint);
}

export function isThisMachine({ host }: Pick<Endpoint, "host">): boolean {
  const bare = host.replace(/^\[|\]$/g, "");
  return isLoopback(bare) || isWildcard(bare);
}

function refused(message: string, next: string): KevaError {
  return new KevaError({ code: "tlsRequired", effect: "none", message, next });
}

/** Runtimes send even requests for this machine to a proxy. Node does so only on request. */
function proxyVariableFor({ host }: Endpoint): string | undefined {
  const isObeyed = isDeno() || isBun() ||
    readableVariable("NODE_USE_ENV_PROXY") === "1";
  const name = ["HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"]
    .find((name) => isObeyed && readableVariable(name) !== undefined);
  if (name === undefined) return undefined;
  const proxy = parseEndpoint(String(readableVariable(name)).replace(/^(\w+:\/\/)?(.*@)?/, ""));
  if (proxy.ok && isThisMachine(proxy.value)) return undefined;
  const exempt = (readableVariable("NO_PROXY") ?? readableVariable("no_proxy") ?? "")
    .split(/[\s,]+/).map((entry) => entry.replace(/^\.|(?<=^[^:]+):\d+$/g, ""));
  const isExempt = exempt.some((entry) =>
    ["*", host, host.replace(/^\[|\]$/g, "")].includes(entry) || host.endsWith(`.${entry}`) ||
    (/^127\..*\//.test(entry) && host.startsWith("127."))
  );
  return isExempt ? undefined : name;
}
