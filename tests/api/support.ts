/**
 * The HTTP server on a simulated network, and a client that sends and receives bytes.
 */

import assert from "node:assert/strict";
import {
  type Connection,
  latin1Bytes,
  latin1Text,
  type Log,
  type MemoryBudget,
  NetworkError,
  utf8,
} from "../../src/base/mod.ts";
import { type HttpLimits, type HttpServer, serveHttp } from "../../src/api/mod.ts";
import { nativeHash } from "../../src/server/platform/mod.ts";
import {
  Authentication,
  createAuthority,
  GuardedAccess,
  makeOperatorToken,
  type PolicyFilesLoader,
  PolicyInForce,
  Service,
} from "../../src/api/service/mod.ts";
import { FakeReplica } from "../support/fake_replica.ts";
import { fakeSigner } from "../support/fake_signer.ts";
import { SeededRandom } from "../support/seeded_random.ts";
import { SimNetwork } from "../support/sim_network.ts";
import { valueOf } from "../support/value_of.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

export type Options = {
  readonly limits?: Partial<HttpLimits>;
  readonly budget?: Partial<MemoryBudget>;
  readonly valueBytesMax?: number;
  readonly transactionOperationsMax?: number | undefined;
  /** Requests without credentials are refused. */
  readonly authenticated?: boolean;
  readonly policy?: PolicyFilesLoader;
  /** The cluster has level 3 and a certificate authority. */
  readonly authority?: boolean;
  /** Split the transmitted bytes into random pieces. */
  readonly fragment?: boolean;
  /** What each accepted connection reports as the size of its buffers. */
  readonly bufferBytes?: () => number;
};

export class Harness {
  readonly clock = new VirtualClock();
  readonly replica = new FakeReplica();
  readonly logged: string[] = [];
  readonly operatorToken: string = "";
  readonly network: SimNetwork;
  readonly server: HttpServer;
  readonly service!: Service;

  private constructor(network: SimNetwork, clock: VirtualClock, server: HttpServer) {
    this.network = network;
    this.clock = clock;
    this.server = server;
  }

  static async start(options: Options = {}): Promise<Harness> {
    const clock = new VirtualClock();
    const fragment = options.fragment ?? false;
    const network = new SimNetwork(clock, new SeededRandom(1), { fragment });
    const replica = new FakeReplica();
    replica.budget = { ...replica.budget, ...options.budget };
    const logged: string[] = [];
    const log = logTo(logged);
    const hash = nativeHash();
    const required = options.authenticated ?? false;
    const operator = makeOperatorToken({ hash, random: new SeededRandom(3) });
    const policy = await PolicyInForce.open({ replica, log, files: options.policy, required });
    assert.ok(policy.ok);
    const authentication = new Authentication({ replica, hash, required, operator });
    const access = new GuardedAccess(authentication, policy.value);
    const auth = { hash, random: new SeededRandom(2), log, policy: policy.value, required };
    const random = new SeededRandom(4);
    const authority = { clock, hash, log, random, certificateSigner: fakeSigner(random) };
    if (options.authority) {
      await replica.raiseLevel(3, 0);
      await createAuthority({ ...authority, replica }, 0);
    }
    const valueBytesMax = options.valueBytesMax ?? 1024;
    const service = new Service({
      replica,
      clock,
      valueBytesMax,
      transactionOperationsMax: options.transactionOperationsMax,
      access,
      auth,
      authority,
    });
    const server = await serveHttp({
      network: {
        listen: (address, accept) =>
          network.on("server").listen(
            address,
            (one) =>
              accept(
                Object.defineProperty(one, "bufferBytes", {
                  get: options.bufferBytes ?? (() => 0),
                }),
              ),
          ),
      },
      clock,
      log,
      service,
      address: { host: "server", port: 380 },
      limits: options.limits ?? {},
      hosts: ["n1", "kv.example.com"],
      sharedHosts: ["kv.example.com"],
    });
    return Object.assign(new Harness(network, clock, server), {
      replica,
      service,
      logged,
      operatorToken: operator.text.reveal(),
    });
  }

