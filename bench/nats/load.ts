/**
 * The load generator for NATS, with one connection to each node that all its clients share.
 *
 * A correct answer has no error and a revision. For a read it also has the value of the key.
 */

import { type Connect, SharedProtocol } from "../load/connection.ts";
import { serveJobs } from "../load/process.ts";
import { type Session, valueFault } from "../load/session.ts";
import type { Operation } from "../workload.ts";
import { NatsConnection } from "./connection.ts";
import { type Answer, template } from "./wire.ts";

/** Requests name the subject for their answer, so they are valid for one connection. */
type Requests = Readonly<Record<Operation, ReturnType<typeof template>>> & {
  readonly connection: NatsConnection;
  readonly replyTo: string;
};

class NatsSession implements Session {
  revision = 0;
  readonly #connect: Connect<NatsConnection>;
  readonly #valueBytes: number;
  /** One group of Base64 longer than a value, so that a longer one shows. */
  readonly #decoded: Uint8Array;
  #requests: Requests | undefined;

  constructor(connect: Connect<NatsConnection>, valueBytes: number) {
    this.#connect = connect;
    this.#valueBytes = valueBytes;
    this.#decoded = new Uint8Array(valueBytes + 3);
  }

  async ask(operation: Operation, key: Uint8Array): Promise<string | null> {
    try {
      const { connection, replyTo, [operation]: encode } = this.#requestsOn(await this.#connect());
      const { error, seq, message }: Answer = JSON.parse(
        await connection.call(encode(key), replyTo),
      );
      if (error !== undefined) return error.code === 404 ? "wrong: no value" : error.description;
      this.revision = seq ?? message?.seq ?? 0;
      if (this.revision === 0) return "wrong: no revision";
      if (operation === "write") return null;
      const { written } = this.#decoded.setFromBase64(message?.data ?? "");
      return valueFault({ bytes: this.#decoded, start: 0, end: written }, key, this.#valueBytes);
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  }

  #requestsOn(connection: NatsConnection): Requests {
    if (this.#requests?.connection === connection) return this.#requests;
    const replyTo = connection.replySubject();
    const of = (operation: Operation) =>
      template(operation, { replyTo, valueBytes: this.#valueBytes });
    return this.#requests = { connection, replyTo, read: of("read"), write: of("write") };
  }
}

if (import.meta.main) {
  await serveJobs(() =>
    new SharedProtocol(
      NatsConnection.connect,
      (connect, { valueBytes }) => new NatsSession(connect, valueBytes),
    )
  );
}
