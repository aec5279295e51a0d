/**
 * The load generator for etcd. It uses the fastest way to access etcd: gRPC, with one connection to
 * each node that all its clients share.
 *
 * A correct answer has the gRPC status 0 and a revision. For a read it also has the value of the key.
 */

import { type Connect, type Place, SharedProtocol } from "../load/connection.ts";
import { serveJobs } from "../load/process.ts";
import type { Session } from "../load/session.ts";
import type { Operation } from "../workload.ts";
import { Http2Connection } from "./http2.ts";
import { itemFault, KvCall, revisionOf } from "./kv.ts";
import { MessageReader } from "../../src/api/protobuf/codec.ts";

class GrpcSession implements Session {
  revision = 0;
  readonly #connect: Connect<Http2Connection>;
  readonly #valueBytes: number;
  readonly #calls: Readonly<Record<Operation, KvCall>>;

  constructor(connect: Connect<Http2Connection>, place: Place) {
    this.#connect = connect;
    this.#valueBytes = place.valueBytes;
    this.#calls = { read: new KvCall("read", place), write: new KvCall("write", place) };
  }

  async ask(operation: Operation, key: Uint8Array): Promise<string | null> {
    const call = this.#calls[operation];
    call.key = key;
    try {
      const connection = await this.#connect();
      return await connection.call(call.frames, (bytes, start, end) => {
        const message = new MessageReader(bytes, start, end);
        this.revision = revisionOf(message);
        if (this.revision === 0) return "wrong: no revision";
        return operation === "read" ? itemFault(message, key, this.#valueBytes) : null;
      });
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  }
}

if (import.meta.main) {
  await serveJobs(() =>
    new SharedProtocol(Http2Connection.connect, (connect, place) => new GrpcSession(connect, place))
  );
}
