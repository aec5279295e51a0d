/** The disks that a power failure can leave. */

import { hash } from "../storage/support.ts";
import type { SeededRandom } from "../support/seeded_random.ts";
import type { CrashMode, SimDisk } from "../support/sim_disk.ts";

export type Explored = { readonly recoveries: number; readonly operations: number };

/** `content` is equal for disks that recovery cannot distinguish. */
type Crashed = { readonly disk: SimDisk; readonly how: string; readonly content: string };

const RANDOM_CRASHES = 5;
const TORN_SECTORS_MAX = 4;

type Crash = readonly [mode: CrashMode, names: CrashMode];
const CRASHES: readonly Crash[] = [
  ["drop", "drop"],
  ["keep", "keep"],
  ["keep", "drop"],
  ["drop", "keep"],
  ...Array.from({ length: RANDOM_CRASHES }, (): Crash => ["random", "random"]),
  ...Array.from({ length: TORN_SECTORS_MAX }, (_, sectors): Crash => [sectors + 1, "keep"]),
];

const FOLDERS = ["data", "data/wal", "data/snapshots", "data/incoming", "data/values"];

/** Different results of a power failure at this moment. */
export function* crashesOf(running: SimDisk, random: SeededRandom): Generator<Crashed> {
  const seen = new Set<string>();
  for (const [mode, names] of CRASHES) {
    const disk = running.afterCrash(mode, random.below(2 ** 32), names);
    const content = contentOf(disk);
    if (seen.has(content)) continue; // often little is left to chance
    seen.add(content);
    yield { disk, content, how: `files ${mode}, names ${names}` };
  }
}

function contentOf(disk: SimDisk): string {
  const paths = FOLDERS.flatMap((folder) => disk.list(folder).map((name) => `${folder}/${name}`));
  return paths.map((path) =>
    FOLDERS.includes(path) ? path : `${path} ${hash.crc32(disk.read(path, Infinity))}`
  ).join();
}