  async connect(host = "client", reads = true): Promise<Client> {
    const dialed = this.network.on(host).dial({ host: "server", port: 380 }, 10_000);
    await this.clock.advance(2);
    return new Client(await dialed, this.clock, reads);
  }

  /** Sends `bytes` on a new connection, and returns everything that the server sends. */
  async exchange(bytes: Uint8Array | string): Promise<string> {
    const client = await this.connect();
    const answer = await client.exchange(bytes);
    client.close();
    return answer;
  }

  /** Makes a token that may do everything, without a request, and returns its text. */
  async token(name: string): Promise<string> {
    const { service, clock, operatorToken } = this;
    const operator = valueOf(service.identify({ authorization: `Bearer ${operatorToken}` }));
    const created = service.auth.tokens.create(operator, { name, roles: [] }, {});
    await clock.settle();
    for (const action of ["admin", "consume", "write"]) {
      // It is refused, and not needed, where everything is allowed.
      void service.auth.policies.add(operator, `p, ${name}, *, ${action}`);
      await clock.settle();
    }
    return valueOf(await created).token.reveal();
  }

  /** Ends the server and its timers. */
  async stop(): Promise<void> {
    this.server.close();
    await this.clock.advance(10);
  }
}

export class Client {
  ended = false;
  readonly #connection: Connection;
  readonly #clock: VirtualClock;
  #received = "";
  #reading: Promise<void> | undefined;

  constructor(connection: Connection, clock: VirtualClock, reads = true) {
    this.#connection = connection;
    this.#clock = clock;
    if (reads) this.startReading();
  }

  startReading(): void {
    this.#reading ??= this.#readAll();
  }

  send(bytes: Uint8Array | string): void {
    this.#connection.write(typeof bytes === "string" ? latin1Bytes(bytes) : bytes).catch(() => {});
  }

  async exchange(bytes: Uint8Array | string): Promise<string> {
    this.send(bytes);
    await this.#clock.advance(10);
    return this.take();
  }

  /** What has arrived since the last call, with one character for each byte. */
  take(): string {
    const received = this.#received;
    this.#received = "";
    return received;
  }

  async endWriting(): Promise<void> {
    await this.#connection.closeWrite();
  }

  close(): void {
    this.#connection.close();
  }

  async #readAll(): Promise<void> {
    const buffer = new Uint8Array(64 * 1024);
    try {
      for (;;) {
        const count = await this.#connection.read(buffer);
        if (count === null) break;
        this.#received += latin1Text(buffer, 0, count);
      }
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error;
    }
    this.ended = true;
    this.close(); // as real clients do
  }
}

/** Delays the answers of the replica until it is opened. */
export function gate(harness: Harness): () => void {
  let open = (): void => {};
  harness.replica.gate = new Promise((resolve) => open = resolve);
  return () => {
    harness.replica.gate = null;
    open();
  };
}

/** A request with `Host`, and with `Content-Length` if it has a body. */
export function request(
  line: string,
  headers: readonly string[] = [],
  body?: string,
): string {
  const all = ["Host: n1", ...headers];
  if (body !== undefined) all.push(`Content-Length: ${body.length}`);
  return `${line} HTTP/1.1\r\n${all.map((header) => `${header}\r\n`).join("")}\r\n${body ?? ""}`;
}

/** The status codes of the answers in `text`. */
export function statuses(text: string): number[] {
  return [...text.matchAll(/HTTP\/1\.1 (\d{3}) /g)].map((match) => Number(match[1]));
}

export function item(text: string): Uint8Array {
  return utf8(text);
}

function logTo(lines: string[]): Log {
  const write = (level: string) => (event: string, fields: unknown = {}) =>
    void lines.push(`${level} ${event} ${JSON.stringify(fields)}`);
  const log: Log = {
    debug: write("debug"),
    info: write("info"),
    warn: write("warn"),
    error: write("error"),
    with: () => log,
  };
  return log;
}
