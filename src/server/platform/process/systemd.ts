/** What systemd learns from a process: when it is ready (`Type=notify`), and the levels of its lines. */

import type { Log } from "../../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";
import type { LogLevel } from "./log.ts";

/** The priorities of syslog. */
const PRIORITIES: Record<LogLevel, number> = { debug: 7, info: 6, warn: 4, error: 3 };

type UnixAddress = { readonly transport: "unixpacket"; readonly path: string };

/** `Deno.listenDatagram` needs `--unstable-net`, so it is missing from Deno's stable types. */
type WithDatagrams = {
  listenDatagram(address: UnixAddress): {
    send(bytes: Uint8Array, to: UnixAddress): Promise<number>;
    close(): void;
  };
};

/**
 * Whether a file descriptor leads to the journal. The variable alone does not tell, because a
 * process with a redirected output inherits it too.
 */
export function isJournal(descriptor: number): boolean {
  const journal = Deno.env.get("JOURNAL_STREAM");
  if (!journal) return false;
  const file = tryOrUndefined(() => Deno.statSync(`/proc/self/fd/${descriptor}`));
  return file !== undefined && journal === `${file.dev}:${file.ino}`;
}

/** Begins each line with a mark that the journal removes, and stores as the line's priority. */
export function withPriority(text: string, level: LogLevel): string {
  return text.replace(/[^\n]+/g, `<${PRIORITIES[level]}>$&`);
}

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
