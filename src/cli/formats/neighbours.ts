/** Looks at the keys beside one that is written, to warn of what a program would get wrong. */

import { printedKey, syntaxOf } from "../../base/mod.ts";
import type { KevaClient } from "../../client/mod.ts";
import { variableClashes } from "./variable_clashes.ts";

/** How many keys of a folder are looked at. */
const NEIGHBOURS_MAX = 500;
/** How many folders are tried, from that of the key upwards. */
const FOLDERS_MAX = 3;
/** A warning is not worth waiting for the end of an outage. */
const TIMEOUT_MS = 2_000;

function folderOf(key: Uint8Array): Uint8Array {
  return key.subarray(0, key.lastIndexOf("/".charCodeAt(0)) + 1);
}

function* foldersAbove(key: Uint8Array): Iterable<Uint8Array> {
  for (let [folder, left] = [folderOf(key), FOLDERS_MAX]; left > 0 && folder.length > 0; left--) {
    yield folder;
    folder = folderOf(folder.subarray(0, -1));
  }
}

/** The first keys of a folder. A failure only costs a warning. */
async function firstKeysIn(client: KevaClient, prefix: Uint8Array) {
  const options = { prefix, limit: NEIGHBOURS_MAX, timeoutMs: TIMEOUT_MS };
  return await Array.fromAsync(client.list(options)).catch(() => []);
}

/** Whether keys beside `key` have types. If its folder is new, the folder above it counts. */
export async function hasTypedNeighbour(client: KevaClient, key: Uint8Array): Promise<boolean> {
  for (const folder of foldersAbove(key)) {
    const items = await firstKeysIn(client, folder);
    if (items.length > 0) {
      return items.some(({ contentType }) => syntaxOf(contentType) !== undefined);
    }
  }
  return false;
}

/** Any folder above the key may be the prefix of a program, unless it has too many keys for that. */
export async function clashWarnings(client: KevaClient, key: Uint8Array): Promise<string[]> {
  for (const folder of foldersAbove(key)) {
    const stored = (await firstKeysIn(client, folder)).map((item) => item.key);
    const [clash] = variableClashes(folder, { written: [key], stored });
    if (clash) return [`and ${printedKey(clash.other)} ${clash.text}`];
    if (stored.length === 0 || stored.length === NEIGHBOURS_MAX) break;
  }
  return [];
}
