/** Finds keys beside which those of an import would not reach a program. */

import { printedKey } from "../../base/mod.ts";
import { type KevaClient, KevaError } from "../../client/mod.ts";
import type { Change } from "./import_changes.ts";
import { variableClashes } from "./variable_clashes.ts";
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
  const written = changes.filter(({ item }) => item !== undefined).slice(0, KEYS_MAX);
  if (written.length === 0) return [];
  const added = written.filter(({ exists }) => !exists).map(({ key }) =>
    [nameOf(key), key] as const
  );
  const names = new Map(added);
  const folders = new Map(
    added.flatMap(([name, key]) => foldersOf(name).map((folder) => [folder, key])),
  );
  const listed = await Array.fromAsync(client.list({ prefix, limit: KEYS_MAX })).catch((error) => {
    if (error instanceof KevaError && error.status === 403) return [];
    throw error;
  });
  const pruned = new Set(changes.filter(({ item }) => !item).map(({ key }) => nameOf(key)));
  const stored = listed.map(({ key }) => key).filter((key) => !pruned.has(nameOf(key)));
  const variables = variableClashes(prefix, { written: written.map(({ key }) => key), stored })
    .map(({ key, other, text }) => {
      const state = names.has(nameOf(key)) ? "new" : "changed";
      return `${printedKey(other)} and the ${state} ${printedKey(key)} ${text}`;
    });
  const placeholders = new Set(
    changes.filter(({ item }) => isEmptyMapping(item ?? null)).map(({ key }) => nameOf(key)),
  );
  for (const key of stored.filter((key) => folders.has(nameOf(key)))) {
    if (isEmptyMapping(await client.get(key))) placeholders.add(nameOf(key));
  }
  const nestings = stored.flatMap((key) => {
    const name = nameOf(key);
    const other = folders.get(name) ??
      foldersOf(name).filter((folder) => !placeholders.has(folder)).map((folder) =>
        names.get(folder)
      ).find(Boolean);
    if (other === undefined || names.has(name) || placeholders.has(name)) return [];
    return `${printedKey(key)} and the new ${printedKey(other)} ` +
      "cannot be nested in exports and live objects; delete one of them";
  });
  return [...variables, ...nestings];
}

function isEmptyMapping(item: Stored | null): boolean {
  return item !== null && jsonOfStored(item) === "{}";
}

function foldersOf(name: string): string[] {
  return [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index));
}
