/**
 * How to reach an S3-compatible store. Each value comes from Keva's settings, else from the usual
 * `AWS_` environment variables, else from a profile in `~/.aws`. Values from all three sources get
 * the same checks.
 */

import { type Clock, printableText } from "../../../base/mod.ts";
import {
  parseS3EndpointUrl,
  S3_ADDRESSING_STYLES,
  S3_URL_REQUIREMENT_TEXT,
  type S3AddressingStyle,
} from "../../../model/mod.ts";
import type { BucketUrlOptions } from "./s3_address.ts";
import { type Credentials, credentialsOf } from "./s3_credentials.ts";
import {
  configOf,
  expanded,
  placeOf,
  type Profile,
  readText,
  type S3ConfigSources,
  type WebFetch,
} from "./s3_sources.ts";
import { StoreError } from "../store.ts";

export type S3ConnectionConfig = BucketUrlOptions & {
  /** May ask the service of a role. `isRefused` says that the store has refused the last keys. */
  readonly credentials: (isRefused?: boolean) => Promise<Credentials>;
  readonly web: WebFetch;
};

/** A configured value, and the name of its setting or variable for error messages. */
type Given = { readonly text: string; readonly name: string };

const REGION_DEFAULT = "us-east-1";
/** After this time the files are read again, because they may be replaced. */
const REUSE_MS = 1_000;

/**
 * Returns a function that finds address and credentials. Calls share a result for a moment, or each
 * of many parallel downloads would read the same files. `isStale` forbids that.
 */
export function s3Access(
  sources: S3ConfigSources,
  clock: Clock,
): (isStale?: boolean) => Promise<S3ConnectionConfig> {
  let reading: Promise<S3ConnectionConfig> | undefined;
  let last: { readonly config: S3ConnectionConfig; readonly at: number } | undefined;
  return async (isStale) => {
    if (last && !isStale && clock.now() < last.at + REUSE_MS) return last.config;
    const config =
      await (reading ??= resolveS3ConnectionConfig(sources).finally(() => reading = undefined));
    last = { config, at: clock.now() };
    return config;
  };
}

async function resolveS3ConnectionConfig(
  sources: S3ConfigSources,
): Promise<S3ConnectionConfig> {
  const { settings, outside: { variables } } = sources;
  const isConsulted = isProfileMeant(sources);
  const config = isConsulted ? await configOf(sources) : undefined;
  const credentials = await credentialsOf(sources, config);
  const profiles = isConsulted ? [credentials.profile, config].filter((one) => !!one) : [];
  const first = (variableNames: readonly string[], ...profileNames: string[]) =>
    [
      ...variableNames.map((name) => ({ text: variables[name], name })),
      ...profiles.flatMap((profile) => profileNames.map((name) => inProfile(profile, name))),
    ].find((given): given is Given => given.text !== undefined);
  const endpoint = settings.endpoint ?? endpointOf(
    first(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"], "s3.endpoint_url", "endpoint_url"),
  );
  const region = settings.region === undefined
    ? first(["AWS_REGION", "AWS_DEFAULT_REGION"], "region")
    : { text: settings.region, name: "backup.region" };
  const route = {
    region: regionOf(region, endpoint),
    web: await webOf(sources, first(["AWS_CA_BUNDLE"], "ca_bundle")),
  };
  return {
    ...route,
    endpoint,
    addressing: settings.addressing ??
      addressingOf(first(["AWS_S3_ADDRESSING_STYLE"], "s3.addressing_style")),
    credentials: (isRefused = false) => credentials.get({ ...route, isRefused }),
  };
}

function inProfile(profile: Profile, name: string): { text: string | undefined; name: string } {
  return { text: profile.values.get(name), name: `${name} in ${placeOf(profile)}` };
}

function mustBe({ name, text }: Given, allowed: string): StoreError {
  // The part of a URL before `@` may be a password, so it is hidden.
  const shown = printableText(text.replace(/[^/]*@/, "…@").slice(0, 64));
  return new StoreError(`${name} must be ${allowed}, not "${shown}"`);
}

function endpointOf(given: Given | undefined): string | undefined {
  if (given === undefined) return undefined;
  const endpoint = parseS3EndpointUrl(given.text);
  if (endpoint === null) throw mustBe(given, S3_URL_REQUIREMENT_TEXT);
  return endpoint;
}

function regionOf(given: Given | undefined, endpoint: string | undefined): string {
  if (given === undefined) return REGION_DEFAULT;
  // Without an endpoint, the region becomes part of the host name, so it is checked strictly.
  const form = endpoint === undefined ? /^[a-z0-9-]{1,63}$/i : /^[\x21-\x7e]{1,64}$/;
  if (!form.test(given.text)) throw mustBe(given, "the name of a region, as in eu-central-1");
  return endpoint === undefined ? given.text.toLowerCase() : given.text;
}

function addressingOf(given: Given | undefined): S3AddressingStyle {
  if (given === undefined) return "auto";
  const addressing = S3_ADDRESSING_STYLES.find((one) => one === given.text.toLowerCase());
  if (addressing === undefined) throw mustBe(given, `one of ${S3_ADDRESSING_STYLES.join(", ")}`);
  return addressing;
}

async function webOf(sources: S3ConfigSources, bundle: Given | undefined): Promise<WebFetch> {
  const { web, webTrusting } = sources.outside;
  if (bundle === undefined || webTrusting === undefined) return web;
  const path = expanded(sources, bundle.text);
  const what = `the certificates in ${path} (${bundle.name})`;
  const trusting = webTrusting(await readText(sources, { path, what }));
  if (trusting.ok) return trusting.value;
  throw new StoreError(`${printableText(what)} cannot be used: ${trusting.error}`);
}

/**
 * Whether values should be taken from a profile. If endpoint and credentials are given, the default
 * profile is probably about another store, and its region would be wrong for this one.
 */
function isProfileMeant({ settings, outside: { variables } }: S3ConfigSources): boolean {
  const has = (...names: string[]) => names.some((name) => variables[name] !== undefined);
  const hasEndpoint = !!settings.endpoint || has("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL");
  const hasKeys = !!settings.credentials || has("AWS_ACCESS_KEY_ID", "AWS_SHARED_CREDENTIALS_FILE");
  return has("AWS_PROFILE", "AWS_CONFIG_FILE") || !hasEndpoint || !hasKeys;
}
