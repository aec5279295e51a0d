/** In the main thread: one client thread, with its orders and a check that it still runs. */

import { type ByteReader, type Channel, limits, type Timer } from "../../base/mod.ts";
import { Kind, type LogLine, Mailbox, type Order, readJson, writeJson } from "./mailbox.ts";
import { Responder, type ResponderOptions } from "./responder.ts";

export type ThreadHandleOptions = ResponderOptions & {
  readonly start: (onError: (reason: string) => void) => Channel;
  /**
   * The process must end then. The runtime cannot stop a thread that hangs, and the system would go on
   * giving connections to it.
   */
  readonly onFailure: (reason: string) => void;
};

const PING_INTERVAL_MS = 1_000;

export class ThreadHandle {
  readonly #options: ThreadHandleOptions;
  readonly #channel: Channel;
  readonly #mailbox: Mailbox;
  readonly #responder: Responder;
  readonly #orders = new Map<number, (failure: string | null) => void>();
  readonly #watchdog: Timer;
  /** Counted in pings, because a clock also advances while the whole process is frozen. */
  #silentMs = 0;
  #endedBecause: string | null = null;

  constructor(options: ThreadHandleOptions) {
    this.#options = options;
    this.#channel = options.start((reason) => this.#fail(`has failed (${reason})`));
    this.#mailbox = new Mailbox({
      channel: this.#channel,
      // The responses of one turn of the replica are ready in the same round of promise callbacks.
      later: (send) => void Promise.resolve().then(send),
      onMessage: (kind, id, content) => this.#onMessage(kind, id, content),
    });
    this.#responder = new Responder(this.#mailbox, options);
    this.#watchdog = options.clock.every(PING_INTERVAL_MS, () => this.#ping());
    this.#mailbox.open();
  }

  /** Resolves to null when the order was carried out, or to the reason why it was not. */
  order(order: Order): Promise<string | null> {
    if (this.#endedBecause !== null) return Promise.resolve(this.#endedBecause);
    const id = this.#mailbox.newId((id) => this.#orders.has(id));
    writeJson(this.#mailbox.add(Kind.order, id), order);
    return new Promise((resolve) => this.#orders.set(id, resolve));
  }

  end(reason = "the client thread has ended"): void {
    if (this.#endedBecause !== null) return;
    this.#endedBecause = reason;
    this.#watchdog.cancel();
    this.#responder.close();
    this.#channel.close();
    for (const settle of this.#orders.values()) settle(reason);
  }

  #onMessage(kind: number, id: number, content: ByteReader): void {
    this.#silentMs = 0;
    if (kind === Kind.done) {
      const failure = readJson<string | null>(content);
      this.#orders.get(id)?.(failure);
      this.#orders.delete(id);
    } else if (kind === Kind.log) {
      const [level, event, fields] = readJson<LogLine>(content);
      this.#options.log[level](event, fields);
    } else this.#responder.onMessage(kind, id, content);
  }

  #ping(): void {
    if (this.#silentMs >= limits.threadSilenceMsMax) {
      return this.#fail(`has not answered for ${this.#silentMs / 1000} s`);
    }
    this.#silentMs += PING_INTERVAL_MS;
    void this.order({ kind: "ping" });
  }

  #fail(what: string): void {
    if (this.#endedBecause !== null) return;
    const reason = `a client thread ${what}; acknowledged writes are on disk, so start the node ` +
      "again, and set http.client_threads = 0 if this happens again";
    this.end(reason);
    this.#options.onFailure(reason);
  }
}
