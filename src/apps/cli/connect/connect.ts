/**
 * Connects client commands to the cluster.
 *
 * Invariant: the token of a profile goes only to the endpoints of the profile, or to servers that
 * have a certificate of its authority and the origin (unique id) of its cluster. An operator token
 * that a command has found by itself goes only to its own node.
 */

import { CommandError, Secret, type TlsClientSettings, usageError } from "../../../base/mod.ts";
import {
  ClearTextRule,
  type Fetch,
  KevaClient,
  KevaError,
  parseEndpoints,
  requireOneOrigin,
  urlOf,
} from "../../../client/mod.ts";
import { readTextFile } from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { printNotice, warn } from "../io/messages.ts";
import {
  type ClientTls,
  clientTlsFromFlagsOrEnv,
  type ClusterConnectionSettings,
  createClientTls,
  credentialFiles,
  type TlsFlags,
  TOKEN_VARIABLES,
  type TokenFlags,
  tokenFromFlagsOrEnv,
  withoutToken,
} from "./credentials.ts";
import { FollowedProfile } from "./followed_profile.ts";
import {
  isCertificateSubset,
  isExposedUrl,
  updateProfile,
  updateProfileInBackground,
} from "./profile_update.ts";
import { type Profile, Profiles } from "./profiles.ts";

export type ConnectOptions = TokenFlags & TlsFlags & {
  readonly endpoints?: string | undefined;
  readonly profile?: string | undefined;
  /** The data directory of the node to use. */
  readonly workingDirectory?: string | undefined;
  /** Seconds. */
  readonly timeout: number;
  /** Update the profile before the command runs, which may retire the CA that it trusts. */
  readonly updatesFirst?: boolean;
  /** The command hands values to a program, so it must not take them from a stranger's node. */
  readonly trustsValues?: boolean;
};

export type { ClusterConnectionSettings };

/** Variables that `--profile` and `-w` override, because they may be meant for another cluster. */
const CLUSTER_VARIABLES = [
  "KEVA_ENDPOINTS",
  "KEVA_PROFILE",
  ...TOKEN_VARIABLES,
  "KEVA_CACERT",
];

const NAMING_VARIABLES = ["KEVA_ENDPOINTS", "KEVA_PROFILE"];
const NODE_VARIABLES = ["KEVA_CONFIG_FILE", "KEVA_WORKING_DIRECTORY"];
const CREDENTIAL_VARIABLES = [...TOKEN_VARIABLES, "KEVA_CERT"];

/** Returns a client for the cluster that the options select. */
export async function connect(context: Context, options: ConnectOptions): Promise<KevaClient> {
  return connectTo(context, await resolveConnectionSettings(context, options));
}

/** In `keva shell`, the client also knows the members that the shell has found. */
export function connectTo(context: Context, target: ClusterConnectionSettings): KevaClient {
  return createClusterClient(
    context,
    withMembers(target, context.shellClientFor?.(target.endpoints)),
  );
}

/** Adds the members that `finder` has found to the endpoints. */
export function withMembers(
  target: ClusterConnectionSettings,
  finder: KevaClient | undefined,
): ClusterConnectionSettings {
  if (finder === undefined) return target;
  const guard = (send: Fetch) => finder.confine(target.guard?.(send) ?? send);
  return { ...target, endpoints: finder.knownEndpoints, guard };
}

/** One client per node, for requests that every node has to answer. */
export async function connectToEachNode(
  context: Context,
  options: ConnectOptions,
): Promise<{ readonly endpoint: string; readonly client: KevaClient }[]> {
  const target = await resolveConnectionSettings(context, options);
  if (target.isOperator) {
    printNotice(context, 'only this machine\'s node is asked; after "keva login", all nodes are');
  }
  const isFixed = target.isGiven || target.isOperator;
  const urls = isFixed ? target.endpoints : await currentMembers(context, target);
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
  const { timeoutMs, token } = target;
  return new KevaClient({
    endpoints: endpointsAsWritten(target),
    timeoutMs,
    fetch: createClusterFetch(context, target),
    discover: false, // takes longer than it saves for a single command
    ...token && { token: token.reveal() },
  });
}

