/**
 * Gets the keys of a role from one of AWS's providers, which is loaded at its first use. Their
 * default chain is not used, because it ends by asking the machine's metadata service.
 */

import type { RoleKeys, RoleRequest, RoleRoute } from "../../../base/mod.ts";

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

const LOCAL_SERVICE = { timeout: 3_000, maxRetries: 1 };
/** Without a logger, the providers write warnings to the console. */
const logger = { debug() {}, info() {}, warn() {}, error() {} };

export async function fetchRoleKeys(request: RoleRequest, route: RoleRoute): Promise<RoleKeys> {
  const { expiration, ...keys } = await ask(request, route);
  return { ...keys, expiresAtMs: expiration?.getTime() };
}

async function ask(
  request: RoleRequest,
  { region, web }: RoleRoute,
): Promise<RoleKeys & { readonly expiration?: Date }> {
  // Without a region, or in the mode "auto", a client would ask the metadata service where it runs.
  const clients = {
    logger,
    parentClientConfig: { region },
    clientConfig: {
      defaultsMode: "standard",
      requestHandler: { handle: (sent: SdkRequest) => send(sent, web) },
    },
  } as const;
  switch (request.kind) {
    case "webIdentity": {
      const { fromWebToken } = await import("@aws-sdk/credential-provider-web-identity");
      const { arn: roleArn, token: webIdentityToken, session: roleSessionName } = request;
      return await fromWebToken({ ...clients, roleArn, webIdentityToken, roleSessionName })();
    }
    case "profile": {
      const { fromIni } = await import("@aws-sdk/credential-provider-ini");
      const callerClientConfig = { region: () => Promise.resolve(region) };
      return await fromIni({ ...clients, profile: request.name, ignoreCache: true })({
        callerClientConfig,
      });
    }
    case "container": {
      const { fromHttp } = await import("@aws-sdk/credential-provider-http");
      return await fromHttp({ ...LOCAL_SERVICE, logger })();
    }
    case "instance": {
      const { fromInstanceMetadata } = await import("@smithy/credential-provider-imds");
      return await fromInstanceMetadata({ ...LOCAL_SERVICE, logger })();
    }
  }
}

/** Replaces `node:https`, so that certificates and proxies are treated as for the store itself. */
async function send(request: SdkRequest, web: RoleRoute["web"]): Promise<{ response: object }> {
  const { method, protocol, hostname, port, path, query, headers, body } = request;
  const url = new URL(`${protocol}//${hostname}:${port ?? ""}${path}`);
  url.search = new URLSearchParams(query).toString();
  const answer = await web(url.href, { method, headers, redirect: "manual", ...body && { body } });
  return {
    response: {
      statusCode: answer.status,
      headers: Object.fromEntries(answer.headers),
      body: await answer.bytes(),
    },
  };
}
