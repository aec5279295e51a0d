/**
 * Chooses the credentials for an S3 store: fixed keys if there are any, and else a role. Fixed keys
 * are not left to AWS's providers, which prefer `AWS_PROFILE` to keys in variables, and read files
 * without a time limit.
 */

import { printableText, type RoleKeys, type RoleRoute, Secret } from "../../../base/mod.ts";
import { findRole } from "./s3_roles.ts";
import {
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
  /** The present keys. `refusedId` names a key that the store has refused. */
  get(route: RoleRoute, refusedId?: string): Promise<Credentials>;
  /** The profile in the file of credentials, if that was read. It may have other values too. */
  readonly profile?: Profile | undefined;
};

const KEY_NAMES = ["aws_access_key_id", "aws_secret_access_key"];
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
  const role = await findRole(sources, shared);
  if (role === undefined) {
    const isMeant = variables["AWS_PROFILE"] ?? named ?? shared?.values.size;
    refuse(shared !== undefined && isMeant ? lacksKeys(shared) : NONE);
  }
  return {
    profile: shared,
    async get({ region, web }, refusedId) {
      const { fetchRoleKeys = refuse(NONE) } = sources.outside;
      const fetchKeys = async (signal: AbortSignal) =>
        fetchRoleKeys(await role.request(), {
          region,
          web: (url, init) => web(url, { ...init, signal }),
        });
      return checked(
        await sources.roleKeys.keysOf({ name: role.name, fetchKeys }, refusedId),
        role.name,
      );
    },
  };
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
