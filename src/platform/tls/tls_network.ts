/**
 * The TlsNetwork port. The code for listening and for `faults` is loaded on demand. Commands, and
 * nodes without TLS, save the memory and the time.
 */

import { err, type TlsNetwork } from "../../base/mod.ts";
import { checkAuthorities, checkPair } from "./tls_credentials.ts";

export const tlsNetwork: TlsNetwork = {
  check: ({ certificate, privateKey, clientAuthorities }) => {
    const fault = clientAuthorities === undefined ? null : checkAuthorities(clientAuthorities);
    return fault === null
      ? checkPair(certificate, privateKey)
      : err(`the authority of clients: ${fault}`);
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
