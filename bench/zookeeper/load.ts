/**
 * The load generator for ZooKeeper, with one connection to each node that all its clients share.
 *
 * A correct answer has no error and a revision. For a read it also has the value of the key.
 */

import { type Connect, SharedProtocol } from "../load/connection.ts";
import { serveJobs } from "../load/process.ts";
import { type Session, valueFault } from "../load/session.ts";
import type { Operation } from "../workload.ts";
import { ZooKeeperConnection } from "./connection.ts";
import { type Answer, type Kind, Request, revisionOf, valueOf } from "./wire.ts";

const SYNC = new Request("sync", 0);
const READ = new Request("getData", 0);

class ZooKeeperSession implements Session {
  revision = 0;
  readonly #connect: Connect<ZooKeeperConnection>;
  readonly #valueBytes: number;
  readonly #write: Request;

  constructor(connect: Connect<ZooKeeperConnection>, writes: { kind: Kind; valueBytes: number }) {
    this.#connect = connect;
    this.#valueBytes = writes.valueBytes;
    this.#write = new Request(writes.kind, writes.valueBytes);
  }

  async ask(operation: Operation, key: Uint8Array): Promise<string | null> {
    const check = (answer: Answer): string | null => {
      this.revision = revisionOf(answer);
      if (this.revision === 0) return "wrong: no revision";
      return operation === "read" ? valueFault(valueOf(answer), key, this.#valueBytes) : null;
    };
    try {
      const connection = await this.#connect();
      if (operation === "write") return await connection.call(this.#write, { key, check });
      // Both leave together, because the node holds the read back until the sync is done.
      const synced = connection.call(SYNC, { key });
      const fault = await connection.call(READ, { key, check });
      return await synced ?? fault;
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  }
}

if (import.meta.main) {
  await serveJobs(({ job }) => {
    // ZooKeeper has no request that writes a key whether or not it exists.
    const kind = job.kind === "fill" ? "create2" : "setData";
    return new SharedProtocol(
      ZooKeeperConnection.connect,
      (connect, { valueBytes }) => new ZooKeeperSession(connect, { kind, valueBytes }),
    );
  });
}
