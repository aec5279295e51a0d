/** What a `Service` needs for tokens, logins and policies, for tests that do not look into it. */

import type { Replica } from "../../src/node/mod.ts";
import { nativeHash } from "../../src/server/platform/mod.ts";
import { PolicyInForce } from "../../src/api/service/mod.ts";
import { MemoryLog } from "./memory_log.ts";
import { SeededRandom } from "./seeded_random.ts";
import { valueOf } from "./value_of.ts";

export async function authOptions(replica: Replica) {
  const log = new MemoryLog();
  const policy = valueOf(await PolicyInForce.open({ replica, log }));
  return { hash: nativeHash(), random: new SeededRandom(1), log, policy, required: true };
}
