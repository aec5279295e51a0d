/** Access to stores of others on the internet. */

import { rootCertificates } from "node:tls";
import { err, ok, readVariables, type Result } from "../base/mod.ts";
import { certificatesIn, certificatesOnly } from "./tls_credentials.ts";

type WebFetch = (url: string, init: RequestInit) => Promise<Response>;

export type Outside = {
  /** `fetch` with the public certificate authorities, which the program otherwise does not trust. */
  readonly web: WebFetch;
  /** `fetch` with the certificates in this PEM text instead, or what is wrong with them. */
  readonly webTrusting: (authorities: string) => Result<WebFetch, string>;
  readonly variables: Readonly<Record<string, string>>;
  readonly home: string | undefined;
};

export function outside(): Outside {
  const env = Deno.env.toObject();
  const variables = readVariables(Object.fromEntries(
    Object.entries(env).filter(([name]) => name.startsWith("AWS_")),
  ));
  /** Kept, so that its connections are used again. */
  let last: { readonly authorities: string; readonly web: WebFetch } | undefined;
  return {
    variables,
    home: env["HOME"] || env["USERPROFILE"] || undefined,
    web: trusting(() => [...rootCertificates]),
    webTrusting: (authorities) => {
      if (last?.authorities === authorities) return ok(last.web);
      const found = certificatesIn(authorities);
      if (!found.ok) return err(found.error);
      last = { authorities, web: trusting(() => [certificatesOnly(authorities)]) };
      return ok(last.web);
    },
  };
}

/**
 * Not by `node:https`, although that accepts a server whose certificate is marked as an authority:
 * in this runtime it accepts forged certificates too.
 */
function trusting(authorities: () => string[]): WebFetch {
  let client: Deno.HttpClient | undefined;
  return async (url, init) => {
    client ??= Deno.createHttpClient({ caCerts: authorities() });
    return await fetch(url, { ...init, client });
  };
}
