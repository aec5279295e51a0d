/**
 * Dials the IP addresses of a host name one after the other. Deno tries only the first, but on most
 * machines `localhost` has two, and a node listens on only one of them.
 */

import { type Address, isIpAddress, NetworkError } from "../../../base/mod.ts";
import { withTimeout } from "../calls.ts";

export type DialOne<T> = (address: Address, timeoutMs: number) => Promise<T>;
type Lookup = (host: string) => Promise<readonly string[]>;

/** Each address gets an equal share of the remaining time, but at least this. */
const SHARE_MS_MIN = 250;

/**
 * Counts the attempts per host, so that each dial begins with the next address. The previous
 * address may have accepted the connection, but belong to a program other than the node.
 */
const tried = new Map<string, number>();

/**
 * Callers share the running lookup of a name. It cannot be cancelled, and occupies one of the threads
 * that also write to the disk, so repeated lookups at a silent DNS server would stop the node.
 */
const lookups = new Map<string, Promise<string[]>>();

/**
 * Resolves with the first connection that `dialOne` makes. If all fail, rejects with all reasons.
 */
export async function dialFirstReachableAddress<T>(
  address: Address,
  timeoutMs: number,
  dialOne: DialOne<T>,
  lookup: Lookup = resolveHost,
): Promise<T> {
  const { host, port } = address;
  if (isIpAddress(host)) return await dialOne(address, timeoutMs);
  const deadline = performance.now() + timeoutMs;
  const hosts = await withTimeout(
    lookup(host),
    timeoutMs,
    `${host}: its address was not found in time`,
  );
  const failures: NetworkError[] = [];
  for (let left = hosts.length; left > 0; left--) {
    const restMs = deadline - performance.now();
    if (restMs <= 0) break;
    const turn = tried.get(host) ?? 0;
    if (hosts.length > 1) tried.set(host, turn + 1);
    const one = { host: hosts[turn % hosts.length] as string, port };
    try {
      return await dialOne(one, Math.min(restMs, Math.max(restMs / left, SHARE_MS_MIN)));
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error;
      failures.push(error);
    }
  }
  throw summary(host, failures);
}

/** The addresses of `host`, in the order of the system's resolver. */
export function resolveHost(host: string): Promise<string[]> {
  const running = lookups.get(host) ?? askResolver(host).finally(() => lookups.delete(host));
  lookups.set(host, running);
  return running;
}

async function askResolver(host: string): Promise<string[]> {
  const { lookup } = await import("node:dns/promises");
  try {
    const found = await lookup(host, { all: true });
    return [...new Set(found.map(({ address }) => address))];
  } catch (error) {
    const { code } = error as { code?: string };
    throw new NetworkError("unreachable", `${host}: no address is known for it (${code})`);
  }
}

/** The targets of the SRV records of `name`. */
export async function resolveSrv(name: string): Promise<Address[]> {
  try {
    const records = await Deno.resolveDns(name, "SRV");
    return records.map(({ target, port }) => ({ host: target.replace(/\.$/, ""), port }));
  } catch (error) {
    const { message } = error as Error;
    throw new NetworkError("unreachable", `${name}: no SRV record is known for it (${message})`);
  }
}

function summary(host: string, failures: readonly NetworkError[]): NetworkError {
  const [first] = failures;
  if (first === undefined) return new NetworkError("timeout", `${host}: no answer in time`);
  const denied = failures.find(({ code }) => code === "denied");
  const reasons = failures.map(({ reason }) => reason).join("; ");
  return new NetworkError((denied ?? first).code, reasons);
}
