/**
 * Chooses who writes a revert: the node if one transaction is enough, otherwise the client, from a
 * copy of the earlier items. Parts on the node could push their own source out of the history.
 */

import { bytesText, limits, printedKey } from "../../base/mod.ts";
import { revertActionOf, RevertCost } from "../../model/mod.ts";
import { KevaError } from "../error.ts";
import { HeldRevert, presentItem, type RevertCalls } from "./held_revert.ts";
import { diff, revertOnNode, type Send } from "../requests/history.ts";
import type { RevertAnswer, RevertOptions } from "../types.ts";

/** The moments are revisions, so that a request which is sent again means the same. */
type Options = RevertOptions & { readonly since: number; readonly until: number };

export async function revert(
  { client, send }: { readonly client: RevertCalls; readonly send: Send },
  options: Options,
): Promise<RevertAnswer> {
  const { skipped = 0, ...done } = await revertOnNode(send, options).then((answer) => {
    options.onProgress?.(answer.reverted);
    return answer;
  }, async (error) => {
    if (!options.inParts || !isTooMuchAtOnce(error)) throw error;
    return await writeCopy(client, await copyOf(client, send, options), options);
  });
  return { ...done, ...skipped > 0 && { skipped } };
}

function isTooMuchAtOnce(error: unknown): boolean {
  return error instanceof KevaError && error.effect === "none" &&
    (error.code === "stepFailed" || error.code === "timeout");
}

type Copy = { readonly held: HeldRevert; kept: number; skipped: number };

async function copyOf(client: RevertCalls, send: Send, options: Options): Promise<Copy> {
  const [copy, cost] = [{ held: new HeldRevert(), kept: 0, skipped: 0 }, new RevertCost()];
  for await (const one of diff(send, { ...options, values: true })) {
    const action = revertActionOf(one, options);
    if (action === "fail") throw conflictAt(one.key, options.until);
    if (action === "keep") copy.kept++;
    if (action === "skip") copy.skipped++;
    if (action !== "write" && action !== "overwrite") continue;
    cost.add(one);
    if (!cost.fitsMemory) throw tooLarge();
    const present = action === "write" ? one.after : await presentItem(client, one.key, options);
    await copy.held.add(one, present);
  }
  return copy;
}

async function writeCopy(
  client: RevertCalls,
  { held, kept, skipped }: Copy,
  options: Options,
): Promise<RevertAnswer> {
  let reverted = 0;
  try {
    const done = await held.write(client, {
      ...options,
      onProgress: (count) => {
        reverted = count;
        options.onProgress?.(count);
      },
    });
    return { ...done, kept: kept + done.kept, skipped: skipped + (done.skipped ?? 0) };
  } catch (cause) {
    if (!(cause instanceof KevaError) || reverted === 0) throw cause;
    const rest = cause.code === "conditionFailed" ? "" : "; the same revert goes on with the rest";
    const next = `${reverted} keys were reverted before that${rest}.`;
    throw new KevaError({ ...cause, message: cause.message, effect: "unknown", next, cause });
  }
}

function conflictAt(key: Uint8Array, until: number): KevaError {
  const message = `the key ${printedKey(key)} has changed since revision ${until}`;
  const next = "Set conflicts to skip or to overwrite.";
  return new KevaError({ code: "conditionFailed", status: 412, effect: "none", message, next });
}

function tooLarge(): KevaError {
  const message = `the earlier items take more than ${bytesText(limits.heldRevertBytesMax)}`;
  const next = 'Revert fewer keys, or run "keva revert", which copies them to a temporary file.';
  return new KevaError({ code: "stepFailed", status: 409, effect: "none", message, next });
}
