/** How long a stopping replica waits to leave its cluster. The simulator runs whole fleets. */

import assert from "node:assert/strict";
import { ok } from "../../../src/base/mod.ts";
import { Maintenance } from "../../../src/server/autopilot/maintenance.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("a replica whose removal has begun waits to be told, although it has no leader", async () => {
  const [clock, lines] = [new VirtualClock(), [] as string[]];
  const log = {
    info: (line: string) => lines.push(line),
    warn: (line: string) => lines.push(line),
  };
  const network = { resolve: () => new Promise(() => {}) };
  const node = {
    id: "keva-3",
    leader: "keva-0" as string | null,
    isRemoved: false,
    membership: { voters: [], learners: [] },
    endDrain: () => {},
    memberOperations: { remove: () => (node.leader = null, ok({ isComplete: false })) },
  };
  const ports = { clock, log, network };
  const options = { self: node.id, initialMembers: ["keva-0"], dns: {}, ports };
  const maintenance = new Maintenance(
    ...[options, {}, node] as unknown as ConstructorParameters<typeof Maintenance>,
  );
  clock.after(10_000, () => node.isRemoved = true);
  await Promise.all([maintenance.leave(), clock.advance(11_000)]);
  maintenance.stop();
  assert.deepEqual(lines, ["this replica has left the cluster"]);
});
