/**
 * Connects client commands to the cluster.
 *
 * Invariant: the token of a profile goes only to the endpoints of the profile, or to servers that
 * have a certificate of its authority and the origin (unique id) of its cluster.
 */

import { Secret, type TlsClientSettings } from "../../base/mod.ts";
import {
  type Fetch,
  KevaClient,
  KevaError,
  parseEndpoints,
  PORT_STANDARD,
  urlOf,
} from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { CommandError, usageError } from "../error.ts";
import { warn } from "../io/messages.ts";
import {
  type ClientTls,
  clientTlsFromFlagsOrEnv,
  createClientTls,
  type TlsFlags,
  type TokenFlags,
  tokenFromFlagsOrEnv,
} from "./credentials.ts";
import { isCertificateSubset, updateProfile, updateProfileInBackground } from "./profile_update.ts";
import { type Profile, Profiles } from "./profiles.ts";

export type ConnectOptions = TokenFlags & TlsFlags & {
  readonly endpoints?: string | undefined;
  readonly profile?: string | undefined;
  /** Seconds. */
  readonly timeout: number;
  /** Update the profile before the command runs, which may retire the CA that it trusts. */
  readonly updatesFirst?: boolean;
};

/** Where requests go, and with which credentials. */
export type ClusterConnectionSettings = {
  /** As URLs. */
  readonly endpoints: readonly string[];
  /** The user gave the endpoints, by `--endpoints` or KEVA_ENDPOINTS. */
  readonly isGiven: boolean;
  readonly token: Secret | undefined;
  readonly trust: ClientTls | undefined;
  readonly timeoutMs: number;
  /** Wraps every `fetch` that carries the token. */
  readonly guard?: (send: Fetch) => Fetch;
};

/** Variables that `--profile` overrides, because they may be meant for another cluster. */
const CLUSTER_VARIABLES = ["KEVA_ENDPOINTS", "KEVA_TOKEN", "KEVA_TOKEN_FILE", "KEVA_CACERT"];

/**
 * Returns a client for the cluster that the options select. `first` is the node to try first, if
 * the configuration lists it, because an operator token is valid only on its own node.
 */
export async function connect(
  context: Context,
  options: ConnectOptions,
  first?: string,
): Promise<KevaClient> {
  return createClusterClient(context, await resolveConnectionSettings(context, options, first));
}

