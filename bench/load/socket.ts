/** Connections from a chosen loopback address, which `Deno.connect` cannot make. */

import { once } from "node:events";
import net from "node:net";
import tls from "node:tls";

export type Socket = Pick<Deno.Conn, "read" | "write" | "close">;

/** Uses TLS if it gets the certificate of an authority. It then receives even if nobody reads. */
export async function connectFrom(from: string, port: number, ca?: string): Promise<Socket> {
  const host = "127.0.0.1";
  const tcp = net.connect({ host, port, localAddress: from }).on("error", () => {});
  await once(tcp, "connect");
  tcp.setNoDelay(true);
  const socket = ca === undefined ? tcp : tls.connect({ socket: tcp, host, ca });
  if (socket !== tcp) await once(socket.on("error", () => {}), "secureConnect");
  const chunks: AsyncIterator<Uint8Array> = socket[Symbol.asyncIterator]();
  let rest: Uint8Array | undefined;
  return {
    async read(buffer) {
      if (!rest?.length) rest = (await chunks.next()).value;
      if (rest === undefined) return null;
      const part = rest.subarray(0, buffer.length);
      buffer.set(part);
      rest = rest.subarray(part.length);
      return part.length;
    },
    write: (bytes) =>
      new Promise((resolve, reject) =>
        socket.write(bytes, (error) => error ? reject(error) : resolve(bytes.length))
      ),
    close: () => void socket.destroy(),
  };
}
