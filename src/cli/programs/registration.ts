/** The key of `keva run --register`, with its events as messages. */

import { CommandError } from "../../base/mod.ts";
import { type KevaClient, KevaError, type Registration as Registered } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { printNotice, warn } from "../io/messages.ts";

export type RegistrationOptions = {
  readonly client: KevaClient;
  readonly key: Uint8Array;
  readonly value: string;
  readonly ttlMs: number;
};

export class Registration {
  readonly #context: Context;
  readonly #options: RegistrationOptions;
  #registered: Registered | undefined;

  constructor(context: Context, options: RegistrationOptions) {
    this.#context = context;
    this.#options = options;
  }

  get lockedOut(): AbortSignal {
    return (this.#registered as Registered).lockedOut;
  }

  async begin(signal: AbortSignal): Promise<void> {
    const { client, key, value, ttlMs } = this.#options;
    this.#registered = await client.register(key, value, {
      ttlMs,
      signal,
      onError: ({ message }) => warn(this.#context, message),
      onRestored: (message) => printNotice(this.#context, message),
    }).catch((error) => {
      if (!(error instanceof KevaError && error.code === "keyTaken")) throw error;
      throw new CommandError(`${error.message}; register another key`);
    });
  }

  async end(): Promise<void> {
    await this.#registered?.close();
  }
}
