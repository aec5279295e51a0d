/**
 * The two ports for TLS: TlsNetwork for clients, who check the server's name, and SecureNetwork for
 * links between nodes, which check one pinned key. Most of their code is loaded on demand, which
 * saves memory and start-up time where TLS is not used.
 */

import {
  err,
  type SecureEndpoint,
  type SecureNetwork,
  type TlsNetwork,
} from "../../../base/mod.ts";
import { checkAuthorities, checkCertificateAndKey } from "./tls_credentials.ts";

export const tlsNetwork: TlsNetwork = {
  check: ({ certificate, privateKey, clientAuthorities }) => {
    const fault = clientAuthorities === undefined ? null : checkAuthorities(clientAuthorities);
    return fault === null
      ? checkCertificateAndKey(certificate, privateKey)
      : err(`the CA of clients: ${fault}`);
  },
  checkAuthorities,
  faults: async (certificate, use) => {
    const { certificateFaults } = await import("./certificate_faults.ts");
    return certificateFaults(certificate, use);
  },
  listen: async (address, options) => {
    const { listenForClients } = await import("./tls_listener.ts");
    return await listenForClients(address, options);
  },
};

export const secureNetwork: SecureNetwork = {
  as: (privateKeyPem) => {
    // Creating the endpoint starts to compute keys, which nobody would wait for until it is used.
    let created: Promise<SecureEndpoint> | undefined;
    const endpoint = () =>
      created ??= import("./tls_endpoint.ts").then(({ TlsEndpoint }) =>
        new TlsEndpoint(privateKeyPem)
      );
    return {
      listen: async (address, options) => (await endpoint()).listen(address, options),
      use: async (pem) => (await endpoint()).use(pem),
      dial: async (address, timeoutMs, key) => (await endpoint()).dial(address, timeoutMs, key),
    };
  },
};
