/** What configures access to an S3 store: settings, variables, and the files that they name. */

import {
  decodeTextFile,
  DiskError,
  type FetchRoleKeys,
  printableText,
  type Result,
  type RoleRequest,
  type TimeLimitedFiles,
} from "../../../base/mod.ts";
import type { S3AddressingStyle } from "../../../model/mod.ts";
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
  /** Whether the metadata service of the machine may be asked for keys. */
  readonly usesInstanceRole?: boolean | undefined;
};

export type WebFetch = RoleRequest["web"];

/** What the process provides for reaching an S3 store: HTTP, environment variables and home. */
export type S3Environment = {
  /** A `fetch` that trusts the public certificate authorities. */
  readonly web: WebFetch;
  /** Makes a `fetch` that trusts only the authorities in a PEM text. If absent, `web` is used. */
  readonly webTrusting?: (authorities: string) => Result<WebFetch, string>;
  /** If absent, roles cannot be used. */
  readonly fetchRoleKeys?: FetchRoleKeys;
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

export type Profile = {
  readonly path: string;
  readonly name: string;
  readonly values: ProfileValues;
};

/** The size limit for files, which is enough for the certificates of all public authorities. */
const FILE_BYTES_MAX = 1024 * 1024;

export function placeOf({ path, name }: Profile): string {
  return printableText(`the profile ${name} of ${path}`);
}

export async function configOf(sources: S3ConfigSources): Promise<Profile | undefined> {
  const name = profileName(sources);
  const named = sources.outside.variables["AWS_CONFIG_FILE"];
  const path = named === undefined ? inHome(sources, "config") : expanded(sources, named);
  if (path === undefined) return undefined;
  const what = `the profiles in ${path}`;
  const text = await readText(sources, { path, what, isOptional: true });
  return { path, name, values: parseAwsConfigProfile(text, name) };
}

export function refuse(reason: string): never {
  throw new StoreError(reason);
}

export async function credentialsFile(
  sources: S3ConfigSources,
  file: Omit<File, "what">,
): Promise<Profile> {
  const name = profileName(sources);
  const what = `the credentials for the object storage in ${file.path}`;
  const values = parseAwsCredentialsProfile(await readText(sources, { ...file, what }), name);
  return { path: file.path, name, values };
}

function profileName({ outside: { variables } }: S3ConfigSources): string {
  return variables["AWS_PROFILE"] ?? "default";
}

export function inHome({ outside: { home } }: S3ConfigSources, name: string): string | undefined {
  return home === undefined ? undefined : `${home}/.aws/${name}`;
}

/** Expands `~`, because paths from systemd, Docker or a profile have not passed through a shell. */
export function expanded({ outside: { home } }: S3ConfigSources, path: string): string {
  return home !== undefined && path.startsWith("~/") ? home + path.slice(1) : path;
}

type File = {
  readonly path: string;
  /** What error messages call the file. */
  readonly what: string;
  /** An optional file counts as empty if it is missing, or hidden by systemd's `ProtectHome`. */
  readonly isOptional?: boolean;
};

export async function readText({ files }: S3ConfigSources, file: File): Promise<string> {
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
