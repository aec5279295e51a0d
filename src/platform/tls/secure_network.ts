/**
 * The SecureNetwork port. The code for TLS and certificates is loaded only when there is a key.
 * Commands, and nodes without keys, save the memory and the time.
 */

import type { SecureNetwork } from "../../base/mod.ts";

export const secureNetwork: SecureNetwork = {
  as: (privateKeyPem) => {
    const endpoint = import("./tls_endpoint.ts").then(({ TlsEndpoint }) =>
      new TlsEndpoint(privateKeyPem)
    );
    return {
      listen: async (address, options) => (await endpoint).listen(address, options),
      use: async (pem) => (await endpoint).use(pem),
      dial: async (address, timeoutMs, key) => (await endpoint).dial(address, timeoutMs, key),
    };
  },
};
