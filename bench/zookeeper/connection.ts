/** A session with a node of ZooKeeper, which answers in the order of the requests. */

import { Connection, connectTo } from "../load/connection.ts";
import { type Answer, headFault, LENGTH_BYTES, opening, type Request } from "./wire.ts";

/** Returns null for a correct answer, or describes the fault. It must not keep the bytes. */
type Check = (answer: Answer) => string | null;
type Call = { readonly check: Check; readonly resolve: (fault: string | null) => void };

export class ZooKeeperConnection extends Connection {
  readonly #calls: Call[] = [];
  #xid = 0;

  static async connect(port: number): Promise<ZooKeeperConnection> {
    const connection = new ZooKeeperConnection(await connectTo(port), opening());
    // The first answer grants the session. If the connection ends instead, calls say why.
    await connection.#expect(() => null);
    return connection;
  }

  /** Sends a request and checks its answer. Returns the fault, or null. Never rejects. */
  call(
    request: Request,
    { key, check }: { key: Uint8Array; check?: Check },
  ): Promise<string | null> {
    if (this.ended !== null) return Promise.resolve(this.ended);
    const xid = ++this.#xid;
    this.output.append(request.encode(xid, key));
    return this.#expect((answer) => headFault(answer, xid) ?? check?.(answer) ?? null);
  }

  #expect(check: Check): Promise<string | null> {
    return new Promise((resolve) => this.#calls.push({ check, resolve }));
  }

  protected override takeAll(filled: number): number {
    const { input: bytes, view } = this;
    let at = 0;
    while (filled - at >= LENGTH_BYTES) {
      const start = at + LENGTH_BYTES;
      const end = start + view.getUint32(at);
      if (end > filled) break;
      const call = this.#calls.shift();
      call?.resolve(call.check({ bytes, view, start, end }));
      at = end;
    }
    return at;
  }

  protected override fail(reason: string): void {
    for (const { resolve } of this.#calls) resolve(reason);
  }
}
