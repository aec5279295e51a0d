/** A single replica grows into a cluster, and returns on its volume from before. It never serves. */

import assert from "node:assert/strict";
import { Fleet } from "./fleet.ts";

const GROWTH_MS_MAX = 120_000;

export async function runSoleVoter(seed: number, onLog: (line: string) => void): Promise<void> {
  const fleet = new Fleet({ seed, size: 1, onLog });
  const { clock, random } = fleet;
  const first = fleet.add(0);
  fleet.start(first);
  await clock.until(() => fleet.voters?.length === 1, GROWTH_MS_MAX);
  const copy = first.disk.afterCrash("drop");
  const count = random.between(3, 5);
  for (let number = 1; number < count; number++) fleet.start(fleet.add(number));
  await clock.until(() => fleet.voters?.length === count, GROWTH_MS_MAX);
  await clock.advance(random.below(3_000));
  fleet.kill(first);
  first.disk = copy;
  fleet.dnsDelayMsMax = random.below(2_000);
  fleet.start(first);
  await clock.until(() => {
    assert.ok(first.node?.outage !== null || first.node.leader === null, "an old copy serves");
    return first.process === undefined;
  });
}
