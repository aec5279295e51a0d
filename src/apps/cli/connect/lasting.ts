/**
 * Connects a command that may run for months. It waits for a cluster that is still starting, and
 * follows its members, its CA and renewed credentials.
 */

import { sleep, type Timer, unlessAborted } from "../../../base/mod.ts";
import { KevaClient, KevaError } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { printNotice, warn } from "../io/messages.ts";
import {
  type ConnectOptions,
  endpointsAsWritten,
  resolveConnectionSettings,
  withMembers,
} from "./connect.ts";
import { RenewedCredentials } from "./renewed_credentials.ts";

const RETRY_MS = 500;
/** A profile must learn the new CA before a rotation is finished. */
const PROFILE_INTERVAL_MS = 3_000;
/** Part of the text of every operator token, which the user may also have given as a file. */
const OPERATOR_ID = "nodeoperator";
const NARROWER_TOKEN = "the new token is invalid or lacks permissions of the former one, which " +
  "is used until it is revoked; unless that is meant, correct the new one, or keys and leases " +
  "get out of reach";

export type LastingOptions = ConnectOptions & {
  /** How many seconds to wait for the cluster at the start. Default: no limit. */
  readonly wait?: number | undefined;
};

export class LastingConnection {
  readonly client: KevaClient;
  readonly credentials: RenewedCredentials;
  readonly #context: Context;
  readonly #waitMs: number;
  readonly #ending = new AbortController();
  readonly #timer: Timer;
  #updating: Promise<void> | undefined;

  /** Its background work ends with the command. */
  static async open(context: Context, options: LastingOptions): Promise<LastingConnection> {
    const given = await resolveConnectionSettings(context, options);
    const target = withMembers(given, context.shellClientFor?.(given.endpoints));
    const waitMs = (options.wait ?? (target.isGuessed ? 0 : Infinity)) * 1000;
    return new LastingConnection(context, new RenewedCredentials(context, target), waitMs);
  }

  private constructor(context: Context, credentials: RenewedCredentials, waitMs: number) {
    const { timeoutMs, token } = credentials.target;
    this.#context = context;
    this.#waitMs = waitMs;
    this.credentials = credentials;
    this.client = new KevaClient({
      endpoints: endpointsAsWritten(credentials.target),
      timeoutMs,
      credentials: credentials.sources(),
      onCredentialsError: ({ message }) => warn(context, message),
      onNarrowerToken: () => warn(context, NARROWER_TOKEN),
      discover: !token?.reveal().includes(OPERATOR_ID),
    });
    this.#timer = context.ports.clock.every(PROFILE_INTERVAL_MS, () => this.#updateProfile());
    context.finishing?.push(() => this.close());
  }

  async close(): Promise<void> {
    this.#timer.cancel();
    this.#ending.abort();
    await Promise.all([this.client.close(), this.#updating]);
  }

  #updateProfile(): void {
    const { stored, files, trust, timeoutMs } = this.credentials.target;
    // A profile may learn a CA only from a server that its own CA has signed for.
    if (files?.cacert !== undefined) return;
    const options = {
      fetch: (trust ?? this.#context).fetch,
      timeoutMs,
      signal: this.#ending.signal,
    };
    this.#updating ??= stored?.profile?.update(options).finally(() => this.#updating = undefined);
  }

  /** Repeats `begin` while the cluster is down or starting. It gets what is left of `--wait`. */
  async whenAvailable<T>(signal: AbortSignal, begin: (leftMs: number) => Promise<T>): Promise<T> {
    const { clock } = this.#context.ports;
    const endsAtMs = clock.now() + this.#waitMs;
    const reported = new Set<string>();
    while (true) {
      try {
        return await begin(Math.max(0, endsAtMs - clock.now()));
      } catch (error) {
        if (!(error instanceof KevaError && error.isTemporary)) throw error;
        if (signal.aborted || clock.now() >= endsAtMs) throw error;
        const { code, message } = error;
        if (!reported.has(code)) printNotice(this.#context, `waiting for the cluster: ${message}`);
        reported.add(code);
        await unlessAborted(sleep(clock, RETRY_MS), signal).catch(() => Promise.reject(error));
      }
    }
  }

  /** The events of a watch that begins once the cluster is available, and reports interruptions. */
  async *follow<T>(
    signal: AbortSignal,
    watch: (options: {
      signal: AbortSignal;
      onInterrupted(error: Error): void;
    }) => AsyncGenerator<T, void, void>,
  ): AsyncGenerator<T, void, void> {
    const onInterrupted = ({ message }: Error) =>
      printNotice(this.#context, `the watch is interrupted, and keeps trying: ${message}`);
    const { events, first } = await this.whenAvailable(signal, async () => {
      const events = watch({ signal, onInterrupted });
      return { events, first: await events.next() };
    });
    try {
      if (!first.done) yield first.value;
      yield* events;
    } finally {
      await events.return();
    }
  }
}
