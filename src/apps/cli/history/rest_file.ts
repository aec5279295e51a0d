/** Saves what a revert that stops half way has not written, if the history may no longer have it. */

import { CommandError, DiskError, shellPath } from "../../../base/mod.ts";
import type { HeldRevert, KevaClient } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { formatItem, openExportWriter } from "../../formats/mod.ts";
import { type ConnectionFlags, connectionWords } from "../io/connection_flags.ts";
import type { UndoPlan } from "../../revert/mod.ts";
import { appOf } from "../io/app.ts";

/** The cluster may be what has failed, and an interrupted command has only seconds. */
const TIMEOUT_MS = 2_000;

/** A node reports a limit only if it would not keep the source of a revert for that revert. */
export async function mayLoseRevision(
  client: KevaClient,
  { plan, revision }: { readonly plan: UndoPlan; readonly revision: number },
): Promise<boolean> {
  const { limitBytes, oldestRevision = 0 } = await client.historyRoom({ timeoutMs: TIMEOUT_MS })
    .catch(() => plan);
  return (limitBytes ?? plan.limitBytes) !== undefined || oldestRevision > revision;
}

/** Returns a sentence that says how to store the items, or why they could not be saved. */
export async function saveRest(
  context: Context,
  held: HeldRevert,
  flags: ConnectionFlags,
): Promise<string> {
  const { stateDirectory = ".", ports: { disk, random } } = context;
  const path = `${stateDirectory}/revert-${random.bytes(4).toHex()}.jsonl`;
  try {
    disk.makeDirectory(stateDirectory);
    const output = openExportWriter(appOf(context), path);
    let count = 0;
    for await (const item of held.unwrittenItems()) {
      // The format has no leases, and such an item must not become permanent.
      if (item.lease === undefined) await output.write(formatItem(item, count++ === 0));
    }
    await output.finish();
  } catch (error) {
    if (!(error instanceof DiskError || error instanceof CommandError)) throw error;
    return `the other earlier items could not be saved: ${error.message}`;
  }
  const command = ["keva import", shellPath(path), ...connectionWords(flags)].join(" ");
  return `the history may drop the other earlier items, so they were saved; to store them: ${command}`;
}
