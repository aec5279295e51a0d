/** The names and addresses of nodes, as text. */

import type { Address } from "./ports.ts";
import { err, ok, type Result } from "./result.ts";

/** One label of a host name. Underscores are allowed, because Docker Compose uses them. */
const LABEL = /^[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?$/;
const NUMBER = /^(\d+|0x[0-9a-f]*)$/i;
const NAME_LENGTH_MAX = 253;

/** Returns the host name or IP address (IPv6 without brackets), or null if `text` is not valid. */
export function parseHost(text: string): string | null {
  const bare = /^\[(?<inside>.*)\]$/.exec(text)?.groups?.["inside"];
  if (bare !== undefined) return isIpv6(bare) ? bare : null;
  if (isIpv6(text)) return text;
  const name = withoutDot(text);
  const labels = name.split(".");
  // Numeric hosts must be full IPv4 addresses, as resolvers read "127.1" or "3801" in odd ways.
  if (labels.every((label) => NUMBER.test(label))) {
    return isIpv4(text) ? text : null;
  }
  return name.length <= NAME_LENGTH_MAX && labels.every((label) => LABEL.test(label)) ? text : null;
}

/** Whether a valid `host` is an IP address, and no name. */
export function isIpAddress(host: string): boolean {
  return /:|^[\d.]+$/.test(host);
}

/** Accepts only four decimal numbers, the notation to which URL parsers convert all others. */
function isIpv4(text: string): boolean {
  return /^[\d.]+$/.test(text) && parsedHost(text) === text;
}

function isIpv6(text: string): boolean {
  return /^[\da-f:.]+$/i.test(text) && URL.canParse(`http://[${text}]`);
}

/** Gives all spellings of a host one form: lower case, no trailing dot, IPv6 compressed. */
export function normalizeHost(host: string): string {
  const name = withoutDot(host.toLowerCase());
  return parsedHost(`[${name}]`)?.slice(1, -1) ?? name;
}

function parsedHost(host: string): string | undefined {
  return URL.parse(`http://${host}`)?.hostname;
}

function withoutDot(name: string): string {
  return name.endsWith(".") ? name.slice(0, -1) : name;
}

/** Whether `host` is a loopback address, or a name that RFC 6761 reserves for loopback. */
export function isLoopback(host: string): boolean {
  const name = normalizeHost(host);
  return name === "localhost" || name.endsWith(".localhost") || name === "::1" ||
    /^::ffff:7f[0-9a-f]{2}:/.test(name) ||
    (name.startsWith("127.") && isIpv4(name));
}

/** `host:port` as in a URL. */
export function hostAndPort(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

export function isSameAddress(one: Address, other: Address): boolean {
  return one.host === other.host && one.port === other.port;
}

/** Parses `host` or `host:port`. Returns null if `text` is not valid. */
export function parseAddress(
  text: string,
): { readonly host: string; readonly port?: number } | null {
  const alone = parseHost(text.trim());
  if (alone !== null) return { host: alone };
  const [, name = "", digits] = /^(.*):(\d{1,5})$/.exec(text.trim()) ?? [];
  const [host, port] = [parseHost(name), Number(digits)];
  return host !== null && port >= 1 && port <= 65_535 ? { host, port } : null;
}

/** Where a node is reached. A host name stays a name, and is resolved for each connection. */
export type NodeLocation = {
  readonly host: string;
  readonly peerPort: number;
  readonly userPort: number;
};

export function peerAddressOf({ host, peerPort }: NodeLocation): Address {
  return { host, port: peerPort };
}

/** Formats a location as `host:peerPort,host:userPort`, the form that the command line takes. */
export function locationText({ host, peerPort, userPort }: NodeLocation): string {
  return `${hostAndPort(host, peerPort)},${hostAndPort(host, userPort)}`;
}

export function isSameLocation(one: NodeLocation, other: NodeLocation): boolean {
  return locationText(one).toLowerCase() === locationText(other).toLowerCase();
}

/** The reverse of {@link locationText}. The second host may be left out. */
export function parseLocation(text: string): Result<NodeLocation, string> {
  const [first = "", second = "", ...more] = text.split(",");
  const peer = parseAddress(first);
  const isPort = peer !== null && /^\s*\d+\s*$/.test(second);
  const user = parseAddress(isPort ? hostAndPort(peer.host, Number(second)) : second);
  if (peer?.port === undefined || user?.port === undefined || more.length > 0) {
    return err("must be HOST:PORT,HOST:PORT, first for other nodes and then for clients");
  }
  if (normalizeHost(peer.host) !== normalizeHost(user.host) || peer.port === user.port) {
    return err("must have one host and two different ports");
  }
  return ok({ host: peer.host, peerPort: peer.port, userPort: user.port });
}

/** Whether `host` means "all interfaces", which works for listening but not for connecting. */
export function isWildcard(host: string): boolean {
  return ["0.0.0.0", "::"].includes(normalizeHost(host));
}

export const NODE_NAME_RULE = "1 to 64 visible ASCII characters without spaces";

/** Node names are restricted so that they are safe in logs, tables and directory names. */
export function isNodeName(text: string): boolean {
  return /^[\x21-\x7e]{1,64}$/.test(text);
}
