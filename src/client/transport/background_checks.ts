/**
 * Checks the members, the token and the nodes of open watches every few seconds, from the first call
 * until the client is closed. No call fails because of these checks.
 */

import { Discovery } from "./discovery.ts";
import { type Endpoint, endpointText } from "./endpoint.ts";
import { KevaError } from "../error.ts";
import type { EndpointSelector } from "./node_order.ts";
import type { TokenReplacement } from "./token_replacement.ts";
import type { Transport } from "./transport.ts";

/** Much less than the time in which all nodes can be replaced. */
const INTERVAL_MS = 3_000;
/** After a failure or a change of leader, the members are looked up again this soon. */
const INTERVAL_MS_MIN = 500;
const TIMEOUT_MS = 3_000;
/** workerd drops a round when the request that began it ends, so none is waited for forever. */
const ROUND_MS_MAX = 30_000;

export class BackgroundChecks {
  readonly #transport: Transport;
  readonly #nodes: EndpointSelector;
  readonly #discovery: Discovery;
  readonly #replacement: TokenReplacement;
  readonly #ending = new AbortController();
  readonly #call = { method: "GET", timeoutMs: TIMEOUT_MS, signal: this.#ending.signal } as const;
  readonly #rounds = new Set<Promise<void>>();
  #reviewing: Promise<unknown> | undefined;
  #timer: AbortSignal | undefined;
  #begunAtMs = -Infinity;

  constructor(
    transport: Transport,
    { nodes, replacement }: { nodes: EndpointSelector; replacement: TokenReplacement },
  ) {
    this.#replacement = replacement;
    this.#transport = transport;
    this.#nodes = nodes;
    this.#discovery = new Discovery(transport, nodes, this.#ending.signal);
    transport.onNodeFailed = () => this.begin();
  }

  /** Starts a round of checks if one is due. Call it with every request. */
  begin(): void {
    const intervalMs = this.#nodes.isOutdated ? INTERVAL_MS_MIN : INTERVAL_MS;
    if (performance.now() >= this.#begunAtMs + intervalMs) this.#start();
  }

  /** Resolves after a round that began after this call. */
  async refresh(): Promise<void> {
    if (!this.#ending.signal.aborted) await this.#round();
  }

  /** Resolves when the running rounds have ended. No other begins after them. */
  async close(): Promise<void> {
    this.#ending.abort();
    await Promise.all([...this.#rounds, this.#reviewing]);
  }

  /** Fetches and compares the permissions of the tokens, without waiting for the next round. */
  reviewToken(): Promise<unknown> {
    return this.#reviewing ??= this.#replacement.review((request) =>
      this.#transport.sendTo(this.#nodes.order("read")[0] as Endpoint, {
        ...this.#call,
        ...request,
      })
    ).catch(() => {}).finally(() => this.#reviewing = undefined);
  }

  #start(): void {
    if (performance.now() >= this.#begunAtMs + ROUND_MS_MAX) this.#rounds.clear();
    if (this.#rounds.size === 0 && !this.#ending.signal.aborted) void this.#round();
  }

  #round(): Promise<void> {
    this.#begunAtMs = performance.now();
    const jobs = [this.#discovery.search().then(() => this.reviewToken()), this.#checkStreams()];
    const round = Promise.allSettled(jobs).then(() => {
      this.#rounds.delete(round);
      if (this.#ending.signal.aborted) return;
      // workerd lacks it with a compatibility date before May 2025, but ends timers with each request.
      const reference = typeof WeakRef === "function" ? new WeakRef(this) : { deref: () => this };
      this.#timer = BackgroundChecks.#startLater(reference);
    });
    this.#rounds.add(round);
    return round;
  }

  /** This kind of timer keeps neither the process alive, nor a client that nobody has closed. */
  static #startLater(reference: { deref(): BackgroundChecks | undefined }): AbortSignal {
    const timer = AbortSignal.timeout(INTERVAL_MS);
    // On Deno, the signal's own method would keep the process alive after all.
    EventTarget.prototype.addEventListener.call(timer, "abort", () => {
      const checks = reference.deref();
      if (checks !== undefined && checks.#timer === timer) checks.#start();
    }, { once: true });
    return timer;
  }

  /** Moves watches away from a node that is cut off, where they would look merely quiet. */
  async #checkStreams(): Promise<void> {
    const streams = [...this.#transport.streams];
    const nodes = new Map(streams.map(({ endpoint }) => [endpointText(endpoint), endpoint]));
    await Promise.all([...nodes].map(async ([text, endpoint]) => {
      const request = { ...this.#call, target: "/readyz", isPublic: true };
      const answer = await this.#transport.sendTo(endpoint, request);
      if (!(answer instanceof KevaError && answer.isTemporary)) return;
      this.#nodes.failed(endpoint);
      for (const stream of streams) if (endpointText(stream.endpoint) === text) stream.move();
    }));
  }
}
