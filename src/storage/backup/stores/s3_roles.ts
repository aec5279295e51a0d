/** Finds the role that a profile, variables or a setting name, in the order of AWS's own tools. */

import { printableText, type RoleRequest } from "../../../base/mod.ts";
import {
  configOf,
  credentialsFile,
  expanded,
  placeOf,
  type Profile,
  readText,
  refuse,
  type S3ConfigSources,
} from "./s3_sources.ts";

type FoundRole = {
  /** What messages call the role. */
  readonly name: string;
  request(): RoleRequest | Promise<RoleRequest>;
};

const ROLE_SETTINGS = ["role_arn", "sso_session", "sso_start_url", "credential_process"];
const CONTAINER_URL = "AWS_CONTAINER_CREDENTIALS_FULL_URI";

/** `shared` is the chosen profile in the file of credentials. */
export async function findRole(
  sources: S3ConfigSources,
  shared: Profile | undefined,
): Promise<FoundRole | undefined> {
  const { variables } = sources.outside;
  const profiles = [shared, await configOf(sources)].filter((one) => !!one);
  const profile = profiles.find(({ values }) => ROLE_SETTINGS.some((name) => values.has(name)));
  if (profile !== undefined) {
    await checkProfiles(sources, { first: profile.name, path: shared?.path });
    return { name: placeOf(profile), request: () => ({ kind: "profile", name: profile.name }) };
  }
  // A mistyped profile must not lead to another identity.
  if (variables["AWS_PROFILE"] && profiles.every(({ values }) => values.size === 0)) {
    return undefined;
  }
  return webIdentity(sources) ?? containerRole(sources) ?? instanceRole(sources);
}

function webIdentity(sources: S3ConfigSources): FoundRole | undefined {
  const {
    AWS_WEB_IDENTITY_TOKEN_FILE: file,
    AWS_ROLE_ARN: arn,
    AWS_ROLE_SESSION_NAME: session = "keva",
  } = sources.outside.variables;
  if (file === undefined) return undefined;
  if (arn === undefined) {
    refuse("AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not: set both");
  }
  const token = {
    path: expanded(sources, file),
    what: `the token in ${file} (AWS_WEB_IDENTITY_TOKEN_FILE)`,
  };
  return {
    name: printableText(`the role ${arn}`),
    // The file is read for each renewal, because Kubernetes replaces the token.
    request: async () => ({
      kind: "webIdentity",
      arn,
      session,
      token: (await readText(sources, token)).trim(),
    }),
  };
}

function containerRole({ outside: { variables } }: S3ConfigSources): FoundRole | undefined {
  const name = ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", CONTAINER_URL].find((one) =>
    variables[one]
  );
  if (name === undefined) return undefined;
  // This provider can only use `node:https`, whose check of certificates is unreliable in Deno.
  if (name === CONTAINER_URL && URL.parse(variables[name] ?? "")?.protocol !== "http:") {
    refuse(`${name} must be the http:// address of an agent on this machine, as on EKS and ECS`);
  }
  return { name: `the role of the container in ${name}`, request: () => ({ kind: "container" }) };
}

function instanceRole(
  { settings, outside: { variables } }: S3ConfigSources,
): FoundRole | undefined {
  if (!settings.usesInstanceRole) return undefined;
  if ((variables["AWS_EC2_METADATA_DISABLED"] ?? "false").toLowerCase() !== "false") {
    refuse(
      "backup.instance_role is set, but AWS_EC2_METADATA_DISABLED forbids it: remove one of them",
    );
  }
  return { name: "the role of this EC2 instance", request: () => ({ kind: "instance" }) };
}

/** Follows `source_profile` as the provider will, and refuses the sources that it must not use. */
async function checkProfiles(
  sources: S3ConfigSources,
  { first, path }: { readonly first: string; readonly path: string | undefined },
): Promise<void> {
  const names = new Set([first]);
  for (const name of names) {
    const shared = path === undefined
      ? path
      : await credentialsFile(sources, { path, name, isOptional: true });
    for (const profile of [shared, await configOf(sources, name)].filter((one) => !!one)) {
      const [{ values }, where] = [profile, placeOf(profile)];
      // Keva gives up the permission to start programs.
      if (values.has("credential_process")) {
        refuse(
          `${where} gets its credentials by credential_process, which Keva does not support: ` +
            'set the variables that "aws configure export-credentials --format env" prints',
        );
      }
      const source = values.get("credential_source");
      if (source === "Ec2InstanceMetadata" && !instanceRole(sources)) {
        refuse(`${where} needs the role of this EC2 instance: set backup.instance_role`);
      }
      if (source === "EcsContainer" && !containerRole(sources)) {
        refuse(`${where} needs the role of a container: set ${CONTAINER_URL}`);
      }
      names.add(values.get("source_profile") ?? name);
    }
  }
}
