import assert from "node:assert/strict";
import { runInterruptibly } from "../../../../src/apps/cli/io/interruption.ts";
import { world } from "../fake_context.ts";

Deno.test("a long command collects its garbage well below the memory limit", async () => {
  const { context } = world();
  let usedMib = 200;
  const process = {
    ...context.ports.process,
    memoryLimitBytes: () => 256 * 2 ** 20,
    privateBytes: () => usedMib * 2 ** 20,
    freeMemoryNow: () => void (usedMib = 50),
  };
  const limited = { ...context, ports: { ...context.ports, process } };
  assert.equal(await runInterruptibly(limited, "", () => Promise.resolve(usedMib)), 50);
});
