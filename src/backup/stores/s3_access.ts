/**
 * How to reach an S3-compatible store. Each value comes from Keva's settings, else from the usual
 * `AWS_` environment variables, else from a profile in `~/.aws`. Values from all three sources get
 * the same checks.
 */

import {
  decodeTextFile,
  DiskError,
  parseS3EndpointUrl,
  printableText,
  type Result,
  S3_ADDRESSING_STYLES,
  S3_URL_REQUIREMENT_TEXT,
  type S3AddressingStyle,
  Secret,
  type TimeLimitedFiles,
} from "../../base/mod.ts";
import type { BucketUrlOptions } from "./s3_address.ts";
import {
  parseAwsConfigProfile,
  parseAwsCredentialsProfile,
  type ProfileValues,
} from "./s3_profile.ts";
import { StoreError } from "../store.ts";

export type S3Settings = {
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  readonly addressing?: S3AddressingStyle | undefined;
  /** The path of a file in the format of `~/.aws/credentials`. */
  readonly credentials?: string | undefined;
};

export type WebFetch = (url: string, init: RequestInit) => Promise<Response>;

/** What the process provides for reaching an S3 store: HTTP, environment variables and home. */
export type S3Environment = {
  /** A `fetch` that trusts the public certificate authorities. */
  readonly web: WebFetch;
  /** Makes a `fetch` that trusts only the authorities in a PEM text. If absent, `web` is used. */
  readonly webTrusting?: (authorities: string) => Result<WebFetch, string>;
  /** The environment variables that begin with `AWS_`. */
  readonly variables: Readonly<Record<string, string>>;
  /** The directory that contains `.aws`. */
  readonly home?: string | undefined;
};

export type S3ConfigSources = {
  readonly settings: S3Settings;
  readonly outside: S3Environment;
  readonly files: TimeLimitedFiles;
};

export type Credentials = {
  readonly accessKeyId: string;
  readonly secretAccessKey: Secret;
  readonly sessionToken?: Secret;
  /** Where the credentials come from, for messages. */
  readonly source: string;
};

export type S3ConnectionConfig = BucketUrlOptions & {
  readonly credentials: Credentials;
  readonly web: WebFetch;
};

/** A configured value, and the name of its setting or variable for error messages. */
type Given = { readonly text: string; readonly name: string };
type Profile = { readonly path: string; readonly name: string; readonly values: ProfileValues };

const REGION_DEFAULT = "us-east-1";
/** The size limit for files, which is enough for the certificates of all public authorities. */
const FILE_BYTES_MAX = 1024 * 1024;
const KEY_NAMES = ["aws_access_key_id", "aws_secret_access_key"];
/** Profile settings that get credentials from other programs or services, which Keva cannot use. */
const UNSUPPORTED = ["role_arn", "sso_session", "sso_start_url", "credential_process"];

/** Finds address and credentials. Each call rereads the files, because credentials expire. */
export async function resolveS3ConnectionConfig(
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
  return {
    endpoint,
    region: regionOf(region, endpoint),
    addressing: settings.addressing ??
      addressingOf(first(["AWS_S3_ADDRESSING_STYLE"], "s3.addressing_style")),
    credentials: credentials.value,
    web: await webOf(sources, first(["AWS_CA_BUNDLE"], "ca_bundle")),
  };
}

function inProfile(profile: Profile, name: string): { text: string | undefined; name: string } {
  return { text: profile.values.get(name), name: `${name} in ${placeOf(profile)}` };
}

