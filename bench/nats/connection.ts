/** Requests to JetStream through a node of NATS. Each answer comes to the subject that its request names. */

import { Connection, connectTo } from "../load/connection.ts";
import { opening, parse, type Receiver } from "./wire.ts";

const PONG = new TextEncoder().encode("PONG\r\n");
const DECODER = new TextDecoder("latin1");

/**
 * NATS drops requests that no leader takes. A connection ends if it gets no answer in one such
 * interval, so that they count as errors and the round can end.
 */
const SILENCE_MS = 8_000;

export class NatsConnection extends Connection {
  readonly #inbox: string;
  readonly #calls = new Map<string, PromiseWithResolvers<string>>();
  #subjects = 0;
  #isSilent = true;
  readonly #timer = setInterval(() => {
    if (this.#isSilent) this.close("no answer");
    this.#isSilent = true;
  }, SILENCE_MS);

  readonly #receiver: Receiver = {
    ping: () => this.output.append(PONG),
    message: (subject, body) => {
      this.#isSilent = false;
      this.#calls.get(subject)?.resolve(body);
      this.#calls.delete(subject);
    },
  };

  private constructor(tcp: Deno.TcpConn, inbox: string) {
    super(tcp, opening(inbox));
    this.#inbox = inbox;
  }

  static async connect(port: number): Promise<NatsConnection> {
    return new NatsConnection(await connectTo(port), `_INBOX.${crypto.randomUUID().slice(-12)}`);
  }

  /** A new subject for answers, which serves one request at a time. */
  replySubject(): string {
    return `${this.#inbox}.${++this.#subjects}`;
  }

  /** Returns the body of the answer. Rejects if the connection ends first. */
  call(request: Uint8Array, replyTo: string): Promise<string> {
    if (this.ended !== null) return Promise.reject(new Error(this.ended));
    const call = Promise.withResolvers<string>();
    this.#calls.set(replyTo, call);
    this.output.append(request);
    return call.promise;
  }

  protected override takeAll(filled: number): number {
    return parse(DECODER.decode(this.input.subarray(0, filled)), this.#receiver);
  }

  protected override fail(reason: string): void {
    clearInterval(this.#timer);
    for (const { reject } of this.#calls.values()) reject(new Error(reason));
  }
}
