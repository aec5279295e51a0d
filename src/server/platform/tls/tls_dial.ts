/** Dials TLS for HTTP/2, with given authorities and an optional client certificate. */

import {
  type Address,
  type Connection,
  type Network,
  NetworkError,
  ok,
  type Result,
  type TlsClientSettings,
} from "../../../base/mod.ts";
import { withTimeout } from "../calls.ts";
import { TcpConnection, withNetworkErrors } from "../net/network.ts";
import { type DenoTlsOptions, denoTlsOptions } from "./tls_fetch.ts";

/** Deno has one class for all errors of TLS, so only their messages tell them apart. */
export const NOT_TLS = /corrupt message/;

const TLS_FAILURES: readonly (readonly [RegExp, string])[] = [
  [/UnknownIssuer|BadSignature/, "its certificate is not signed by the given CA"],
  [
    /alert: .*(Certificate|UnknownCA)/,
    "it needs a client certificate of a CA that it trusts",
  ],
  [NOT_TLS, "it does not speak TLS"],
];

/** Returns a function that dials with TLS, or which certificate or key is invalid. */
export function tlsDialer(
  trust: TlsClientSettings & { readonly authorities: string },
): Result<Network["dial"], string> {
  const tls = denoTlsOptions(trust);
  if (!tls.ok) return tls;
  return ok((address, timeoutMs) =>
    withNetworkErrors(address, () => dial(address, timeoutMs, tls.value))
  );
}

/** Connects. The TLS handshake happens in the first read or write, outside of `timeoutMs`. */
async function dial(address: Address, timeoutMs: number, tls: DenoTlsOptions): Promise<Connection> {
  // `Deno.connectTls` has no abort signal, but unlike `startTls` it takes a client certificate.
  const { host: hostname, port } = address;
  const dialing = Deno.connectTls({ hostname, port, alpnProtocols: ["h2"], ...tls });
  try {
    const connection = await withTimeout(
      dialing,
      timeoutMs,
      `no answer within ${timeoutMs / 1000} s`,
    );
    return new TcpConnection(connection, reworded);
  } catch (error) {
    dialing.then((late) => late.close(), () => {});
    throw error;
  }
}

/** Turns a TLS error of Deno into a NetworkError that says what is wrong. */
function reworded(error: unknown): unknown {
  if (!(error instanceof Deno.errors.InvalidData)) return error;
  const [, says] = TLS_FAILURES.find(([pattern]) => pattern.test(error.message)) ?? [];
  return new NetworkError("other", says ?? `TLS has failed: ${error.message}`);
}
