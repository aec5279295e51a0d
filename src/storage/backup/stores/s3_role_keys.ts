/** Keeps the short-lived keys of a role, and renews them before they expire. */

import { type Clock, printableText, type RoleKeys, unlessAborted } from "../../../base/mod.ts";
import { StoreError } from "../store.ts";

export type Role = {
  /** What messages call the role. */
  readonly name: string;
  fetchKeys(signal: AbortSignal): Promise<RoleKeys>;
};

const TIMEOUT_MS = 20_000;
/** The shortest time between two renewals of keys that are still valid. */
const PAUSE_MS_MIN = 10_000;
/** The assumed lifetime of keys that come without one, or that this machine's clock calls expired. */
const LIFETIME_MS_DEFAULT = 600_000;

export class RoleKeyCache {
  readonly #clock: Clock;
  #held: { readonly keys: RoleKeys; readonly expiresAt: number } | undefined;
  #renewAt = 0;
  #fetching: Promise<RoleKeys> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `refusedId` names a key that the store has refused. Rejects with {@link StoreError}. */
  async keysOf(role: Role, refusedId?: string): Promise<RoleKeys> {
    const [held, now] = [this.#held, this.#clock.now()];
    if (held === undefined || now >= held.expiresAt || held.keys.accessKeyId === refusedId) {
      return await this.#renew(role);
    }
    // While the keys are valid, a service that is slow or away must not hold up a backup.
    if (now >= this.#renewAt) this.#renew(role).catch(() => {});
    return held.keys;
  }

  #renew(role: Role): Promise<RoleKeys> {
    return this.#fetching ??= this.#fetch(role).finally(() => {
      const now = this.#clock.now();
      this.#renewAt = now + Math.max(PAUSE_MS_MIN, ((this.#held?.expiresAt ?? now) - now) / 2);
      this.#fetching = undefined;
    });
  }

  async #fetch(role: Role): Promise<RoleKeys> {
    const [clock, ending] = [this.#clock, new AbortController()];
    const timer = clock.after(
      TIMEOUT_MS,
      () => ending.abort(new Error(`no answer within ${TIMEOUT_MS / 1000} seconds`)),
    );
    try {
      const keys = await unlessAborted(role.fetchKeys(ending.signal), ending.signal);
      const leftMs = (keys.expiresAtMs ?? 0) - clock.wallTime();
      this.#held = { keys, expiresAt: clock.now() + (leftMs > 0 ? leftMs : LIFETIME_MS_DEFAULT) };
      return keys;
    } catch (error) {
      if (error instanceof StoreError) throw error;
      throw new StoreError(
        `cannot get credentials for ${role.name} (${
          reasonOf(error)
        }): check the role and its service`,
      );
    } finally {
      timer.cancel();
    }
  }
}

function reasonOf(error: unknown): string {
  const { message, cause } = error as { message?: string; cause?: { message?: string } };
  const said = cause?.message ?? message ?? String(error);
  // The errors of parsers quote the answer, which may contain keys.
  if (/JSON|Deserialization/.test(said)) return "the answer is malformed";
  return printableText(said.replace(/\s+/g, " ").slice(0, 300));
}
