/** A client thread: serves connections, and follows the orders of the main thread. */

import {
  type Channel,
  type Clock,
  type Log,
  type LogFields,
  NetworkError,
  type TlsCredentials,
} from "../../base/mod.ts";
import { HttpCounters, type SharedCounters } from "../http/counters.ts";
import {
  type ClientNetwork,
  type ConnectionServer,
  type ConnectionSettings,
  serveConnections,
} from "../server/server.ts";
import { Kind, type LogLine, Mailbox, type Order, readJson, writeJson } from "./mailbox.ts";
import { RemoteRouter } from "./remote_router.ts";

/** What a thread gets at its start. */
export type ThreadSettings = ConnectionSettings & { readonly counters: SharedCounters };

export type ClientThreadOptions = {
  readonly channel: Channel;
  readonly clock: Clock;
  readonly settings: ThreadSettings;
  /** `log` writes to the log of the node. */
  readonly network: (log: Log) => ClientNetwork & { use?(credentials: TlsCredentials): void };
};

export function serveInThread({ channel, clock, settings, ...options }: ClientThreadOptions): void {
  const mailbox: Mailbox = new Mailbox({
    channel,
    later: (send) => clock.soon(send),
    onMessage: (kind, id, content) =>
      kind === Kind.order
        ? void answer(id, readJson(content))
        : router.onMessage(kind, id, content),
  });
  const router = new RemoteRouter(mailbox);
  const log = forwardingLog(mailbox, {});
  const network = options.network(log);
  const counters = new HttpCounters(settings.counters);
  let server: ConnectionServer | undefined;
  mailbox.open();

  async function answer(id: number, order: Order): Promise<void> {
    const failure = await follow(order).then(() => null, (error) => {
      if (error instanceof NetworkError) return error.reason;
      throw error;
    });
    writeJson(mailbox.add(Kind.done, id), failure);
  }

  async function follow(order: Order): Promise<void> {
    switch (order.kind) {
      case "listen": {
        const address = { ...order.address, isShared: true };
        server = await serveConnections(settings, {
          network,
          address,
          clock,
          log,
          router,
          counters,
        });
        return;
      }
      case "outage":
        return server?.setOutage(order.isOut);
      case "certificate":
        return network.use?.(order.credentials);
      case "drain":
        return await server?.drain(order.timeoutMs);
      case "close":
        return server?.close();
      case "ping":
        return;
    }
  }
}

function forwardingLog(mailbox: Mailbox, common: LogFields): Log {
  const at = (level: LogLine[0]) => (event: string, fields?: LogFields) =>
    writeJson(mailbox.add(Kind.log, 0), [level, event, { ...common, ...fields }] satisfies LogLine);
  return {
    debug: at("debug"),
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    with: (fields) => forwardingLog(mailbox, { ...common, ...fields }),
  };
}
