/** Gets the keys of a role from AWS's default chain, which is loaded at its first use. */

import type { FetchRoleKeys, RoleKeys, RoleRequest } from "../../../base/mod.ts";

type SdkRequest = {
  readonly method: string;
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly query?: Record<string, string>;
  readonly headers: Record<string, string>;
  readonly body?: BodyInit;
};

const TIMEOUT_MS = 20_000;
const LOCAL_SERVICE = { timeout: 3_000, maxRetries: 1 };
/** No URL, so no request can be sent to it. */
const NOWHERE = "needs-instance-role";
/** Without a logger, the providers write warnings to the console. */
const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** `variables` are those of the process, without the quotes that Docker leaves around them. */
export function awsChain(variables: Readonly<Record<string, string>>): FetchRoleKeys {
  let chain: ((options: { forceRefresh: boolean }) => ReturnType<FetchRoleKeys>) | undefined;
  let web: RoleRequest["web"];
  return async (request) => {
    const { defaultProvider } = await import("@aws-sdk/credential-provider-node");
    const { AWS_ROLE_ARN: roleArn, AWS_WEB_IDENTITY_TOKEN_FILE: webIdentityTokenFile } = variables;
    if (!request.usesInstanceRole) switchOffMetadataService();
    web = request.web; // It changes with the file of `AWS_CA_BUNDLE`.
    chain ??= defaultProvider({
      ...LOCAL_SERVICE,
      ...roleArn && webIdentityTokenFile && { roleArn, webIdentityTokenFile },
      roleSessionName: variables["AWS_ROLE_SESSION_NAME"] ?? "keva",
      profile: variables["AWS_PROFILE"] ?? "default",
      ignoreCache: true,
      logger,
      // Without a region, or in the mode "auto", a client would ask the metadata service for it.
      parentClientConfig: { region: request.region },
      clientConfig: {
        defaultsMode: "standard",
        requestHandler: { handle: (sent: SdkRequest) => send(sent, web) },
      },
    });
    const keys = await chain({ forceRefresh: request.isRefused }).catch((error) => {
      throw new Error(reasonOf(error));
    });
    if (!request.isOfProfile || isOfProfile(keys)) return keys;
    chain = undefined;
    throw new Error("the profile is incomplete, or its source has no keys");
  };
}

/** If a profile is faulty, the chain goes on to the role of the container or the machine. */
function isOfProfile(keys: RoleKeys & { readonly $source?: object }): boolean {
  return Object.keys(keys.$source ?? {}).some((name) => name.startsWith("CREDENTIALS_PROFILE"));
}

/** The chain has no option for this, and a profile's `credential_source` ignores its switch. */
function switchOffMetadataService(): void {
  Deno.env.set("AWS_EC2_METADATA_DISABLED", "true");
  Deno.env.set("AWS_EC2_METADATA_SERVICE_ENDPOINT", NOWHERE);
}

function reasonOf({ message, cause }: Error): string {
  const said = (cause as Error | undefined)?.message ?? message;
  if (said.includes(NOWHERE)) return "it needs that of this EC2 instance: set backup.instance_role";
  // The errors of parsers quote the answer, which may contain keys.
  if (/JSON|Deserialization/.test(said)) return "the answer is malformed";
  return said.replace(/\s+/g, " ").slice(0, 300);
}

/** Replaces `node:https`, so that certificates and proxies are treated as for the store itself. */
async function send(request: SdkRequest, web: RoleRequest["web"]): Promise<{ response: object }> {
  const { method, protocol, hostname, port, path, query, headers, body } = request;
  const url = new URL(`${protocol}//${hostname}:${port ?? ""}${path}`);
  url.search = new URLSearchParams(query).toString();
  const init = { method, headers, signal: AbortSignal.timeout(TIMEOUT_MS), ...body && { body } };
  const answer = await web(url.href, { ...init, redirect: "manual" });
  return {
    response: {
      statusCode: answer.status,
      headers: Object.fromEntries(answer.headers),
      body: await answer.bytes(),
    },
  };
}