function placeOf({ path, name }: Profile): string {
  return printableText(`the profile ${name} of ${path}`);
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

async function configOf(sources: S3ConfigSources): Promise<Profile | undefined> {
  const named = sources.outside.variables["AWS_CONFIG_FILE"];
  const path = named === undefined ? inHome(sources, "config") : expanded(sources, named);
  if (path === undefined) return undefined;
  const what = `the profiles in ${path}`;
  const text = await readText(sources, { path, what, isOptional: true });
  const name = profileName(sources);
  return { path, name, values: parseAwsConfigProfile(text, name) };
}

/**
 * Finds the credentials. If they were looked for in a file, its profile is returned too, because it
 * may have other values.
 */
async function credentialsOf(
  sources: S3ConfigSources,
  config: Profile | undefined,
): Promise<{ readonly value: Credentials; readonly profile?: Profile | undefined }> {
  const { settings, outside: { variables } } = sources;
  if (settings.credentials !== undefined) {
    const profile = await credentialsFile(sources, { path: settings.credentials });
    return { value: inFile(profile) ?? refuse(lacksKeys(profile)), profile };
  }
  const inVariable = (name: string) => variables[name.toUpperCase()];
  const given = credentialsIn(inVariable, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  if (given !== undefined) return { value: given };
  const named = variables["AWS_SHARED_CREDENTIALS_FILE"];
  const [half] = KEY_NAMES.filter(inVariable);
  if (half !== undefined && named === undefined) {
    const other = KEY_NAMES.find((name) => name !== half);
    refuse(`${half.toUpperCase()} is set, but ${other?.toUpperCase()} is not: set both`);
  }
  const path = named === undefined ? inHome(sources, "credentials") : expanded(sources, named);
  const isOptional = named === undefined;
  const shared = path === undefined ? path : await credentialsFile(sources, { path, isOptional });
  const value = inFile(shared) ?? inFile(config) ?? refuse(whyNone(sources, [shared, config]));
  return { value, profile: shared };
}

function whyNone(
  { outside: { variables } }: S3ConfigSources,
  [shared, config]: readonly (Profile | undefined)[],
): string {
  for (const profile of [shared, config]) {
    const way = UNSUPPORTED.find((name) => profile?.values.has(name));
    if (profile === undefined || way === undefined) continue;
    return `${placeOf(profile)} gets its credentials by ${way}, which Keva does not support: ` +
      'set the variables that "aws configure export-credentials --format env" prints';
  }
  const isNamed = variables["AWS_PROFILE"] ?? variables["AWS_SHARED_CREDENTIALS_FILE"];
  if (shared !== undefined && (isNamed || shared.values.size > 0)) return lacksKeys(shared);
  return "there are no credentials for the object storage: set AWS_ACCESS_KEY_ID and " +
    "AWS_SECRET_ACCESS_KEY, write them into ~/.aws/credentials, or name a file with " +
    "backup.credentials";
}

function lacksKeys({ path, name }: Profile): string {
  return printableText(`${path} has no ${KEY_NAMES.join(" and ")} under [${name}]`);
}

function refuse(reason: string): never {
  throw new StoreError(reason);
}

async function credentialsFile(
  sources: S3ConfigSources,
  file: Omit<File, "what">,
): Promise<Profile> {
  const what = `the credentials for the object storage in ${file.path}`;
  const name = profileName(sources);
  const values = parseAwsCredentialsProfile(await readText(sources, { ...file, what }), name);
  return { path: file.path, name, values };
}

function inFile(profile: Profile | undefined): Credentials | undefined {
  return profile && credentialsIn((name) => profile.values.get(name), placeOf(profile));
}

function credentialsIn(
  valueOf: (name: string) => string | undefined,
  source: string,
): Credentials | undefined {
  const [accessKeyId, secret] = KEY_NAMES.map(valueOf);
  if (accessKeyId === undefined || secret === undefined) return undefined;
  const token = valueOf("aws_session_token");
  // The key id and the token are sent in HTTP headers, so they must be printable ASCII.
  if (/[^\x20-\x7e]/.test(accessKeyId + (token ?? ""))) {
    refuse(`the key id or the session token has characters other than ASCII: check ${source}`);
  }
  return {
    accessKeyId,
    secretAccessKey: new Secret(secret),
    ...token !== undefined && { sessionToken: new Secret(token) },
    source,
  };
}

function profileName({ outside: { variables } }: S3ConfigSources): string {
  return variables["AWS_PROFILE"] ?? "default";
}

function inHome({ outside: { home } }: S3ConfigSources, name: string): string | undefined {
  return home === undefined ? undefined : `${home}/.aws/${name}`;
}

/** Expands `~`, because paths from systemd, Docker or a profile have not passed through a shell. */
function expanded({ outside: { home } }: S3ConfigSources, path: string): string {
  return home !== undefined && path.startsWith("~/") ? home + path.slice(1) : path;
}

type File = {
  readonly path: string;
  /** What error messages call the file. */
  readonly what: string;
  /** An optional file counts as empty if it is missing, or hidden by systemd's `ProtectHome`. */
  readonly isOptional?: boolean;
};

async function readText({ files }: S3ConfigSources, file: File): Promise<string> {
  const unusable = (reason: string) =>
    refuse(`${printableText(file.what)} cannot be used: ${reason}`);
  try {
    const text = decodeTextFile(await files.read(file.path, FILE_BYTES_MAX));
    return text.ok ? text.value : unusable(text.error);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    const isAbsent = error.code === "missing" || error.code === "denied" ||
      /not a directory/i.test(error.reason); // the home of a service may be /dev/null
    return file.isOptional && isAbsent ? "" : unusable(error.reason);
  }
}
