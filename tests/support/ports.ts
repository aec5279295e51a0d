/**
 * Ports for servers that a test starts later, or starts again.
 *
 * Such a port is not bound all the time, so nobody else may take it meanwhile. Each process therefore
 * reserves a block, by listening on its first port. All blocks are below the range for outgoing
 * connections and for port 0.
 */

const FIRST_PORT = 10_000;
const BLOCKS = 200;
const BLOCK_PORTS = 100;

// Outside of any test, because Deno fails a test that leaves a listener open.
const reserved = reserveBlock();
let handedOut = 0;

/** Different free ports. They are returned again only after all others of the block. */
export function freePorts(count: number): number[] {
  const ports: number[] = [];
  for (let tried = 1; tried < BLOCK_PORTS && ports.length < count; tried++) {
    const port = reserved.addr.port + 1 + handedOut++ % (BLOCK_PORTS - 1);
    if (isFree(port)) ports.push(port);
  }
  if (ports.length === count) return ports;
  throw new Error(`Fewer than ${count} ports after ${reserved.addr.port} are free.`);
}

export function freePort(): number {
  return freePorts(1)[0] as number;
}

/** The first of `count` free ports in a row. */
export function freeRange(count: number): number {
  for (let tried = 0; tried < BLOCK_PORTS; tried++) {
    const ports = freePorts(count);
    const first = ports[0] as number;
    if (ports.every((port, i) => port === first + i)) return first;
  }
  throw new Error(`No ${count} ports in a row after ${reserved.addr.port} are free.`);
}

export function isFree(port: number): boolean {
  const listener = listenOn(port);
  listener?.close();
  return listener !== undefined;
}

function reserveBlock(): Deno.TcpListener {
  // A random start, so that what an ended process has left behind rarely meets the next one.
  const start = Math.floor(Math.random() * BLOCKS);
  for (let tried = 0; tried < BLOCKS; tried++) {
    const listener = listenOn(FIRST_PORT + (start + tried) % BLOCKS * BLOCK_PORTS);
    if (listener !== undefined) return listener;
  }
  throw new Error(`All ${BLOCKS} blocks of ports from ${FIRST_PORT} on are in use.`);
}

function listenOn(port: number): Deno.TcpListener | undefined {
  try {
    return Deno.listen({ hostname: "127.0.0.1", port });
  } catch (error) {
    if (error instanceof Deno.errors.AddrInUse) return undefined;
    throw error;
  }
}
