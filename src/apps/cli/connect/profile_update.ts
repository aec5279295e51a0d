/**
 * Keeps a profile current: it learns the members and the certificate authority from the cluster.
 *
 * This runs in the background of every command that uses the profile, because the known nodes may
 * be gone before the next command. The file is written only if something has changed.
 */

import {
  bytesEqual,
  CommandError,
  isLoopback,
  isWildcard,
  limits,
  unlessAborted,
} from "../../../base/mod.ts";
import {
  type CallOptions,
  type Endpoint,
  type Fetch,
  isExposed,
  KevaClient,
  KevaError,
  parseEndpoint,
  urlOf,
} from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { printNotice } from "../io/messages.ts";
import { certificatesToPem, derCertificatesIn } from "./login_invitation.ts";
import { type Profile, Profiles } from "./profiles.ts";

export type ProfileUpdateOptions = {
  /** This `fetch` must trust only the certificate authority of the profile. */
  readonly fetch: Fetch;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  readonly onFailure?: (error: KevaError) => void;
};

/** How long a command that has finished waits for the profile update. */
const GRACE_MS = 500;
const PROBE_MS = 3_000;

export function updateProfileInBackground(
  context: Context,
  profile: Profile,
  options: ProfileUpdateOptions,
): void {
  const { finishing, ports: { clock } } = context;
  if (finishing === undefined) return;
  const ending = new AbortController();
  let isUntrusted = false;
  const onFailure = (error: KevaError) => isUntrusted ||= error.certificateFault === "untrusted";
  const updating = updateProfile(context, profile, {
    ...options,
    signal: ending.signal,
    onFailure,
  });
  finishing.push(async () => {
    const timer = clock.after(GRACE_MS, () => ending.abort());
    await updating.finally(() => timer.cancel());
    if (!isUntrusted) return;
    printNotice(
      context,
      `if the CA of the profile ${profile.name} was replaced, run ` +
        `"keva profile trust FILE --profile ${profile.name}"`,
    );
  });
}

/** Updates a profile from the cluster and returns it. On a failure, the stored one is kept. */
export async function updateProfile(
  context: Context,
  profile: Profile,
  options: ProfileUpdateOptions,
): Promise<Profile> {
  const [endpoints, authority] = await Promise.all([
    unlessFailed(newEndpoints(context, profile, options), options),
    unlessFailed(newAuthority(profile, options), options),
  ]);
  const updated = { ...profile, ...endpoints, ...authority };
  const textOf = (one: Profile) => JSON.stringify(one, Object.keys(one).sort());
  const isSame = (other: Profile) => textOf(other) === textOf(profile);
  if (isSame(updated)) return profile;
  const profiles = new Profiles(context);
  try {
    await profiles.locked(async () => {
      const stored = profiles.read(profile.name);
      if (stored.ok && isSame(stored.value)) await profiles.write(updated);
    }, 0);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
  }
  return updated;
}

/** Whether any member answers at its own address. Throws if the profile's endpoints do not answer. */
export async function reachesMembers(
  profile: Profile,
  options: ProfileUpdateOptions,
): Promise<boolean> {
  const { endpoints } = await clientOf(profile, options.fetch).endpoints(callOf(options));
  const ending = new AbortController();
  const probes = memberUrls(endpoints, profile.endpoints[0] ?? "").filter(isAllowedFor(profile))
    .map((url) =>
      clientOf({ ...profile, endpoints: [url] }, options.fetch)
        .endpoints({ timeoutMs: Math.min(options.timeoutMs, PROBE_MS), signal: ending.signal })
        .then(
          () => ending.abort(),
        )
    );
  return (await Promise.allSettled(probes)).some(({ status }) => status === "fulfilled");
}

/** Turns addresses into URLs. Drops wildcards, and loopback unless `reached` is loopback too. */
export function memberUrls(addresses: readonly string[], reached: string): string[] {
  const scheme = reached.startsWith("https:") ? "https" : "http";
  return addresses.flatMap((address) => {
    const endpoint = parseEndpoint(address, scheme);
    if (!endpoint.ok || isWildcard(bareHost(endpoint.value))) return [];
    const url = urlOf(endpoint.value);
    return isLoopbackUrl(url) && !isLoopbackUrl(reached) ? [] : [url];
  });
}

