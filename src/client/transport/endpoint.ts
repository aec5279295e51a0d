/** Endpoints: the addresses on which nodes serve clients, as users write them. */

import { err, isLoopback, ok, printableText, type Result } from "../../base/mod.ts";

export type Scheme = "http" | "https";

export type Endpoint = {
  readonly scheme: Scheme;
  readonly host: string;
  readonly port: number;
};

/** The port of an endpoint that names none. */
export const PORT_STANDARD = 380;

const FORM =
  /^(?:(?<scheme>https?):\/\/)?(?:(?<local>[1-9]\d{0,4})|(?<host>\[[\dA-Fa-f:.]+\]|[\w.-]+)(?::(?<port>\d{1,5}))?)$/;

/**
 * `host`, `host:port`, `[::1]:port`, or only a port on this machine. `http://` or `https://` may
 * precede each of them.
 */
export function parseEndpoint(text: string, scheme: Scheme = "http"): Result<Endpoint, string> {
  const refused = err(
    `"${printableText(text)}" is not an endpoint; write host:port, as in localhost:3801`,
  );
  const parts = FORM.exec(text.trim().replace(/\/$/, ""))?.groups;
  if (parts === undefined) return refused;
  const { local, host: written = "localhost" } = parts;
  const host = hostOf(written);
  const port = Number(local ?? parts["port"] ?? PORT_STANDARD);
  if (port < 1 || port > 65_535 || host === null) return refused;
  return ok({ scheme: (parts["scheme"] as Scheme | undefined) ?? scheme, host, port });
}

/**
 * The host as `fetch` will understand it, or null if it is invalid. URL parsers read 10.0.1 and
 * 010.0.0.1 as other addresses than they seem, so a typing error would send tokens to a stranger.
 */
function hostOf(written: string): string | null {
  if (!URL.canParse(`http://${written}`)) return null;
  const { hostname } = new URL(`http://${written}`);
  if (written.startsWith("[") || hostname === written.toLowerCase()) return written;
  return isLoopback(hostname) || hostname === "0.0.0.0" ? hostname : null;
}

export function endpointText({ host, port }: Endpoint): string {
  return `${host}:${port}`;
}

export function urlOf(endpoint: Endpoint): string {
  return `${endpoint.scheme}://${endpointText(endpoint)}`;
}

/** Endpoints separated by commas. A comma at the end is allowed. */
export function parseEndpoints(text: string, scheme: Scheme): Result<Endpoint[], string> {
  const all: Endpoint[] = [];
  for (const part of text.replace(/,\s*$/, "").split(",")) {
    const endpoint = parseEndpoint(part, scheme);
    if (!endpoint.ok) return endpoint;
    all.push(endpoint.value);
  }
  return ok(all);
}
