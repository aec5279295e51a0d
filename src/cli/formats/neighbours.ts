/** Looks at the keys beside one that is written, to warn of what a program would get wrong. */

import { bytesEqual, concat, printedKey, syntaxOf, utf8 } from "../../base/mod.ts";
import type { KevaClient } from "../../client/mod.ts";
import { variableName } from "./variable_name.ts";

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

/** The first keys under a prefix. A failure only costs a warning. */
async function firstKeysIn(client: KevaClient, prefix: Uint8Array, limit = NEIGHBOURS_MAX) {
  if (prefix.length === 0) return [];
  return await Array.fromAsync(client.list({ prefix, limit, timeoutMs: TIMEOUT_MS })).catch(
    () => [],
  );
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

/** People copy a name such as DB_POOL from the messages of `keva run`, where it stands for db/pool. */
export async function clashWarnings(client: KevaClient, key: Uint8Array): Promise<string[]> {
  const [hidden, hiding] = await Promise.all([overriddenBy(client, key), overriding(client, key)]);
  return [
    ...hidden.map((one) =>
      `and ${printedKey(one)} become one variable, so keva run cannot use both`
    ),
    ...hiding.map((one) => `is ignored by keva run, because ${printedKey(one)} overrides it`),
  ].map((text) => `${text}; delete one of them`);
}

function nameIn(folder: Uint8Array, key: Uint8Array): string {
  return new TextDecoder().decode(key.subarray(folder.length));
}

async function overriddenBy(client: KevaClient, key: Uint8Array): Promise<Uint8Array[]> {
  const folder = folderOf(key);
  const name = nameIn(folder, key);
  if (!/^[A-Z][A-Z\d_]*$/.test(name)) return [];
  return (await firstKeysIn(client, folder)).map((one) => one.key)
    .filter((one) => !bytesEqual(one, key) && variableName(nameIn(folder, one)) === name);
}

/** Any folder above the key may be the prefix of a program. */
async function overriding(client: KevaClient, key: Uint8Array): Promise<Uint8Array[]> {
  const found = [];
  for (const folder of foldersAbove(key)) {
    const exact = concat([folder, utf8(variableName(nameIn(folder, key)))]);
    if (bytesEqual(exact, key)) continue;
    const [first] = await firstKeysIn(client, exact, 1);
    if (first && bytesEqual(first.key, exact)) found.push(exact);
  }
  return found;
}
