/**
 * Chooses the credentials for an S3 store: fixed keys if there are any, and else the role that AWS's
 * chain finds. CONTRIBUTING.md says why fixed keys are not left to that chain.
 */

import { printableText, type RoleKeys, type RoleRequest, Secret } from "../../../base/mod.ts";
import {
  configOf,
  credentialsFile,
  expanded,
  inHome,
  placeOf,
  type Profile,
  refuse,
  type S3ConfigSources,
} from "./s3_sources.ts";

export type Credentials = {
  readonly accessKeyId: string;
  readonly secretAccessKey: Secret;
  readonly sessionToken?: Secret;
  /** Where the credentials come from, for messages. */
  readonly source: string;
};

type Found = {
  get(request: Omit<RoleRequest, "usesInstanceRole" | "isOfProfile">): Promise<Credentials>;
  /** The profile in the file of credentials, if that was read. It may have other values too. */
  readonly profile?: Profile | undefined;
};

const KEY_NAMES = ["aws_access_key_id", "aws_secret_access_key"];
const ROLE_SETTINGS = [
  ...["role_arn", "source_profile", "credential_source", "web_identity_token_file"],
  ...["sso_session", "sso_start_url", "sso_role_name", "login_session"],
];
const CONTAINER_URL = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const NONE = "there are no credentials for the object storage: set AWS_ACCESS_KEY_ID and " +
  "AWS_SECRET_ACCESS_KEY, write them into ~/.aws/credentials, name a file with " +
  "backup.credentials (for a restore: KEVA_BACKUP_CREDENTIALS), " +
  "or on EC2 set backup.instance_role (KEVA_BACKUP_INSTANCE_ROLE=true)";

/** Finds out where the credentials come from, without sending a request. */
export async function credentialsOf(
  sources: S3ConfigSources,
  config: Profile | undefined,
): Promise<Found> {
  const { settings, outside: { variables } } = sources;
  if (settings.credentials !== undefined) {
    const profile = await credentialsFile(sources, { path: settings.credentials });
    return fixed(inFile(profile) ?? refuse(lacksKeys(profile)), profile);
  }
  const inVariable = (name: string) => variables[name.toUpperCase()];
  const given = credentialsIn(inVariable, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  if (given !== undefined) return fixed(given);
  const named = variables["AWS_SHARED_CREDENTIALS_FILE"];
  const [half] = KEY_NAMES.filter(inVariable);
  if (half !== undefined && named === undefined) {
    const other = KEY_NAMES.find((name) => name !== half);
    refuse(`${half.toUpperCase()} is set, but ${other?.toUpperCase()} is not: set both`);
  }
  const path = named === undefined ? inHome(sources, "credentials") : expanded(sources, named);
  const isOptional = named === undefined;
  const shared = path === undefined ? path : await credentialsFile(sources, { path, isOptional });
  const stored = inFile(shared) ?? inFile(config);
  if (stored !== undefined) return fixed(stored, shared);
  const profiles = [shared, await configOf(sources)].filter((one) => !!one);
  const role = expectedRole(sources, profiles);
  if (role === undefined) {
    const isMeant = variables["AWS_PROFILE"] ?? named ?? shared?.values.size;
    refuse(shared !== undefined && isMeant ? lacksKeys(shared) : NONE);
  }
  return {
    profile: shared,
    async get(request) {
      const { fetchRoleKeys = refuse(NONE) } = sources.outside;
      const keys = await fetchRoleKeys({
        ...request,
        usesInstanceRole: !!settings.usesInstanceRole,
        isOfProfile: profiles.some(namesRole),
      })
        .catch(({ message }) => {
          const failure = printableText(`cannot get credentials for ${role} (${message})`);
          refuse(`${failure}: check the role and its service`);
        });
      return checked(keys, role);
    },
  };
}

/**
 * What messages call the role that AWS's chain will try first, if any. The chain itself cannot tell
 * without sending requests, which `keva check-config` must not do.
 */
function expectedRole(
  { settings, outside: { variables } }: S3ConfigSources,
  profiles: readonly Profile[],
): string | undefined {
  const { AWS_PROFILE, AWS_ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE, [CONTAINER_URL]: url } =
    variables;
  // The chain would use `node:https`, whose check of certificates is unreliable in Deno.
  if (url && URL.parse(url)?.protocol !== "http:") {
    refuse(`${CONTAINER_URL} must be the http:// address of an agent on this machine`);
  }
  for (const profile of profiles) {
    if (namesRole(profile)) return placeOf(profile);
    // Keva gives up the permission to start programs.
    if (profile.values.has("credential_process")) {
      refuse(
        `${placeOf(profile)} gets its credentials by credential_process, which Keva does not ` +
          'support: set the variables that "aws configure export-credentials --format env" prints',
      );
    }
  }
  // A mistyped profile or a forgotten variable must not lead to another identity.
  if (AWS_PROFILE && profiles.every(({ values }) => values.size === 0)) return undefined;
  if (AWS_WEB_IDENTITY_TOKEN_FILE) {
    if (AWS_ROLE_ARN) return printableText(`the role ${AWS_ROLE_ARN}`);
    refuse("AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not: set both");
  }
  if (url || variables["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"]) {
    return "the role of this container";
  }
  if (!settings.usesInstanceRole) return undefined;
  if ((variables["AWS_EC2_METADATA_DISABLED"] ?? "false") === "false") {
    return "the role of this EC2 instance";
  }
  refuse(
    "backup.instance_role is set, but AWS_EC2_METADATA_DISABLED forbids it: remove one of them",
  );
}

function namesRole({ values }: Profile): boolean {
  return ROLE_SETTINGS.some((name) => values.has(name));
}

function fixed(credentials: Credentials, profile?: Profile): Found {
  return { get: () => Promise.resolve(credentials), profile };
}

function lacksKeys({ path, name }: Profile): string {
  return printableText(`${path} has no ${KEY_NAMES.join(" and ")} under [${name}]`);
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
  return checked({
    accessKeyId,
    secretAccessKey: secret,
    sessionToken: valueOf("aws_session_token"),
  }, source);
}

function checked(
  { accessKeyId, secretAccessKey: secret, sessionToken: token }: RoleKeys,
  source: string,
): Credentials {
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
