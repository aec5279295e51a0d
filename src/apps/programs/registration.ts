/** The key of `keva run --register`, with its events as messages. */

import { CommandError, printedKey } from "../../base/mod.ts";
import { type KevaClient, KevaError, type Registration as Registered } from "../../client/mod.ts";
import { persist } from "./persistence.ts";
import type { App } from "../common/mod.ts";

/** A write on the condition of this revision tests the permission, and stores nothing. */
const UNREACHED_REVISION = 10 ** 14;

export type RegistrationOptions = {
  readonly client: KevaClient;
  readonly key: Uint8Array;
  readonly value: string;
  readonly ttlMs: number;
};

export class Registration {
  readonly #app: App;
  readonly #options: RegistrationOptions;
  readonly #lockedOut = new AbortController();
  #registered: Registered | undefined;
  #closing: Promise<void> | undefined;

  constructor(app: App, options: RegistrationOptions) {
    this.#app = app;
    this.#options = options;
  }

  get lockedOut(): AbortSignal {
    return this.#lockedOut.signal;
  }

  get isHeld(): boolean {
    return this.#registered !== undefined;
  }

  /** Fails before the program starts if it could not be registered once it is ready. */
  async checkAccess(signal: AbortSignal): Promise<void> {
    const { client, key } = this.#options;
    const item = await client.get(key, { signal });
    if (item !== null && item.lease === undefined) {
      throw new CommandError(
        `${printedKey(key)} exists without a lease, so it is other data; register another key`,
      );
    }
    await client.put(key, "", { ifRevision: UNREACHED_REVISION, signal }).catch((error) => {
      if (!(error instanceof KevaError) || error.status === 403) throw error;
    });
  }

  async begin(signal: AbortSignal): Promise<void> {
    const { client, key, value, ttlMs } = this.#options;
    await this.end();
    const { lockedOut } = this.#registered = await client.register(key, value, {
      ttlMs,
      signal,
      onError: ({ message }) => this.#app.warn(message),
      onRestored: (message) => this.#app.notice(message),
    }).catch((error) => {
      if (!(error instanceof KevaError && error.code === "keyTaken")) throw error;
      throw new CommandError(`${error.message}; register another key`);
    });
    lockedOut.addEventListener("abort", () => this.#lockedOut.abort(lockedOut.reason));
  }

  /** Like `begin`, for a program that runs already and should outlast an outage. */
  async resume(signal: AbortSignal): Promise<void> {
    const meanwhile = "the program is not registered";
    await persist(this.#app, { meanwhile, signal }, () => this.begin(signal))
      .catch((error) => this.#lockedOut.abort(error));
  }

  async end(): Promise<void> {
    this.#closing = this.#registered?.close() ?? this.#closing;
    this.#registered = undefined;
    await this.#closing;
  }
}
