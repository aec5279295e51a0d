/**
 * The token and the TLS settings of a client, which may be renewed while it runs.
 *
 * A file can be read while it is half written, and only a node can tell that. So the credentials
 * that a node accepted last stay in reserve until it accepts the new ones. A token that works is given
 * up only by `useNewestToken`, because its successor may lack some of its rules yet.
 */

import { unlessAborted } from "../../base/mod.ts";
import { errorOf, notify, warnOnConsole } from "../callbacks.ts";
import { KevaError } from "../error.ts";
import { validateHeaderValues } from "./sendable.ts";

export type Credentials = {
  readonly token?: string | undefined;
  /** Has the trusted CAs and the client certificate. Give the same function until they change. */
  readonly fetch?: typeof fetch | undefined;
  /** Identifies the caller that the client certificate names, if `fetch` has one. */
  readonly subject?: string | undefined;
};

export type CredentialSource = () => Credentials | Promise<Credentials>;

/** A request makes the client ask its source again if the last answer is older than this. */
const AGE_MS_MAX = 1_000;
/** A file that is unusable for less than this is probably just being written. */
const QUIET_MS = 2_000;

export class CredentialStore {
  onFirstAccepted = (): void => {};
  readonly #fixed: Credentials;
  readonly #sources: readonly CredentialSource[];
  readonly #onError: (error: Error) => unknown;
  /** What each source gave last. One that fails must not keep the others from being renewed. */
  readonly #parts: (Credentials | undefined)[];
  #latest: Credentials | undefined;
  #accepted: Credentials | undefined;
  #firstToken: string | undefined;
  #newestToken: string | undefined;
  #reading: Promise<void> | undefined;
  #readAtMs = -Infinity;
  #failure: { cause: Error; readonly sinceMs: number; isReported: boolean } | undefined;

  /** `fixed` has what the sources leave out. */
  constructor(
    fixed: Credentials,
    { sources, onError = warnOnConsole }: {
      readonly sources: readonly CredentialSource[];
      readonly onError?: ((error: Error) => unknown) | undefined;
    },
  ) {
    this.#fixed = fixed;
    this.#sources = sources;
    this.#onError = onError;
    this.#parts = sources.map(() => undefined);
    if (sources.length === 0) this.#latest = fixed;
  }

  get isLoaded(): boolean {
    return this.#latest !== undefined;
  }

  get hasWorked(): boolean {
    return this.#accepted !== undefined;
  }

  /** Whether credentials have worked before, and others may take their place. */
  get expectsRenewal(): boolean {
    return this.#sources.length > 0 && this.hasWorked;
  }

  /** The credentials to try, the newest first. No request waits for a slow source here. */
  candidates(): Credentials[] {
    if (performance.now() >= this.#readAtMs + AGE_MS_MAX) void this.#read();
    return [this.#latest, this.#accepted].filter((one) => one !== undefined);
  }

  markAccepted(credentials: Credentials): void {
    this.#firstToken ??= credentials.token;
    const isFirst = !this.hasWorked;
    if (credentials === this.#latest || isFirst) this.#accepted = credentials;
    if (isFirst) this.onFirstAccepted();
  }

  /** The token that requests are sent with. */
  get token(): string | undefined {
    return this.#latest?.token;
  }

  /** The first token that a node has accepted. */
  get firstToken(): string | undefined {
    return this.#firstToken;
  }

  /** The token that the source gave last. */
  get newestToken(): string | undefined {
    return this.#newestToken;
  }

  useNewestToken(): void {
    const token = this.#newestToken;
    if (this.#sources.length > 0 && token !== this.token) {
      this.#latest = { ...this.#latest, token };
    }
  }

  /** Adds to the refusal of outdated credentials why there are no newer ones. */
  explain(refusal: KevaError): KevaError {
    const cause = this.#failure?.cause;
    if (cause === undefined) return refusal;
    const { code, effect, status, message, certificateFault } = refusal;
    const next = `Make the new credentials readable: ${cause.message}`;
    const details = { code, effect, status, message, next, certificateFault, cause };
    return new KevaError({ ...details, isRetryable: refusal.isNodeStale === true });
  }

  /** Asks the source now. Throws only if it has never given any credentials. */
  async reload(signal: AbortSignal): Promise<void> {
    await unlessAborted(this.#read(), signal).catch(() => {});
    if (this.isLoaded) return;
    const cause = this.#failure?.cause;
    throw new KevaError({
      code: "credentialsUnreadable",
      effect: "none",
      message: `cannot read the credentials: ${cause?.message ?? "there was no answer in time"}`,
      next: "Check the files of the token and the certificates.",
      cause,
    });
  }

  #read(): Promise<void> {
    this.#readAtMs = performance.now();
    return this.#reading ??= this.#askSources().finally(() => this.#reading = undefined);
  }

  async #askSources(): Promise<void> {
    if (this.#sources.length === 0) return;
    const results = await Promise.allSettled(this.#sources.map(async (source, at) => {
      const part = await source();
      validateHeaderValues(authorizationOf(part));
      this.#parts[at] = part;
    }));
    const failed = results.find((result) => result.status === "rejected");
    if (failed) this.#noteFailure(errorOf(failed.reason));
    else this.#failure = undefined;
    if (this.#parts.includes(undefined)) return;
    const read: Credentials = Object.assign({}, ...this.#parts);
    const { token: newest = this.#fixed.token, fetch = this.#fixed.fetch, subject } = read;
    this.#newestToken = newest;
    const last = this.#latest;
    const token = last?.token === this.#accepted?.token ? last?.token ?? newest : newest;
    if (last !== undefined && token === last.token && fetch === last.fetch) return;
    this.#latest = { token, fetch, subject };
  }

  #noteFailure(cause: Error): void {
    const failure = this.#failure ??= { cause, sinceMs: performance.now(), isReported: false };
    failure.cause = cause;
    const isQuiet = performance.now() < failure.sinceMs + QUIET_MS;
    if (failure.isReported || isQuiet || !this.isLoaded) return;
    failure.isReported = true;
    const message = `the former credentials stay in use: ${cause.message}`;
    void notify(() => this.#onError(new Error(message, { cause })));
  }
}

export function authorizationOf({ token }: Credentials): Record<string, string> {
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}

/** Whether nodes certainly take both for one caller. A token counts before a certificate. */
export function isSameCaller(a: Credentials, b: Credentials): boolean {
  return a.token === b.token && (a.token !== undefined || a.subject === b.subject);
}

/** Whether other credentials might help. A node refuses a revoked certificate by hanging up. */
export function mayBeRefusal({ status, code }: KevaError, { subject }: Credentials): boolean {
  return status === 401 || code === "tlsFailed" ||
    (code === "connectionLost" && subject !== undefined);
}
