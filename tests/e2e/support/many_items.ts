/** Many items whose values follow from their numbers, so that a test need not keep them. */

import assert from "node:assert/strict";
import type { Node } from "./cluster.ts";
import { textOf } from "./kv.ts";

const AT_ONCE = 16;

export class ManyItems {
  readonly count: number;
  readonly #valueBytes: number;
  readonly #prefix: string;

  constructor(count: number, { valueBytes = 4096, prefix = "many/" } = {}) {
    this.count = count;
    this.#valueBytes = valueBytes;
    this.#prefix = prefix;
  }

  target(number: number): string {
    return `/v1/storage/key/${this.#prefix}${number}`;
  }

  value(number: number): string {
    return `<${number}>`.padEnd(this.#valueBytes, String(number % 10));
  }

  write({ client }: Node): Promise<void> {
    return this.#forEach(async (number) => {
      const body = new TextEncoder().encode(this.value(number));
      const answer = await client.request("PUT", this.target(number), { body });
      assert.equal(answer.status, 200, textOf(answer.body));
    });
  }

  /** Reads every item from the node's own files. */
  check({ client, name }: Node): Promise<void> {
    return this.#forEach(async (number) => {
      const answer = await client.request("GET", `${this.target(number)}?consistency=stale`);
      const text = textOf(answer.body);
      assert.ok(text === this.value(number), `${name}, item ${number}: ${text.slice(0, 200)}`);
    });
  }

  async #forEach(run: (number: number) => Promise<void>): Promise<void> {
    let next = 0;
    await Promise.all(Array.from({ length: AT_ONCE }, async () => {
      while (next < this.count) await run(next++);
    }));
  }
}
