/** A data directory with two checkpoints, which together have every kind of block that they add. */

import { utf8 } from "../../src/base/mod.ts";
import { type Command, type Mutation, raiseLevelCommand } from "../../src/state/kv/mod.ts";
import { EveryRevision } from "../state/kv/every_revision.ts";
import { SimDisk } from "../support/sim_disk.ts";
import { withLimits } from "../support/with_limits.ts";
import { StoredState } from "./stored_state.ts";
import { value } from "./support.ts";

export const SAMPLE_OPTIONS = { segmentBytes: 1_500, values: { fileBytes: 20, cacheBytes: 0 } };

function put(key: string, text: string, more = {}): Mutation {
  return { kind: "put", key: utf8(key), value: utf8(text), contentType: "", ...more };
}

function write(...mutations: Mutation[]): Command {
  return { checks: [], mutations };
}

/** Each list is followed by a checkpoint. The last entry takes two blocks of the history. */
const COMMANDS: readonly (readonly Command[])[] = [
  [
    raiseLevelCommand([], 4),
    write(put("colour", "a very dark red", { contentType: "text/plain" }), put("empty", "")),
    write(put("brief", "expires soon", { lifetime: { afterMs: 5_000 } })),
  ],
  [
    { action: { kind: "grant", id: 7n, ttlMs: 60_000 } },
    write(put("colour", "blue", { lifetime: { lease: 7n } }), {
      kind: "delete",
      key: utf8("brief"),
    }),
    write(...["a", "b", "c", "d", "e"].map((key) => put(key, `value ${key}`))),
  ],
];

export async function checkpointSample(): Promise<{ disk: SimDisk; model: EveryRevision }> {
  const [disk, model] = [new SimDisk(), new EveryRevision()];
  await withLimits({ historyBlockBytes: 100 }, async () => {
    const stored = value(await StoredState.open(disk, SAMPLE_OPTIONS));
    for (const commands of COMMANDS) {
      for (const one of commands) await stored.append(model.apply(one, 1_000 + model.applied));
      await stored.save();
    }
    await stored.directory.release();
  });
  return { disk, model };
}
