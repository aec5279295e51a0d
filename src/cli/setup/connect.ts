/** Connects client commands to the cluster. */

import { KevaClient, KevaError, parseEndpoints, PORT_STANDARD, urlOf } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { usageError } from "../error.ts";
import { givenToken, givenTrust, type TokenOptions, type TrustOptions } from "./credentials.ts";

export type ConnectOptions = TokenOptions & TrustOptions & {
  readonly endpoints?: string | undefined;
  /** Seconds. */
  readonly timeout: number;
};

/**
 * `first`: the node to begin with, if the configuration names it. The operator token is valid only
 * there.
 */
export async function connect(
  context: Context,
  options: ConnectOptions,
  first?: string,
): Promise<KevaClient> {
  return clientOf(context, options, await endpoints(context, options, first));
}

/** One client per node, for requests that every node has to answer. */
export async function connectEach(
  context: Context,
  options: ConnectOptions,
): Promise<{ readonly endpoint: string; readonly client: KevaClient }[]> {
  const known = await endpoints(context, options);
  const isGiven = (options.endpoints ?? context.env["KEVA_ENDPOINTS"]) !== undefined;
  const urls = isGiven ? known : await currentMembers(clientOf(context, options, known), known);
  return urls.map((url) => ({
    endpoint: url.replace(/^http:\/\//, ""),
    client: clientOf(context, options, [url]),
  }));
}

/** The configuration may be from before a change of members. It counts if no node can tell. */
async function currentMembers(client: KevaClient, configured: string[]): Promise<string[]> {
  const scheme = configured[0]?.split("://")[0];
  try {
    const { members } = await client.members();
    return members.map(({ clientAddress }) => `${scheme}://${clientAddress}`);
  } catch (error) {
    if (error instanceof KevaError) return configured;
    throw error;
  }
}

function clientOf(context: Context, options: ConnectOptions, endpoints: string[]): KevaClient {
  const token = givenToken(context, options);
  return new KevaClient({
    endpoints,
    timeoutMs: options.timeout * 1000,
    fetch: givenTrust(context, options) ?? context.fetch,
    discover: false, // takes longer than it saves for a single command
    ...token && { token: token.reveal() },
  });
}

/**
 * The URLs of the nodes from the first of these that exists: the flag, the variable, the
 * configuration, the one of `keva dev`, the default.
 */
async function endpoints(
  context: Context,
  options: ConnectOptions,
  first?: string,
): Promise<string[]> {
  const given = options.endpoints ?? context.env["KEVA_ENDPOINTS"];
  // With --cacert, the user expects encryption.
  const isTrusting = (options.cacert ?? context.env["KEVA_CACERT"]) !== undefined;
  const scheme = isTrusting ? "https" : "http";
  if (given !== undefined) {
    const parsed = parseEndpoints(given, scheme);
    const source = options.endpoints === undefined ? "KEVA_ENDPOINTS" : "--endpoints";
    if (!parsed.ok) throw usageError(`${source}: ${parsed.error}`);
    for (const { warning } of parsed.value) {
      if (warning !== undefined) context.stderr.write(`keva: warning: ${source}: ${warning}\n`);
    }
    return parsed.value.map(urlOf);
  }
  const { configuredNodes } = await import("./configured_nodes.ts");
  return configuredNodes(context, first) ?? [`${scheme}://localhost:${PORT_STANDARD}`];
}
