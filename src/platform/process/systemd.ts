/** The readiness notification of systemd (`Type=notify`): a datagram to a Unix socket. */

import type { Log } from "../../base/mod.ts";

type UnixAddress = { readonly transport: "unixpacket"; readonly path: string };

/** `Deno.listenDatagram` needs `--unstable-net`, so it is missing from Deno's stable types. */
type WithDatagrams = {
  listenDatagram(address: UnixAddress): {
    send(bytes: Uint8Array, to: UnixAddress): Promise<number>;
    close(): void;
  };
};

export async function notifyReady(log: Log): Promise<void> {
  const socket = Deno.env.get("NOTIFY_SOCKET");
  if (!socket) return;
  try {
    await send("READY=1", socket);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    log.warn("cannot tell systemd that the node is ready; use Type=exec", { socket, reason });
  }
}

async function send(text: string, path: string): Promise<void> {
  // Deno cannot use abstract socket addresses. systemd itself always gives a path.
  if (!path.startsWith("/")) throw new Error("only a socket with a path is supported");
  // The runtime has no unbound sockets, so the sender needs a path too.
  const directory = await Deno.makeTempDir({ prefix: "keva-" });
  try {
    const transport = "unixpacket";
    const sender = (Deno as unknown as WithDatagrams)
      .listenDatagram({ transport, path: `${directory}/notify` });
    await sender.send(new TextEncoder().encode(text), { transport, path })
      .finally(() => sender.close());
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}
