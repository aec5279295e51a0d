/**
 * The load generator for etcd's API, on etcd and on Keva. It uses the fastest way to access etcd:
 * gRPC, with one connection to each node that all its clients share.
 *
 * A correct answer has the gRPC status 0 and a revision; kv.ts checks the rest.
 */

import { MessageReader } from "../../src/api/protobuf/codec.ts";
import { type Connect, type Place, SharedProtocol } from "../load/connection.ts";
import type { Job } from "../load/job.ts";
import { serveJobs } from "../load/serve_jobs.ts";
import type { Protocol, Session } from "../load/session.ts";
import { KEY_BYTES, type Operation, type Workload } from "../workload.ts";
import { Http2Connection } from "./http2.ts";
import { type CallKind, compareFault, groupFault, itemFault, KvCall, revisionOf } from "./kv.ts";
import { Watched } from "./watches.ts";

const FAULT_OF = {
  write: () => null,
  read: itemFault,
  prefix: groupFault,
  compare: compareFault,
  batch: compareFault,
} as const;

/**
 * The revision of each key after the fill and the compare-and-puts so far; null if one has failed.
 * A compare-and-put waits for the earlier ones of its key, so a correct store fails no compare.
 */
const revisions = new Map<string, number | Promise<number | null>>();
const decoder = new TextDecoder();

type Mode = Workload["grpc"] | "fill";

class GrpcSession implements Session {
  revision = 0;
  readonly #connect: Connect<Http2Connection>;
  readonly #place: Place;
  readonly #mode: Mode;
  readonly #calls: Partial<Record<CallKind, KvCall>> = {};

  constructor(connect: Connect<Http2Connection>, place: Place, mode: Mode) {
    this.#connect = connect;
    this.#place = place;
    this.#mode = mode;
  }

  ask(operation: Operation, key: Uint8Array): Promise<string | null> {
    if (key.length > KEY_BYTES) return this.#call("batch", key);
    if (this.#mode === "fill") return this.#fill(key);
    if (this.#mode === "compare") return this.#compareAndPut(key);
    return this.#call(this.#mode === "prefix" ? "prefix" : operation, key);
  }

  async #fill(key: Uint8Array): Promise<string | null> {
    const fault = await this.#call("write", key);
    revisions.set(decoder.decode(key), this.revision);
    return fault;
  }

  async #compareAndPut(key: Uint8Array): Promise<string | null> {
    const name = decoder.decode(key);
    const earlier = revisions.get(name) ?? null;
    const { promise, resolve } = Promise.withResolvers<number | null>();
    revisions.set(name, promise);
    const expected = await earlier;
    if (expected !== null) this.#prepared("compare").expected = expected;
    // A failed write may have happened. A put makes the revision known again, but does not count.
    const fault = await this.#call(expected === null ? "write" : "compare", key);
    resolve(fault === null ? this.revision : null);
    return expected === null ? fault ?? "an earlier write of the key failed" : fault;
  }

  #prepared(kind: CallKind): KvCall {
    return this.#calls[kind] ??= new KvCall(kind, this.#place);
  }

  async #call(kind: CallKind, key: Uint8Array): Promise<string | null> {
    const call = this.#prepared(kind);
    call.key = key;
    try {
      const connection = await this.#connect();
      return await connection.call(call.frames, (bytes, start, end) => {
        const message = new MessageReader(bytes, start, end);
        this.revision = revisionOf(message);
        if (this.revision === 0) return "wrong: no revision";
        return FAULT_OF[kind](message, key, this.#place.valueBytes);
      });
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  }
}

export function grpcProtocol({ job, ports, token, ca }: Job): Protocol {
  const mode = job.kind === "round" ? job.workload.grpc : job.kind === "fill" ? "fill" : "key";
  const protocol = new SharedProtocol(
    (port) => Http2Connection.connect(port, ca),
    (connect, place) => new GrpcSession(connect, { ...place, token }, mode),
  );
  return mode === "watch" ? new Watched(protocol, ports) : protocol;
}

if (import.meta.main) await serveJobs(grpcProtocol);
