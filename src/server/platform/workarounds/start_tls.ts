/** Workarounds for `Deno.startTls`, which can neither cancel a handshake nor show a certificate. */

import { type Address, NetworkError } from "../../../base/mod.ts";
import { withTimeout } from "../calls.ts";
import { makeSocketSafeToDestroy } from "./sockets.ts";

/**
 * Rejects unless a handshake is finished in time. The runtime cannot close a connection of
 * `Deno.startTls` during its handshake, so each attempt to reach a frozen node would keep a file
 * descriptor. This probe uses `node:tls`, which can be closed. It verifies nothing and sends no
 * data.
 */
export async function probeTls({ host, port }: Address, timeoutMs: number): Promise<void> {
  const { connect } = await import("node:tls");
  const socket = connect({ host, port, rejectUnauthorized: false });
  makeSocketSafeToDestroy(socket);
  // Only a timeout rejects. Other failures are left for the real connection to report.
  const ended = new Promise((resolve) => socket.on("secureConnect", resolve).on("close", resolve));
  await withTimeout(ended, timeoutMs, `no answer within ${Math.round(timeoutMs)} ms`).finally(() =>
    socket.destroy()
  );
}

/** The certificate of the other side, as DER. The runtime has no public function for this. */
export function peerCertificateOf(tls: Deno.TlsConn): Uint8Array {
  type Keyed<T> = Readonly<Record<symbol, T>>;
  const runtime = Deno as unknown as Keyed<{ getPeerCertificate: symbol }> & { internal: symbol };
  const method = runtime[runtime.internal]?.getPeerCertificate as symbol;
  const shown = (tls as unknown as Keyed<() => { raw: Uint8Array } | null>)[method]?.();
  if (shown) return shown.raw;
  throw new NetworkError("other", `Deno ${Deno.version.deno} does not show its certificate`);
}
