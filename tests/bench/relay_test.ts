/** The relay delays bytes in both directions, and changes nothing else. */

import assert from "node:assert/strict";
import { Relay } from "../../bench/relay.ts";
import { LINUX, testWith } from "../support/needs.ts";
import { freePorts } from "../support/ports.ts";

const hostname = "127.0.0.1";

testWith("a relay adds its round trip, and keeps all bytes in order", [LINUX], async () => {
  const [from, to] = freePorts(2) as [number, number];
  const relay = new Relay({ from, to, roundTripMs: 30 });
  using listener = Deno.listen({ hostname, port: to });
  using client = await Deno.connect({ hostname, port: from });
  const server = await listener.accept();
  const startMs = performance.now();
  await client.write(Uint8Array.of(1));
  await server.read(new Uint8Array(1));
  const sent = Uint8Array.from({ length: 500_000 }, (_, at) => at % 251);
  const [received] = await Promise.all([
    new Response(client.readable).bytes(),
    new Blob([sent]).stream().pipeTo(server.writable),
  ]);
  assert.ok(performance.now() - startMs >= 30);
  assert.deepEqual(received, sent);
  await relay.close();
});
