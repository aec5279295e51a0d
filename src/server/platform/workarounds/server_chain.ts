/**
 * Keeps the CAs of clients out of the chain that a server sends. Deno appends them all, and clients
 * refuse a chain that is too long.
 */

import type { Server } from "node:tls";

/** Only versions that are known to have the defect, since any other would then trust no client. */
const AFFECTED = /^2\.(8\.\d+|9\.(\d|1[01]))$/;

type Internals = { readonly _sharedCreds: { readonly context: { readonly ca?: unknown } } };

/**
 * Call this whenever the server has got a context. For each connection, Deno takes the list of CAs
 * and reads it twice: first for the chain, and then to verify the client. So each list is blank the
 * first time. That also keeps `getPeerCertificate` from parsing all CAs.
 */
export function sendOnlyOwnChain(server: Server, ca: string | undefined): void {
  if (ca === undefined || !AFFECTED.test(Deno.version.deno)) return;
  const newList = (): string[] => {
    let reads = 0;
    return Object.defineProperty([], 0, { get: () => reads++ === 0 ? "" : ca });
  };
  const { context } = (server as unknown as Internals)._sharedCreds;
  Object.defineProperty(context, "ca", { enumerable: true, get: newList });
}