/** The client takes `http://` for the user's consent. An operator token stays on its machine anyway. */
export function endpointsAsWritten(
  { endpoints, acceptsClearText, isOperator }: ClusterConnectionSettings,
): readonly string[] {
  return acceptsClearText || isOperator
    ? endpoints
    : endpoints.map((url) => url.replace(/^http:\/\//, ""));
}

export function createClusterFetch(
  context: Context,
  { trust, guard = (send) => send }: ClusterConnectionSettings,
): Fetch {
  return guard(trust?.fetch ?? context.fetch);
}

/** The environment variables, without those that the flags override. */
export function envWithoutOverridden(
  { env, emptyVariables = [] }: Context,
  { profile, workingDirectory, cert, token, tokenFile }: Omit<ConnectOptions, "timeout">,
): Record<string, string> {
  if (profile !== undefined && workingDirectory !== undefined) {
    throw usageError("give --profile or --working-directory, not both");
  }
  const flag = profile !== undefined ? "--profile" : workingDirectory !== undefined ? "-w" : null;
  const hasIdentity = (cert ?? token ?? tokenFile) !== undefined;
  // The token in a variable may be for another cluster, or one that was chosen for its few rights.
  const variable = TOKEN_VARIABLES.find((name) => name in env || emptyVariables.includes(name));
  const isForOther = "KEVA_ENDPOINTS" in env || (env["KEVA_PROFILE"] ?? profile) !== profile;
  if (flag && variable && !hasIdentity && !isForOther) {
    throw usageError(
      `${variable} is set, but ${flag} brings its own token; unset the variable, or give the ` +
        "token with --token-file",
    );
  }
  // A node ignores the certificate of a request that has a token.
  const ignored = [...flag ? CLUSTER_VARIABLES : [], ...hasIdentity ? TOKEN_VARIABLES : []];
  return Object.fromEntries(Object.entries(env).filter(([name]) => !ignored.includes(name)));
}

/**
 * Chooses endpoints and credentials; see "Which nodes a command uses" in docs/command_line.md.
 * `first` is the node to try first, if the configuration lists it, because an operator token is
 * valid only on its own node.
 */
export async function resolveConnectionSettings(
  outer: Context,
  options: ConnectOptions,
  first?: string,
): Promise<ClusterConnectionSettings> {
  const context = { ...outer, env: envWithoutOverridden(outer, options) };
  const target = await chooseUnlessEmpty(context, options, first);
  const { isGiven, endpoints } = target;
  // The shell has checked its own endpoints once for all commands.
  if (isGiven && endpoints.length > 1 && context.shellClientFor?.(endpoints) === undefined) {
    const clientOf = (url: string) => createClusterClient(context, { ...target, endpoints: [url] });
    await requireOneOrigin(new Map(endpoints.map((url) => [url, clientOf(url)])));
  }
  return target;
}

async function chooseUnlessEmpty(
  context: Context,
  options: ConnectOptions,
  first: string | undefined,
): Promise<ClusterConnectionSettings> {
  const isNamed =
    (options.profile ?? context.shellFlags?.profile ?? namedDirectory(context, options)) !==
    undefined;
  // An empty variable is usually one whose source was not set. Nothing else may take its place.
  const emptyAmong = (names: readonly string[]) =>
    names.find((name) => context.emptyVariables?.includes(name));
  const isUnset = (names: readonly string[]) => !names.some((name) => name in context.env);
  if (!isNamed && options.endpoints === undefined && isUnset(["KEVA_ENDPOINTS"])) {
    const empty = emptyAmong(NAMING_VARIABLES) ??
      (isUnset(["KEVA_PROFILE", ...NODE_VARIABLES]) && emptyAmong(NODE_VARIABLES));
    if (empty) {
      throw usageError(`${empty} is empty; set it, or unset it to use the default cluster`);
    }
  }
  const target = await chooseSettings(context, options, first);
  const empty = target.stored?.token && target.token && target.trust?.own === undefined &&
    emptyAmong(isNamed ? ["KEVA_CERT"] : CREDENTIAL_VARIABLES);
  if (!empty) return target;
  const other = target.isOperator ? "the node's operator token" : "the token of the profile";
  throw usageError(`${empty} is empty; set it, or unset it to use ${other}`);
}

async function chooseSettings(
  context: Context,
  options: ConnectOptions,
  first: string | undefined,
): Promise<ClusterConnectionSettings> {
  const directory = namedDirectory(context, options);
  const named = options.profile ?? context.env["KEVA_PROFILE"];
  const text = options.endpoints ?? context.env["KEVA_ENDPOINTS"];
  const isOpen = (directory ?? text ?? named) === undefined;
  const configuration = isOpen ? await import("./configured_nodes.ts") : undefined;
  const configured = configuration?.configuredEndpoints(context, first) ?? null;
  const profile = directory === undefined
    ? findProfile(context, { named, isNeeded: text === undefined && configured === null })
    : undefined;
  // With --cacert, the user expects encryption.
  const isTrusting = (options.cacert ?? context.env["KEVA_CACERT"]) !== undefined;
  const expectsTls = isTrusting || (named !== undefined && Boolean(profile?.authority));
  const written = text === undefined
    ? undefined
    : givenEndpoints({ text, options, expectsTls, profile });
  const others = written?.endpoints ?? configured;
  const given: ClusterConnectionSettings = {
    acceptsClearText: written?.acceptsClearText ?? false,
    endpoints: others ?? profile?.endpoints ?? [],
    isGiven: text !== undefined,
    token: tokenFromFlagsOrEnv(context, options),
    trust: clientTlsFromFlagsOrEnv(context, options),
    files: credentialFiles(context, options),
    timeoutMs: options.timeout * 1000,
  };
  // Imported lazily, because only commands on the machine of a node need it.
  const local = () => import("./local_connection.ts");
  if (directory !== undefined) return (await local()).atDirectory(context, given, directory);
  if (given.endpoints.length === 0) {
    return (await local()).atThisMachine(context, given, { ...options, first });
  }
  if (isOpen && !(configured !== null && "KEVA_CONFIG_FILE" in context.env)) {
    const { requireOneCluster } = await import("./one_cluster.ts");
    requireOneCluster(context, profile);
  }
  const areVariables = [options, context.shellFlags]
    .every((flags) => (flags?.endpoints ?? flags?.profile) === undefined);
  if (areVariables && named !== undefined && written && profile) {
    requireEndpointOf(profile, written.endpoints);
  }
  const target = await withProfile(context, given, { options, profile, others, configured, first });
  const isAnonymous = target.token === undefined && target.trust?.own === undefined;
  const needsToken = isAnonymous && configured !== null &&
    configuration?.configuredNeedsCredentials(context, first);
  return needsToken ? (await local()).asLocalOperator(context, target, first) : target;
}

/** The `-w` of the command, or else that of `keva shell`, unless the command names a profile. */
export function namedDirectory(
  { shellFlags }: Context,
  { workingDirectory, profile }: ConnectOptions,
): string | undefined {
  return workingDirectory ?? (profile === undefined ? shellFlags?.workingDirectory : undefined);
}

/** One of the two variables may be left from work on another cluster. */
function requireEndpointOf({ name, endpoints, members }: Profile, given: readonly string[]): void {
  if (given.some((url) => endpoints.includes(url) || members.includes(url))) return;
  throw usageError(
    `KEVA_ENDPOINTS names no node of ${name}, the profile in KEVA_PROFILE; unset one of them, ` +
      "or choose with --endpoints or --profile",
  );
}

type Selection = {
  readonly options: ConnectOptions;
  readonly profile: Profile | undefined;
  /** The endpoints, unless they are those of the profile. */
  readonly others: readonly string[] | null;
  readonly configured: readonly string[] | null;
  readonly first: string | undefined;
};

/** Adds the token and the CA of the profile, as far as they belong to the endpoints. */
async function withProfile(
  context: Context,
  given: ClusterConnectionSettings,
  { options, profile, others, configured, first }: Selection,
): Promise<ClusterConnectionSettings> {
  const local = configured === null ? undefined : await configuredTrust(context, given, first);
  const unpinned = { ...given, ...local };
  if (profile === undefined || (local && !isOfSameCluster(local.trust, profile))) return unpinned;
  const secret = new Secret(profile.token);
  // A node ignores the certificate of a request that has a token.
  const own = given.trust?.own === undefined ? secret : undefined;
  const followed = new FollowedProfile(context, profile);
  const stored = {
    profile: followed,
    token: own && given.token === undefined ? () => new Secret(followed.read().token) : undefined,
    authorities: () => followed.read().authority || undefined,
  };
  if (others === null) {
    const acceptsClearText = profile.endpoints.some(isExposedUrl);
    const target = { ...given, stored, token: given.token ?? own, acceptsClearText };
    return await atProfile(context, target, { profile, updatesFirst: options.updatesFirst });
  }
  const trust = pinnedFor(context, given, profile);
  if (trust === undefined) return unpinned;
  if (given.token !== undefined || own === undefined) return { ...given, stored, trust };
  return { ...given, stored, token: own, trust, guard: ownClusterOnly(context, profile) };
}

/** TLS settings that trust the `ca.pem` of a local node, unless the user has named an authority. */
async function configuredTrust(
  context: Context,
  { trust }: ClusterConnectionSettings,
  first: string | undefined,
): Promise<{ trust: ClientTls } & Pick<ClusterConnectionSettings, "stored"> | undefined> {
  if (trust?.authorities !== undefined) return undefined;
  const caFile = (await import("./configured_nodes.ts")).localCaFile(context, first);
  if (caFile === undefined) return undefined;
  const stored = { caFile, authorities: () => readTextFile(context, caFile) };
  const authorities = stored.authorities();
  if (authorities === undefined) return undefined;
  const made = createClientTls(context, { authorities, own: trust?.own });
  return made.ok ? { trust: made.value, stored } : undefined;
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
  throw new CommandError(
    new Profiles(context).damaged(name, '"authority" is not a valid certificate'),
  );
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
  { text, options, expectsTls, profile }: GivenEndpoints,
): { endpoints: string[]; acceptsClearText: boolean } {
  const source = options.endpoints === undefined ? "KEVA_ENDPOINTS" : "--endpoints";
  const secure = parseEndpoints(text, "https");
  const areKnown = secure.ok &&
    secure.value.every((one) => profile?.endpoints.includes(urlOf(one)));
  const parsed = expectsTls || areKnown ? secure : parseEndpoints(text, "http");
  if (!parsed.ok) throw usageError(`${source}: ${parsed.error}`);
  const { isAccepted } = new ClearTextRule(text.split(","), parsed.value);
  return { endpoints: parsed.value.map(urlOf), acceptsClearText: isAccepted };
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
    return await send(input, withoutToken(init));
  };
}
