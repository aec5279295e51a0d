import assert from "node:assert/strict";
import { ReadPacer } from "../../../src/api/http/read_pacer.ts";
import { addressAccount, limits } from "../../../src/base/mod.ts";

/** Connections that always have data, and a clock whose turns the test ends. */
function flood(accounts: readonly string[], readBytes: number = limits.turnBytesMax) {
  let turn = Promise.withResolvers<void>();
  const pacer = new ReadPacer({ yield: () => turn.promise });
  const reads = accounts.map(() => 0);
  accounts.forEach(async (account, at) => {
    const read = pacer.pace({ read: () => Promise.resolve(readBytes) }, { account });
    for (; reads[at]! < 1_000; reads[at]!++) await read(new Uint8Array(0));
  });
  const settle = () => new Promise((resolve) => setTimeout(resolve));
  /** The reads of each connection so far, after this many more turns. */
  return async (turns: number): Promise<number[]> => {
    for (await settle(); turns > 0; turns--, await settle()) {
      const ended = turn;
      turn = Promise.withResolvers();
      ended.resolve();
    }
    return reads;
  };
}

Deno.test("a connection that has sent little does not wait", async () => {
  assert.deepEqual(await flood(["app"], limits.turnBytesMax / 128)(0), [128]);
});

Deno.test("only a few busy connections are read in a turn, and each gets one", async () => {
  const after = flood(Array(40).fill("greedy"));
  assert.equal((await after(1)).filter((reads) => reads > 1).length, 4);
  assert.deepEqual(await after(9), Array(40).fill(2));
});

Deno.test("a caller does not wait for the connections of another, or for many addresses", async () => {
  const strangers = Array.from({ length: 100 }, (_, at) => addressAccount(`10.0.0.${at}`));
  const after = flood([...strangers, ...Array(100).fill("greedy"), "modest"]);
  assert.equal((await after(5)).at(-1), 6);
});
