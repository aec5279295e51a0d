/** All experiments. */

import { access } from "./access.ts";
import { alone, aloneMemory } from "./alone.ts";
import { backups, largeBackups } from "./backups.ts";
import { closed } from "./closed.ts";
import { commands } from "./commands.ts";
import { deleted } from "./deleted.ts";
import { diskBytes, durability } from "./disk.ts";
import type { Experiment } from "./experiment.ts";
import { extremes } from "./extremes.ts";
import { failover } from "./failover.ts";
import { besideFlood } from "./flood.ts";
import { floodMemory } from "./flood_memory.ts";
import { million, tenMillion } from "./growth.ts";
import { idle } from "./idle.ts";
import { keys, trust } from "./keys.ts";
import { long } from "./long.ts";
import { many } from "./many.ts";
import { joins, replacement } from "./members.ts";
import { once } from "./once.ts";
import { OVERWRITES } from "./overwrites.ts";
import { oldRevisions } from "./past.ts";
import { denoKv, http2 } from "./protocols.ts";
import { restart } from "./restart.ts";
import { slowDisk } from "./slow_disk.ts";
import { snapshots } from "./snapshots.ts";
import { continuousBackup, longHistory } from "./undo.ts";
import { watching } from "./watching.ts";

/** Those of docs/performance.md. The longest come last. */
export const PAGE_EXPERIMENTS: readonly Experiment[] = [
  restart,
  failover,
  aloneMemory,
  snapshots,
  ...OVERWRITES,
];

export const EXPERIMENTS: readonly Experiment[] = [
  restart,
  million,
  tenMillion,
  ...OVERWRITES,
  slowDisk,
  failover,
  snapshots,
  backups,
  largeBackups,
  continuousBackup,
  longHistory,
  oldRevisions,
  replacement,
  joins,
  http2,
  denoKv,
  diskBytes,
  durability,
  idle,
  keys,
  trust,
  access,
  watching,
  many,
  once,
  alone,
  aloneMemory,
  closed,
  deleted,
  long,
  extremes,
  commands,
  besideFlood,
  floodMemory,
];
