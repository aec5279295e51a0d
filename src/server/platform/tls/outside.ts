/** Access to backup stores on the internet: trusted authorities, and the variables of AWS. */

import { cleanVariables, err, type FetchRoleKeys, ok, type Result } from "../../../base/mod.ts";
import { awsChain } from "./aws_roles.ts";
import { certificatesIn, certificatesOnly } from "./tls_credentials.ts";
import { nodeTls } from "../built_ins.ts";

type WebFetch = (url: string, init: RequestInit) => Promise<Response>;

export type S3FetchAndEnvironment = {
  /** `fetch` with the public certificate authorities, which Keva otherwise does not trust. */
  readonly web: WebFetch;
  /** Returns a `fetch` that trusts only these authorities (PEM), or why they are invalid. */
  readonly webTrusting: (authorities: string) => Result<WebFetch, string>;
  readonly fetchRoleKeys: FetchRoleKeys;
  readonly variables: Readonly<Record<string, string>>;
  readonly home: string | undefined;
};

export function s3FetchAndEnvironment(): S3FetchAndEnvironment {
  const env = Deno.env.toObject();
  const variables = cleanVariables(Object.fromEntries(
    Object.entries(env).filter(([name]) => name.startsWith("AWS_")),
  ));
  // The HTTP clients are cached, so that their connections are reused.
  let standard: WebFetch | undefined;
  let last: { readonly authorities: string; readonly web: WebFetch } | undefined;
  return {
    variables,
    fetchRoleKeys: awsChain(variables),
    home: env["HOME"] || env["USERPROFILE"] || undefined,
    web: async (url, init) =>
      await (standard ??= trusting([...nodeTls().rootCertificates]))(url, init),
    webTrusting: (authorities) => {
      if (last?.authorities === authorities) return ok(last.web);
      const web = trustingOnly(authorities);
      if (web.ok) last = { authorities, web: web.value };
      return web;
    },
  };
}

/**
 * Returns a `fetch` that trusts `caCerts`. `node:https` would also accept a server certificate that
 * is marked as an authority, but is not used, because in Deno it accepts forged ones too.
 */
function trusting(caCerts: string[]): WebFetch {
  const client = Deno.createHttpClient({ caCerts });
  return (url, init) => fetch(url, { ...init, client });
}

/** Trusts only `authorities`. They are not checked strictly, as a system's bundle has oddities. */
function trustingOnly(authorities: string): Result<WebFetch, string> {
  const certificates = certificatesOnly(authorities);
  const found = certificates === "" ? certificatesIn(authorities) : undefined;
  if (found?.ok === false) return found;
  try {
    return ok(trusting([certificates]));
  } catch (error) {
    return err((error as Error).message);
  }
}
