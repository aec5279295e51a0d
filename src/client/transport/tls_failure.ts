/** Explains failed TLS connections, which runtimes report only in their own words. */

import { type Endpoint, endpointText } from "./endpoint.ts";
import type { CertificateFault } from "../error.ts";
import { isError } from "../runtime.ts";

type Explanation = {
  readonly message: string;
  readonly next: string;
  readonly certificateFault?: CertificateFault;
};

export type FetchError = { code?: unknown; cause?: { code?: unknown; message?: unknown } };

export type TlsFailure = Explanation & {
  /** Whether TLS failed before any part of the request was sent. */
  readonly isBefore: boolean;
};

/** The alerts that are sent only during a handshake. Others can also end an open connection. */
const HANDSHAKE_ALERT =
  /fatal alert: (HandshakeFailure|\w*Certificate\w*|UnknownCA|AccessDenied|ProtocolVersion|NoApplicationProtocol)/;

const FAILURES: readonly [reported: RegExp, explain: (where: string) => Explanation][] = [
  [
    /UnknownIssuer|BadSignature|UNABLE_TO_VERIFY_LEAF|UNABLE_TO_GET_ISSUER|SELF_SIGNED_CERT|CERT_SIGNATURE_FAILURE/,
    (where) => ({
      message: `the certificate of ${where} is not signed by a trusted CA`,
      certificateFault: "untrusted",
      next:
        "Trust the CA of the cluster: give keva its certificate by --cacert or KEVA_CACERT, and KevaClient by caFile. " +
        "If the node is still joining, wait until it has the data, which includes the CA.",
    }),
  ],
  [/not valid for (any )?name|NotValidForName|ALTNAME_INVALID/, (where) => ({
    message: `the certificate of ${where} is not valid for this name`,
    next:
      "Use a name or address of the node that is in its certificate. With the cluster's own CA, add the name to http.hosts of every node.",
  })],
  [/certificate: (certificate )?expired|CERT_HAS_EXPIRED/i, (where) => ({
    message: `the certificate of ${where} has expired`,
    certificateFault: "expired",
    next: "Renew it on the node, or set this machine's clock.",
  })],
  [/NotValidYet|not valid yet|CERT_NOT_YET_VALID/, (where) => ({
    message: `the certificate of ${where} is not valid yet`,
    next: "Check the clocks: that of this machine is behind, or that of the node is or was ahead.",
  })],
  [/CertificateRequired|CERTIFICATE_REQUIRED/, (where) => ({
    message: `${where} requires a client certificate`,
    next: "Give keva one by --cert and --key, or KEVA_CERT and KEVA_KEY.",
  })],
  [/invalid peer certificate/, (where) => ({
    message: `the certificate of ${where} is not a server certificate`,
    next: "Give the node a certificate with its name, and not that of a CA.",
  })],
  [HANDSHAKE_ALERT, (where) => ({
    message: `${where} refused the TLS handshake`,
    next: "Check that it accepts the client certificate; its log gives the reason at level debug.",
  })],
];

/** Errors that mean the answer was not TLS. After the handshake, they mean corrupted data. */
const NO_TLS = /InvalidContentType|WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG/;
const CONNECTING = /client error \(Connect\)/;
/**
 * Errors that mean a plain HTTP request got a TLS answer. That answer could be forged, but so could
 * any other without encryption.
 */
const NO_HTTP = /invalid HTTP version parsed|HPE_INVALID_CONSTANT|Malformed_HTTP_Response/;

/**
 * All that `fetch` says about a failure. Deno 2.7 says it in the message, Deno 2.9 in the message
 * of the cause, Node in the code of the cause, and Bun in the code. Empty for any other error.
 */
export function fetchErrorText(failure: unknown): string {
  if (!isError(failure)) return "";
  const { code, cause } = failure as FetchError;
  // Bun 1.3 throws a plain `Error`.
  if (failure.name !== "TypeError" && !("errno" in failure)) return "";
  return `${failure.message} ${code ?? cause?.code ?? cause?.message ?? ""}`;
}

/** Whether `fetch` could not connect because the other side hung up in the TLS handshake. */
export function isHandshakeCut(error: unknown): boolean {
  return /handshake eof|reset by peer|ECONNRESET/.test(fetchErrorText(error));
}

/** Explains a failed `fetch`. Returns null if the failure has nothing to do with TLS. */
export function tlsFailure(endpoint: Endpoint, failure: unknown): TlsFailure | null {
  const text = fetchErrorText(failure);
  const where = endpointText(endpoint);
  if (endpoint.scheme === "http") {
    if (!NO_HTTP.test(text)) return null;
    const message = `${where} does not speak plain HTTP`;
    return { message, next: `Write https://${where}.`, isBefore: true };
  }
  if (NO_TLS.test(text)) {
    const message = `${where} does not speak TLS`;
    const next =
      `Write http://${where} if the node has no TLS; otherwise check what answers there.`;
    return { message, next, isBefore: CONNECTING.test(text) };
  }
  // Bun does not say why.
  if (text.includes("EPROTO: The TLS handshake failed")) {
    const next = "Check that the node has TLS, and that it accepts the client certificate.";
    return { message: `the TLS handshake with ${where} failed`, next, isBefore: false };
  }
  const explanation = FAILURES.find(([reported]) => reported.test(text))?.[1](where);
  if (explanation === undefined) return null;
  // https://github.com/nodejs/node/issues/64144
  const hint = text.includes("ALTNAME_INVALID") && endpoint.host.includes(":")
    ? "Update Node: some versions, such as 26.4, refuse all certificates for IPv6 addresses. "
    : "";
  return { ...explanation, next: hint + explanation.next, isBefore: true };
}

/**
 * A hint for the message about a broken connection. With TLS 1.3, a node can refuse the client
 * certificate after the handshake, and some runtimes report only that the connection was closed.
 */
export function clientCertificateHint({ scheme }: Endpoint): string {
  return scheme === "https"
    ? "; perhaps the node does not accept the client certificate, as after its expiry or revocation"
    : "";
}
