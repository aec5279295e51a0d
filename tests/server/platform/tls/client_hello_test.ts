import assert from "node:assert/strict";
import { once } from "node:events";
import type { Socket } from "node:net";
import { PassThrough } from "node:stream";
import { isBrowserHello, peekAtHello } from "../../../../src/server/platform/tls/client_hello.ts";

/** The first record that these programs sent to `https://localhost`. */
function helloOf(program: string): Uint8Array {
  return Deno.readFileSync(new URL(`testdata/hello_${program}.bin`, import.meta.url));
}

Deno.test("browsers are told from other programs by their ClientHello", () => {
  const all = ["chromium", "firefox", "deno", "node", "curl"];
  assert.deepEqual(all.filter((name) => isBrowserHello(helloOf(name))), ["chromium", "firefox"]);
});

Deno.test("a ClientHello that is cut short or damaged causes no exception", () => {
  const hello = helloOf("node");
  for (let at = 0; at < hello.length; at++) {
    assert.equal(isBrowserHello(hello.subarray(0, at)), false);
    isBrowserHello(hello.with(at, 0xff));
  }
});

Deno.test("a ClientHello that arrives in pieces is seen whole, and can be read again", async () => {
  const hello = helloOf("firefox");
  const socket = new PassThrough();
  const seen = Promise.withResolvers<Uint8Array>();
  peekAtHello(socket as unknown as Socket, (record, putBack) => {
    putBack();
    seen.resolve(record);
  });
  for (const [from, to] of [[0, 3], [3, 1400], [1400, hello.length]]) {
    socket.write(hello.subarray(from, to));
  }
  assert.deepEqual(await seen.promise, hello);
  const [again] = await once(socket.resume(), "data");
  assert.deepEqual(new Uint8Array(again), hello);
});
