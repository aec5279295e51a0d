/** Finds stored keys beside which the keys that an import writes would not reach a program. */

import { printedKey } from "../../base/mod.ts";
import { type KevaClient, KevaError } from "../../client/mod.ts";
import type { Change } from "./import_changes.ts";
import { variableName } from "./variable_name.ts";
import type { Stored } from "./entry.ts";
import { jsonOfStored } from "./kept_type.ts";

/** A prefix with more keys is not the configuration of one program, and its rest is not searched. */
const KEYS_MAX = 10_000;

/** One warning for each such key. */
export async function clashesOf(
  client: KevaClient,
  changes: readonly Change[],
  prefix: Uint8Array,
): Promise<string[]> {
  const nameOf = (key: Uint8Array) => new TextDecoder().decode(key.subarray(prefix.length));
  const written = changes.slice(0, KEYS_MAX).map(({ key }) => [nameOf(key), key] as const);
  if (written.length === 0) return [];
  const added = new Set(changes.filter(({ exists }) => !exists).map(({ key }) => key));
  const names = new Map(written);
  const variables = new Map(written.map(([name, key]) => [variableName(name), key]));
  const folders = new Map(
    written.flatMap(([name, key]) => foldersOf(name).map((folder) => [folder, key])),
  );
  const stored = await Array.fromAsync(client.list({ prefix, limit: KEYS_MAX })).catch((error) => {
    if (error instanceof KevaError && error.status === 403) return [];
    throw error;
  });
  const placeholders = new Set(
    changes.filter(({ item }) => isEmptyMapping(item ?? null)).map(({ key }) => nameOf(key)),
  );
  for (const { key } of stored.filter(({ key }) => folders.has(nameOf(key)))) {
    if (isEmptyMapping(await client.get(key))) placeholders.add(nameOf(key));
  }
  return stored.flatMap(({ key }) => {
    const name = nameOf(key);
    const nested = folders.get(name) ??
      foldersOf(name).filter((folder) => !placeholders.has(folder)).map((folder) =>
        names.get(folder)
      ).find(Boolean);
    const other = nested ?? variables.get(variableName(name));
    if (other === undefined || names.has(name) || placeholders.has(name)) return [];
    const harm = nested
      ? "cannot be nested in exports and live objects"
      : "become one variable, so keva run cannot use both";
    return `${printedKey(key)} and the ${added.has(other) ? "new" : "changed"} ${
      printedKey(other)
    } ${harm}; delete the first, or use --prune`;
  });
}

function isEmptyMapping(item: Stored | null): boolean {
  return item !== null && jsonOfStored(item) === "{}";
}

function foldersOf(name: string): string[] {
  return [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index));
}
