/** Every mutant, by the part of the product that has the mistake. */

import { AUTOPILOT_MUTANTS } from "./autopilot.ts";
import { CORE_MUTANTS } from "./core.ts";
import { DENO_KV_MUTANTS } from "./deno_kv.ts";
import { ETCD_MUTANTS } from "./etcd.ts";
import { MEMBER_MUTANTS } from "./members.ts";
import type { Mutant } from "./mutant.ts";
import { PROTOCOL_MUTANTS } from "./protocol.ts";
import { REGRESSION_MUTANTS } from "./regressions.ts";
import { REPLICA_MUTANTS } from "./replica.ts";
import { SETTINGS_MUTANTS } from "./settings.ts";
import { SHARING_MUTANTS } from "./sharing.ts";
import { STORAGE_MUTANTS } from "./storage.ts";
import { UNDO_MUTANTS } from "./undo.ts";
import { VALUE_MUTANTS } from "./values.ts";
import { WORST_DAY_MUTANTS } from "./worst_day.ts";
import { HISTORY_MUTANTS } from "./history.ts";

export const MUTANTS: readonly Mutant[] = [
  ...STORAGE_MUTANTS,
  ...VALUE_MUTANTS,
  ...PROTOCOL_MUTANTS,
  ...CORE_MUTANTS,
  ...REPLICA_MUTANTS,
  ...MEMBER_MUTANTS,
  ...DENO_KV_MUTANTS,
  ...ETCD_MUTANTS,
  ...SHARING_MUTANTS,
  ...UNDO_MUTANTS,
  ...SETTINGS_MUTANTS,
  ...WORST_DAY_MUTANTS,
  ...AUTOPILOT_MUTANTS,
  ...HISTORY_MUTANTS,
  ...REGRESSION_MUTANTS,
];