/** One client per node, for requests that every node has to answer. */
export async function connectToEachNode(
  context: Context,
  options: ConnectOptions,
): Promise<{ readonly endpoint: string; readonly client: KevaClient }[]> {
  const target = await resolveConnectionSettings(context, options);
  const urls = target.isGiven ? target.endpoints : await currentMembers(context, target);
  return urls.map((url) => ({
    endpoint: url.replace(/^http:\/\//, ""),
    client: createClusterClient(context, { ...target, endpoints: [url] }),
  }));
}

/** Asks the cluster for its members' URLs. If that fails, returns the configured endpoints. */
async function currentMembers(
  context: Context,
  target: ClusterConnectionSettings,
): Promise<readonly string[]> {
  const scheme = target.endpoints[0]?.split("://")[0];
  try {
    const { members } = await createClusterClient(context, target).members();
    return members.map(({ clientAddress }) => `${scheme}://${clientAddress}`);
  } catch (error) {
    if (error instanceof KevaError) return target.endpoints;
    throw error;
  }
}

export function createClusterClient(
  context: Context,
  target: ClusterConnectionSettings,
): KevaClient {
  const { endpoints, timeoutMs, token } = target;
  return new KevaClient({
    endpoints,
    timeoutMs,
    fetch: createClusterFetch(context, target),
    discover: false, // takes longer than it saves for a single command
    ...token && { token: token.reveal() },
  });
}

export function createClusterFetch(
  context: Context,
  { trust, guard = (send) => send }: ClusterConnectionSettings,
): Fetch {
  return guard(trust?.fetch ?? context.fetch);
}

/** The environment variables, without those that `--profile` overrides if it is given. */
export function envWithoutProfileConflicts(
  { env }: Context,
  { profile }: Pick<ConnectOptions, "profile">,
): Record<string, string> {
  const ignored = profile === undefined ? [] : CLUSTER_VARIABLES;
  return Object.fromEntries(Object.entries(env).filter(([name]) => !ignored.includes(name)));
}

/**
 * Chooses endpoints and credentials. The endpoints come from the first of these that exists: flag,
 * variable, named profile, `keva.toml`, that of `keva dev`, current profile, default.
 */
export async function resolveConnectionSettings(
  outer: Context,
  options: ConnectOptions,
  first?: string,
): Promise<ClusterConnectionSettings> {
  const context = { ...outer, env: envWithoutProfileConflicts(outer, options) };
  const named = options.profile ?? context.env["KEVA_PROFILE"];
  const text = options.endpoints ?? context.env["KEVA_ENDPOINTS"];
  const configured = text === undefined && named === undefined
    ? (await import("./configured_nodes.ts")).configuredEndpoints(context, first)
    : null;
  const isNeeded = text === undefined && configured === null;
  const profile = findProfile(context, { named, isNeeded });
  // With --cacert, the user expects encryption.
  const isTrusting = (options.cacert ?? context.env["KEVA_CACERT"]) !== undefined;
  const expectsTls = isTrusting || (named !== undefined && Boolean(profile?.authority));
  const others = text === undefined
    ? configured
    : givenEndpoints(context, { text, options, expectsTls, profile });
  const given: ClusterConnectionSettings = {
    endpoints: others ?? profile?.endpoints ??
      [`${isTrusting ? "https" : "http"}://localhost:${PORT_STANDARD}`],
    isGiven: text !== undefined,
    token: tokenFromFlagsOrEnv(context, options),
    trust: clientTlsFromFlagsOrEnv(context, options),
    timeoutMs: options.timeout * 1000,
  };
  const local = configured === null ? undefined : await configuredTrust(context, given, first);
  const unpinned = { ...given, trust: local ?? given.trust };
  if (profile === undefined || (local && !isOfSameCluster(local, profile))) return unpinned;
  const secret = new Secret(profile.token);
  // With a client certificate, the profile's token is sent only if the user named the profile.
  const own = given.trust?.own === undefined || named !== undefined ? secret : undefined;
  if (others === null) {
    const target = { ...given, token: given.token ?? own };
    return await atProfile(context, target, { profile, updatesFirst: options.updatesFirst });
  }
  const trust = pinnedFor(context, given, profile);
  if (trust === undefined) return unpinned;
  if (given.token !== undefined || own === undefined) return { ...given, trust };
  return { ...given, token: own, trust, guard: ownClusterOnly(context, profile) };
}

/** TLS settings that trust the `ca.pem` of a local node, unless the user has named an authority. */
async function configuredTrust(
  context: Context,
  { trust }: ClusterConnectionSettings,
  first: string | undefined,
): Promise<ClientTls | undefined> {
  if (trust?.authorities !== undefined) return undefined;
  const authorities = (await import("./configured_nodes.ts")).readLocalCaCertificates(
    context,
    first,
  );
  if (authorities === undefined) return undefined;
  const made = createClientTls(context, { authorities, own: trust?.own });
  return made.ok ? made.value : undefined;
}

/** Whether the TLS settings and the profile share a CA. During a rotation, either may have two. */
function isOfSameCluster({ authorities = "" }: ClientTls, { authority }: Profile): boolean {
  return isCertificateSubset(authorities, authority) ||
    isCertificateSubset(authority, authorities);
}

/** TLS settings that trust a profile's authority; undefined without TLS. Throws if damaged. */
export function profileTls(
  context: Context,
  { name, authority }: Pick<Profile, "name" | "authority">,
  own?: TlsClientSettings["own"],
): ClientTls | undefined {
  if (authority === "") return undefined;
  const trust = createClientTls(context, { authorities: authority, own });
  if (trust.ok) return trust.value;
  throw new CommandError(new Profiles(context).damaged(name));
}

/** The named or else the current profile. A damaged one is an error only if it is needed. */
function findProfile(
  context: Context,
  { named, isNeeded }: { readonly named: string | undefined; readonly isNeeded: boolean },
): Profile | undefined {
  if (named !== undefined) return new Profiles(context).get(named);
  if (context.configDirectory === undefined) return undefined;
  const profiles = new Profiles(context);
  const { current } = profiles;
  if (current === undefined) return undefined;
  if (isNeeded) return profiles.get(current);
  const profile = profiles.read(current);
  return profile.ok ? profile.value : undefined;
}

async function atProfile(
  context: Context,
  target: ClusterConnectionSettings,
  { profile, updatesFirst }: {
    readonly profile: Profile;
    readonly updatesFirst?: boolean | undefined;
  },
): Promise<ClusterConnectionSettings> {
  const { trust, timeoutMs } = target;
  const pinned = profileTls(context, profile, trust?.own);
  const options = { fetch: pinned?.fetch ?? context.fetch, timeoutMs };
  if (updatesFirst) await updateProfile(context, profile, options);
  else updateProfileInBackground(context, profile, options);
  return { ...target, trust: trust?.authorities === undefined ? pinned : trust };
}

/** TLS settings that trust only the profile's CA. Undefined if they do not suit `target`. */
function pinnedFor(
  context: Context,
  target: ClusterConnectionSettings,
  profile: Profile,
): ClientTls | undefined {
  const { authority, isExternal } = profile;
  const mayBeOwn = (url: string) =>
    url.startsWith("https://") && (!isExternal || profile.endpoints.includes(url));
  if (authority === "" || !target.endpoints.every(mayBeOwn)) return undefined;
  const { authorities, own } = target.trust ?? {};
  if (authorities !== undefined) {
    return isCertificateSubset(authorities, authority) ? target.trust : undefined;
  }
  const pinned = createClientTls(context, { authorities: authority, own });
  return pinned.ok ? pinned.value : undefined;
}

type GivenEndpoints = {
  readonly text: string;
  readonly options: ConnectOptions;
  readonly expectsTls: boolean;
  readonly profile: Profile | undefined;
};

/** Parses endpoints. They default to https if TLS is expected or the profile has them as https. */
function givenEndpoints(
  context: Context,
  { text, options, expectsTls, profile }: GivenEndpoints,
): string[] {
  const source = options.endpoints === undefined ? "KEVA_ENDPOINTS" : "--endpoints";
  const secure = parseEndpoints(text, "https");
  const areKnown = secure.ok &&
    secure.value.every((one) => profile?.endpoints.includes(urlOf(one)));
  const parsed = expectsTls || areKnown ? secure : parseEndpoints(text, "http");
  if (!parsed.ok) throw usageError(`${source}: ${parsed.error}`);
  for (const { warning } of parsed.value) {
    if (warning !== undefined) warn(context, `${source}: ${warning}`);
  }
  return parsed.value.map(urlOf);
}

/**
 * Wraps a `fetch` so that a profile's token does not go to a cluster restored from a backup of the
 * profile's cluster. Both have the same authority, so TLS cannot tell them apart. An endpoint that
 * the profile lacks is therefore first asked for its origin (cluster id).
 */
function ownClusterOnly(context: Context, profile: Profile): (send: Fetch) => Fetch {
  const origins = new Map(profile.endpoints.map((url) => [new URL(url).origin, profile.origin]));
  return (send) => async (input, init) => {
    const endpoint = new URL(String(input)).origin;
    if (!origins.has(endpoint)) {
      // The probe closes its connection: a write that failed on a reused one could look unsent.
      const probe = { headers: { connection: "close" }, signal: init?.signal ?? null };
      const answer = await send(`${endpoint}/v1/authority`, probe);
      if (answer.status >= 500) return answer; // so that the client tries another node
      const { origin } = await answer.json().catch(() => null) ?? {};
      if (typeof origin === "string") origins.set(endpoint, origin);
      if (origin !== profile.origin) {
        warn(
          context,
          `${endpoint} does not belong to the cluster of the profile ` +
            `${profile.name}, and gets no token; it may be a restored copy, so give --token-file`,
        );
      }
    }
    if (origins.get(endpoint) === profile.origin) return await send(input, init);
    const headers = new Headers(init?.headers);
    headers.delete("authorization");
    return await send(input, { ...init, headers });
  };
}
