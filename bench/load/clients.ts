/**
 * The clients of a load generator, for any protocol. Only correct answers are counted. The session
 * checks each answer, and the client checks that the revisions of its writes increase.
 */

import type { Operation } from "../workload.ts";
import type { Protocol, Session } from "./session.ts";
import type { Tally } from "./tally.ts";

/** The pause after a failed request, so that a node which refuses requests is not overloaded. */
const RETRY_MS = 20;

export type Request = {
  readonly operation: Operation;
  /** With batched data, several keys one after another. */
  readonly key: Uint8Array;
  /** When it should be sent. Latency is measured from this time. */
  readonly dueAt: number;
};

/** Returns the next request when it is due, or null to stop. */
export type Source = () => Request | null | Promise<Request | null>;

export type ClientsOptions = {
  readonly protocol: Protocol;
  /** The ports of the nodes on 127.0.0.1. */
  readonly ports: readonly number[];
  readonly clients: number;
  readonly valueBytes: number;
  readonly source: Source;
  readonly tally: Tally;
};

/** Runs until the source has ended and all requests are answered. */
export async function runClients(options: ClientsOptions): Promise<void> {
  const { protocol, clients, valueBytes } = options;
  const sessionsOf = (client: number): Session[] =>
    portsOf(client, options).map((port) => protocol.session(port, valueBytes));
  try {
    await Promise.all(
      Array.from({ length: clients }, (_, client) => runClient(sessionsOf(client), options)),
    );
  } finally {
    protocol.close();
  }
}

/** Each client uses one node. If there are fewer clients than nodes, a client uses several in turn. */
function portsOf(client: number, { ports, clients }: ClientsOptions): readonly number[] {
  return clients < ports.length
    ? ports.filter((_, node) => node % clients === client)
    : [ports[client % ports.length] as number];
}

/** Sends the requests of one client one after another. */
async function runClient(
  sessions: readonly Session[],
  { source, tally }: ClientsOptions,
): Promise<void> {
  let revision = 0;
  let turn = 0;
  for (let request = await source(); request !== null; request = await source()) {
    const session = sessions[turn++ % sessions.length] as Session;
    const { operation, key, dueAt } = request;
    let fault = await session.ask(operation, key);
    if (fault === null && operation === "write") {
      if (session.revision <= revision) fault = "wrong: the revision does not grow";
      revision = session.revision;
    }
    if (fault === null) {
      tally.done(dueAt);
    } else {
      tally.failed(fault);
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}
