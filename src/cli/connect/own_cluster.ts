/**
 * Keeps the token of a profile from clusters that were restored from a backup of its own. They have
 * the same authority, so TLS cannot tell them apart.
 */

import type { Fetch } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { warn } from "../io/messages.ts";
import type { Profile } from "./profiles.ts";

/** Returns what wraps a `fetch`: it asks an endpoint that the profile lacks for its origin first. */
export function ownClusterOnly(context: Context, profile: Profile): (send: Fetch) => Fetch {
  const origins = new Map(profile.endpoints.map((url) => [new URL(url).origin, profile.origin]));
  return (send) => async (input, init) => {
    const endpoint = new URL(String(input)).origin;
    if (!origins.has(endpoint)) {
      // On a kept connection that the client does not know of, a lost write could look refused.
      const probe = { headers: { connection: "close" }, signal: init?.signal ?? null };
      const answer = await send(`${endpoint}/v1/authority`, probe);
      if (answer.status >= 500) return answer; // so that the client tries another node
      const { origin } = await answer.json().catch(() => null) ?? {};
      if (typeof origin === "string") origins.set(endpoint, origin);
      if (origin !== profile.origin) {
        warn(
          context,
          ` ${endpoint} does not belong to the cluster of the profile ` +
            `${profile.name}, and gets no token; it may be a restored copy, so give --token-file`,
        );
      }
    }
    if (origins.get(endpoint) === profile.origin) return await send(input, init);
    const headers = new Headers(init?.headers);
    headers.delete("authorization");
    return await send(input, { ...init, headers });
  };
}
