/**
 * The load generator for floods through etcd's API. Each client has its own connection from
 * 127.0.0.2, so that Keva sees another caller, and uses only keys with one prefix.
 */

import * as etcd from "../../src/api/etcd/messages.ts";
import { encodeMessage, MessageReader } from "../../src/api/protobuf/codec.ts";
import { concat, utf8 } from "../../src/base/mod.ts";
import { CallFrames, encodeRequestHeaders } from "../etcd/frames.ts";
import { Http2Connection } from "../etcd/http2.ts";
import { KvCall, revisionOf } from "../etcd/kv.ts";
import { SharedProtocol } from "../load/connection.ts";
import type { Job } from "../load/job.ts";
import { serveJobs } from "../load/serve_jobs.ts";
import type { Protocol, Session } from "../load/session.ts";
import { connectFrom } from "../load/socket.ts";

const ALL = { key: utf8("f/"), range_end: utf8("f0") };
const RANGE = concat(encodeMessage(etcd.RANGE_REQUEST, ALL));
const WATCH = concat(encodeMessage(etcd.WATCH_REQUEST, { create_request: ALL }));
const WATCHES_PER_CONNECTION = 10;

/** A read is a range over all keys. With `grpc: "watch"`, each connection also watches them. */
function floodProtocol({ job }: Job): Protocol {
  const { data, grpc } = job.kind === "round" ? job.workload : { ...job, grpc: undefined };
  const headers = (method: string, port: number) =>
    encodeRequestHeaders(`/etcdserverpb.${method}`, `127.0.0.1:${port}`);

  const open = async (port: number): Promise<Http2Connection> => {
    const connection = new Http2Connection(await connectFrom("127.0.0.2", port));
    if (grpc !== "watch") return connection;
    const creations = Array(WATCHES_PER_CONNECTION).fill(WATCH);
    // If the watches end, the client's write fails, and it connects and watches again.
    void connection.call(new CallFrames(headers("Watch/Watch", port), ...creations), () => null)
      .then((fault) => connection.close(`a stream of watches ended: ${fault}`));
    return connection;
  };

  const protocols: Protocol[] = [];
  const own = (): Protocol =>
    new SharedProtocol(open, (connect, place) => {
      const put = new KvCall("write", place);
      const range = new CallFrames(headers("KV/Range", place.port), RANGE);
      const session = {
        revision: 0,
        async ask(operation, key): Promise<string | null> {
          put.key = concat([ALL.key, key.subarray(ALL.key.length)]);
          const connection = await connect().catch((error: Error) => error.message);
          if (typeof connection === "string") return connection;
          return connection.call(operation === "write" ? put.frames : range, (...span) => {
            const message = new MessageReader(...span);
            session.revision = revisionOf(message);
            if (operation === "write") return null;
            const count = message.find(etcd.RANGE_RESPONSE.count[0]) ? message.value : 0;
            return count === data.keys ? null : "wrong: the number of items";
          });
        },
      } satisfies Session;
      return session;
    });
  return {
    session: (port, valueBytes) => protocols[protocols.push(own()) - 1]!.session(port, valueBytes),
    close: () => protocols.forEach((protocol) => protocol.close()),
  };
}

if (import.meta.main) await serveJobs(floodProtocol);