export function isLoopbackUrl(url: string): boolean {
  const endpoint = parseEndpoint(url);
  return endpoint.ok && isLoopback(bareHost(endpoint.value));
}

export function isExposedUrl(url: string): boolean {
  const endpoint = parseEndpoint(url);
  return endpoint.ok && isExposed(endpoint.value);
}

/** A profile has another machine without TLS only if the user has accepted that at the login. */
function isAllowedFor({ endpoints }: Profile): (url: string) => boolean {
  return (url) => !isExposedUrl(url) || endpoints.some(isExposedUrl);
}

function bareHost({ host }: Endpoint): string {
  return host.replace(/^\[|\]$/g, "");
}

/** Whether every certificate in `some` is also in `all`. Both are PEM. */
export function isCertificateSubset(some: string, all: string): boolean {
  const known = derCertificatesIn(all);
  return derCertificatesIn(some).every((one) => known.some((other) => bytesEqual(one, other)));
}

/** The profile's new endpoints. The node that answered comes first, as it is known to be up. */
async function newEndpoints(
  context: Context,
  profile: Profile,
  options: ProfileUpdateOptions,
): Promise<Partial<Profile>> {
  if (profile.hasFixedEndpoints) return {};
  let [reached = ""] = profile.endpoints;
  const noting: Fetch = async (input, init) => {
    const response = await options.fetch(input, init);
    reached = profile.endpoints.find((url) => String(input).startsWith(`${url}/`)) ?? reached;
    return response;
  };
  const answer = await clientOf(profile, noting).endpoints(callOf(options));
  const members = memberUrls(Array.isArray(answer.endpoints) ? answer.endpoints : [], reached)
    .filter(isAllowedFor(profile));
  if (members.length === 0) return {};
  // A member may now be listed by a name that this machine cannot use. So an address that has
  // answered stays, and so do all former ones while a name is unknown here.
  const former = profile.members.filter((url) => !members.includes(url));
  const keepsAll = former.length > 0 &&
    !await unlessAborted(
      areResolvable(context, members),
      options.signal ?? new AbortController().signal,
    ).catch(() => false);
  members.push(...former.filter((url) => keepsAll || url === reached));
  const staying = [reached, ...profile.endpoints]
    .filter((url) => members.includes(url) || !profile.members.includes(url));
  const endpoints = [...new Set([...staying, ...members])].slice(0, limits.profileEndpointsMax);
  return { endpoints, members };
}

async function areResolvable(context: Context, urls: readonly string[]): Promise<boolean> {
  const { network } = context.ports;
  const hosts = urls.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ""));
  const results = await Promise.allSettled(hosts.map((host) => network.resolve?.(host)));
  return results.every(({ status }) => status === "fulfilled");
}

async function newAuthority(
  profile: Profile,
  options: ProfileUpdateOptions,
): Promise<Partial<Profile>> {
  if (profile.authority === "" || profile.isExternal) return {};
  const { certificates, origin } = await clientOf(profile, options.fetch).authority(
    callOf(options),
  );
  const all = derCertificatesIn(String(certificates));
  const [newest] = all;
  if (newest === undefined) return {};
  const authority = certificatesToPem(all);
  const at = derCertificatesIn(profile.authority).findIndex((one) => bytesEqual(one, newest));
  // The answer is ignored if it is from a node that missed the start or end of a CA rotation.
  const isBehind = at > 0 || (at === 0 && !isCertificateSubset(authority, profile.authority));
  // The origin (cluster id) is updated too, since a restore at the same addresses changes it.
  return isBehind ? {} : { authority, ...typeof origin === "string" && { origin } };
}

function callOf({ timeoutMs, signal }: ProfileUpdateOptions): CallOptions {
  return { timeoutMs, ...signal && { signal } };
}

function clientOf({ endpoints, token }: Profile, send: Fetch): KevaClient {
  return new KevaClient({ endpoints, token, fetch: send, discover: false });
}

async function unlessFailed<T>(
  asking: Promise<T>,
  { onFailure }: ProfileUpdateOptions,
): Promise<T | undefined> {
  try {
    return await asking;
  } catch (error) {
    if (!(error instanceof KevaError)) throw error;
    onFailure?.(error);
    return undefined;
  }
}
