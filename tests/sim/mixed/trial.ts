/** Runs the trial that the seed has drawn for its healed cluster. All checks stay in force. */

import { bearFullDisks } from "../trials/full_disks.ts";
import { bearSlowLinks, bearWrongClocks } from "../trials/links_and_clocks.ts";
import { bearOutdatedValues } from "../trials/outdated_values.ts";
import type { World } from "./world.ts";

export async function runTrial(world: World): Promise<void> {
  const { cluster, random, nemesis, swarm, advance } = world;
  const options = { cluster, random, nemesis, served: world.until };
  const isComplete = nemesis.lost.size === 0;
  world.trace.add("sim", `trial: ${swarm.trial}`);
  switch (swarm.trial) {
    case "none":
      return;
    case "freedSpace":
      return await world.valueFiles.awaitFreedSpace(advance);
    case "restart":
      await world.valueFiles.awaitFreedSpace(advance);
      return await world.valueFiles.checkRestart(() => world.healthy("after a restart"));
    case "fullDisks":
      await bearFullDisks(options);
      nemesis.calm();
      return await world.healthy("with space");
    case "outdatedValues":
      if (isComplete && cluster.ids.length >= 3 && !swarm.hasSmallDisks) {
        await bearOutdatedValues(options);
      }
      return await world.healthy("with space");
    case "damagedFiles":
      world.damagedFiles.damageSeveral();
      await world.damagedFiles.awaitRepairs(advance);
      return await world.healthy("after repairs");
    case "slowLinks":
      if (isComplete) await bearSlowLinks(options, Math.min(swarm.bytesPerMs, 100));
      return;
    case "clockCorrections":
      world.keptHistory.stop();
      if (isComplete) await bearWrongClocks(options);
  }
}
