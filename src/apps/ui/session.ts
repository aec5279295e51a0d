/** The visitor's token, and the client that sends it. The token lasts as long as the tab. */

import { KevaClient, type KeyPermissions } from "../../client/mod.ts";

const STORED = "keva.session";
const TIMEOUT_MS = 4_000;

export type Session = {
  /** Absent: the visitor is anonymous. */
  readonly token?: string;
  /** The page is served by `keva ui`, not by a node. */
  readonly isProxied?: boolean;
};

export function storedSession(): Session {
  try {
    return JSON.parse(sessionStorage.getItem(STORED) ?? "{}");
  } catch {
    return {}; // The browser allows no storage.
  }
}

export function storeSession(session: Session): void {
  try {
    sessionStorage.setItem(STORED, JSON.stringify(session));
  } catch {
    // Without storage, the token lasts until the page is loaded again.
  }
}

/** Removes the one-time login code of a `keva ui` link from the URL, and returns it. */
export function takeLoginCode(): string | undefined {
  const code = /^#code=(.+)$/.exec(location.hash)?.[1];
  if (code !== undefined) history.replaceState(history.state, "", location.pathname);
  return code;
}

/** Exchanges a one-time login code for a token. Returns null if that fails. */
export async function redeemLoginCode(code: string): Promise<Session | null> {
  try {
    const response = await fetch("session", { method: "POST", body: code });
    const { token } = await response.json();
    return response.ok && typeof token === "string" ? { token, isProxied: true } : null;
  } catch {
    return null;
  }
}

/** Undefined if the node does not tell. The other requests report any failure. */
export async function readPermissions({ token }: Session): Promise<KeyPermissions | undefined> {
  try {
    const response = await fetch("../v1/policy/own", {
      headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
      cache: "no-store",
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const answer = await response.json();
    return response.ok ? answer : undefined;
  } catch {
    return undefined;
  }
}

/** A client that talks only to the server of this page. Calls `onRefused` for each 401. */
export function clientOf(
  { token }: Session,
  onRefused: (by: "node" | "proxy") => void,
): KevaClient {
  // A proxy may serve the node under a path. Endpoints have no path, so `fetch` below adds it.
  const root = new URL("..", location.href).href.slice(0, -1);
  const port = location.port || (location.protocol === "https:" ? 443 : 80);
  return new KevaClient({
    endpoints: [`${location.protocol}//${location.hostname}:${port}`],
    discover: false,
    timeoutMs: TIMEOUT_MS,
    ...token !== undefined && { token },
    fetch: async (url, init) => {
      const { pathname, search } = new URL(String(url));
      // The browser's cache would keep values on disk, and make equal requests wait for each other.
      const response = await fetch(root + pathname + search, { ...init, cache: "no-store" });
      if (response.status === 401) {
        onRefused(response.headers.get("www-authenticate")?.includes("keva ui") ? "proxy" : "node");
      }
      return response;
    },
  });
}
