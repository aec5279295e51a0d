/** Looks at the keys beside one that `keva put` writes, to warn of what a program would get wrong. */

import { printedKey, syntaxOf } from "../../base/mod.ts";
import type { KevaClient } from "../../client/mod.ts";
import { variableName } from "./variable_name.ts";

/** How many keys of a folder are looked at. */
const NEIGHBOURS_MAX = 500;
/** How many folders are tried, from that of the key upwards, until one has keys. */
const FOLDERS_MAX = 3;

function folderOf(key: Uint8Array): Uint8Array {
  return key.subarray(0, key.lastIndexOf("/".charCodeAt(0)) + 1);
}

/** The first keys of a folder. A failure only costs a warning. */
async function firstKeysIn(client: KevaClient, prefix: Uint8Array) {
  if (prefix.length === 0) return [];
  return await Array.fromAsync(client.list({ prefix, limit: NEIGHBOURS_MAX })).catch(() => []);
}

/** Whether keys beside `key` have types. If its folder is new, the folder above it counts. */
export async function hasTypedNeighbour(client: KevaClient, key: Uint8Array): Promise<boolean> {
  for (let [folder, left] = [folderOf(key), FOLDERS_MAX]; left > 0; left--) {
    const items = await firstKeysIn(client, folder);
    if (items.length > 0) {
      return items.some(({ contentType }) => syntaxOf(contentType) !== undefined);
    }
    folder = folderOf(folder.subarray(0, -1));
  }
  return false;
}

/** People copy a name such as DB_POOL from the messages of `keva run`, where it stands for db/pool. */
export async function clashWarnings(client: KevaClient, key: Uint8Array): Promise<string[]> {
  const folder = folderOf(key);
  const nameOf = (one: Uint8Array) => new TextDecoder().decode(one.subarray(folder.length));
  const name = nameOf(key);
  if (!/^[A-Z][A-Z\d_]*$/.test(name)) return [];
  return (await firstKeysIn(client, folder))
    .filter((one) => nameOf(one.key) !== name && variableName(nameOf(one.key)) === name)
    .map((one) =>
      `and ${
        printedKey(one.key)
      } become one variable, so keva run cannot use both; delete one of them`
    );
}
