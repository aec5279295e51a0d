import assert from "node:assert/strict";
import { freePort, freePorts, freeRange } from "./ports.ts";

Deno.test("freePorts() leaves out ports in use, and refuses more than it has", () => {
  using taken = Deno.listen({ hostname: "127.0.0.1", port: freePort() });
  for (const ports of [freePorts(60), freePorts(60)]) {
    assert.equal(new Set(ports).size, 60);
    assert.ok(!ports.includes(taken.addr.port));
  }
  for (let round = 0; round < 20; round++) {
    const first = freeRange(20);
    assert.ok(taken.addr.port < first || taken.addr.port >= first + 20);
  }
  assert.throws(() => freePorts(99), /Fewer than 99 ports/);
});

Deno.test("another process never gets the ports of this one", async () => {
  // The other process tries the block of this one first.
  const program = `Math.random = () => ${(Math.floor(freePort() / 100) - 100 + 0.5) / 200};
    const { freePorts } = await import("${import.meta.resolve("./ports.ts")}");
    console.log(JSON.stringify(freePorts(60)));`;
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["eval", program] }).output();
  const others: number[] = JSON.parse(new TextDecoder().decode(stdout));
  assert.deepEqual(freePorts(60).filter((port) => others.includes(port)), []);
});
