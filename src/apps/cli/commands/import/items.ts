/** Imports lines of JSON, which are stored one by one as they are read. */

import { CommandError, EMPTY, shellPath, usageError } from "../../../../base/mod.ts";
import { ALL_PERMISSIONS, coversKey, type KevaClient, KevaError } from "../../../../client/mod.ts";
import type { Context } from "../../context.ts";
import { connectAndName } from "../../connect/named_cluster.ts";
import {
  type ExportedItem,
  ImportItemParser,
  type ImportSource,
  ITEM_LINE_BYTES_MAX,
  ItemImporter,
  loadConfiguration,
  readJsonValues,
  readLines,
  type SourceItem,
} from "../../../formats/mod.ts";
import { printUndo, type UndoTarget, withUndo, writesAt } from "../../history/undo_command.ts";
import { ProgressCounter } from "../../io/counter.ts";
import { itemCountText } from "../../../common/mod.ts";
import { openInput } from "../../io/input.ts";
import { abortableChunks, runInterruptibly } from "../../io/interruption.ts";
import { checkUndoKept, planUndo, type UndoPlan, undoScopeOf } from "../../../revert/mod.ts";
import { printNotice, warn } from "../../io/messages.ts";
import { appOf } from "../../io/app.ts";
import { importChanges, inDoubt, PARTLY_STORED } from "./changes.ts";
import { emptyInputText, formatAt, type ImportOptions } from "./input.ts";

export async function importItems(context: Context, options: ImportOptions): Promise<void> {
  const { file, parallel, encoding, dryRun } = options;
  const named = formatAt(context, file);
  const notItems = () =>
    usageError(
      `to store ${shellPath(file ?? "-")} as keys, add their prefix, as in --prefix app/`,
    );
  if (named === "dir") throw notItems();
  const missing = "there are no items; name a file, or send them through a pipe";
  const { chunks, sizeBytes } = openInput(context, { file, missing });
  const verb = dryRun ? "read" : "stored";
  const counter = new ProgressCounter(context, { verb, bytesTotal: sizeBytes });
  const { client, flags } = await connectAndName(context, options);
  const reader = new ImportItemParser(encoding, (warning) => {
    counter.clear();
    warn(context, warning);
  });
  const items: SourceItem[] = [];
  let written = writesAt([]);
  let folder: Uint8Array | undefined;
  let [expired, held, leased, areKeysReadable] = [0, 0, false, true];
  let plan: UndoPlan = { permissions: ALL_PERMISSIONS };
  let planning: Promise<UndoPlan> | undefined;
  const put = async ({ key, value, ...about }: ExportedItem, place: string) => {
    // An export or a backup shows a lock or a registration as an item that expires.
    if (about.expiresMs !== undefined && await hasLease(client, key)) {
      held++;
      return false;
    }
    // It would be deleted at once, and with it the item that its key has now.
    if ((about.expiresMs ?? Infinity) <= context.ports.clock.wallTime()) {
      expired++;
      return false;
    }
    folder = sharedFolder(folder ?? key, key);
    if (dryRun) {
      const { contentType = "application/octet-stream" } = about;
      items.push({
        key,
        value,
        ...about,
        contentType,
        isUntyped: about.contentType === undefined,
        place,
      });
      return true;
    }
    leased ||= about.lease !== undefined;
    plan = await (planning ??= planUndo(appOf(context), client));
    const { read, write } = plan.permissions;
    areKeysReadable &&= coversKey(read, key) || !coversKey(write, key);
    const { revision } = await client.put(key, value, { ...about, asJob: plan.asJob });
    const { first, last, count } = written;
    written = {
      first: Math.min(first || revision, revision),
      last: Math.max(last, revision),
      count: count + 1,
    };
    return true;
  };
  const target = (): UndoTarget => ({
    prefix: folder ?? EMPTY,
    scope: undoScopeOf(plan, { prefix: folder ?? EMPTY }, { areKeysReadable }),
    leased,
    flags,
    asJob: plan.asJob,
  });
  const beforeExit = () => printUndo(context, target(), inDoubt(written, plan));
  const importer = new ItemImporter({ put, parallel, counter, reader, dryRun });
  try {
    await runInterruptibly(context, dryRun ? "nothing was stored" : PARTLY_STORED, (signal) => {
      const lines = readLines(abortableChunks(counter.count(chunks), signal), ITEM_LINE_BYTES_MAX);
      return importer.run(readJsonValues(lines, ITEM_LINE_BYTES_MAX), signal);
    }, { beforeExit });
  } catch (error) {
    // A file of items may have any name, so the name counts only if the file has none.
    const isConfiguration = named === "env" || named === "yaml" || named === "toml";
    if (isConfiguration && !importer.hasBegun) throw notItems();
    throw withUndo(error, target(), importer.doubtful > 0 ? inDoubt(written, plan) : written);
  }
  if (!importer.hasBegun) throw new CommandError(emptyInputText(file));
  if (expired > 0) printNotice(context, `left out, because expired: ${itemCountText(expired)}`);
  if (held > 0) {
    warn(
      context,
      `left out, because a running program has the key in a lease: ${itemCountText(held)}`,
    );
  }
  if (dryRun) {
    const stored = await withoutEndedLeases(client, items);
    warnOfEndedLeases(context, items.length - stored.length);
    const { retyped } = await loadConfiguration();
    const source: ImportSource = {
      items: stored,
      replacementOf: (former, item) => item.isUntyped ? retyped(former, item) : item,
    };
    return await importChanges(context, source, {
      ...options,
      client,
      flags,
      inParts: true,
      under: EMPTY,
      folder,
    });
  }
  warnOfEndedLeases(context, importer.leaseEnded);
  context.stdout.write(`stored ${itemCountText(importer.stored)}\n`);
  if (await checkUndoKept(appOf(context), client, { plan, first: written.first })) {
    printUndo(context, target(), written);
  }
}

/** False also for a caller that may only write. */
async function hasLease(client: KevaClient, key: Uint8Array): Promise<boolean> {
  try {
    return (await client.get(key))?.lease !== undefined;
  } catch (error) {
    if (error instanceof KevaError && error.status === 403) return false;
    throw error;
  }
}

async function withoutEndedLeases(
  client: KevaClient,
  items: readonly SourceItem[],
): Promise<SourceItem[]> {
  const ended = new Set<string | undefined>();
  for (const lease of new Set(items.flatMap(({ lease }) => lease ?? []))) {
    if (await client.lease(lease) === null) ended.add(lease);
  }
  return items.filter(({ lease }) => !ended.has(lease));
}

function warnOfEndedLeases(context: Context, count: number): void {
  if (count > 0) warn(context, `left out, because the lease has ended: ${itemCountText(count)}`);
}

function sharedFolder(one: Uint8Array, other: Uint8Array): Uint8Array {
  const differsAt = one.findIndex((byte, at) => byte !== other[at]);
  const shared = differsAt === -1 ? one : one.subarray(0, differsAt);
  return shared.slice(0, shared.lastIndexOf(0x2f) + 1);
}
