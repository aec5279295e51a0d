/** `fetch` with TLS, for given authorities and with an optional client certificate. */

import { err, ok, type Result, type TlsClientSettings } from "../../../base/mod.ts";
import {
  certificatesOnly,
  checkAuthorities,
  checkCertificateAndKey,
  privateKeyOnly,
} from "./tls_credentials.ts";

/** Authorities and client certificate in the form that the runtime takes. */
export type DenoTlsOptions = {
  readonly caCerts: string[];
  readonly cert?: string;
  readonly key?: string;
};

/** Returns a `fetch` with these TLS settings, or which certificate or key is invalid. */
export function tlsFetch(trust: TlsClientSettings): Result<typeof fetch, string> {
  const tls = denoTlsOptions(trust);
  if (!tls.ok) return tls;
  const client = Deno.createHttpClient(tls.value);
  return ok((input, init) => fetch(input, { ...init, client }));
}

export function denoTlsOptions(
  { authorities, own }: TlsClientSettings,
): Result<DenoTlsOptions, string> {
  const fault = authorities === undefined ? null : checkAuthorities(authorities);
  if (fault !== null) return err(`the CA: ${fault}`);
  const pair = own && checkCertificateAndKey(own.certificate, own.privateKey);
  if (pair?.ok === false) return err(`the certificate of this client: ${pair.error}`);
  return ok({
    caCerts: authorities === undefined ? [] : [certificatesOnly(authorities)],
    ...own && { cert: certificatesOnly(own.certificate), key: privateKeyOnly(own.privateKey) },
  });
}
