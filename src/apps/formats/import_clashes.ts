/** Finds stored keys that could not be exported, or passed to a program, beside an import's new keys. */

import { printedKey } from "../../base/mod.ts";
import { isLockKey, isPlaceholder, isValueless, jsonOfStored } from "../../model/mod.ts";
import { type KevaClient, KevaError } from "../../client/mod.ts";
import { nameUnder } from "./entry.ts";
import type { Difference } from "./import_changes.ts";
import { variableName } from "./variable_name.ts";
import { foldersOf } from "./folders.ts";

/** A prefix with more keys is not the configuration of one program, and its rest is not searched. */
const KEYS_MAX = 10_000;

/** The usual ones: the default, and that of .NET. */
const SEPARATORS = ["_", "__"];

const ONE_VARIABLE =
  "become one variable, which keva run refuses; delete the former, or with --prune all keys that the import lacks";
const BOTH = "become one variable, which keva run refuses; keep only one of them in the source";
const OTHER_CASE =
  "differ only in letter case, so programs would keep the old value; write the name as it is " +
  "stored, or delete the former (keva run --uppercase passes all names in capitals)";
const FLATTENED =
  "are one variable, but live objects and other readers would lose the former; edit an export as YAML or JSON instead";
const LOST_VARIABLE =
  "differ in letter case, so programs would lose the former; write the name as it is stored, or " +
  "add --lossy (keva run --uppercase passes all names in capitals)";

/**
 * One sentence for each stored key that cannot be nested with a new one, or whose variable is that
 * of a new one, as it is or in capitals. A pruned key counts if its variable or its nesting is lost.
 */
export async function clashesOf(
  client: KevaClient,
  { changes, unchanged }: Difference,
  prefix: Uint8Array,
): Promise<string[]> {
  const nameOf = (key: Uint8Array) => nameUnder(prefix, key);
  const added = changes.flatMap(({ item, exists, replacesPlaceholder }) =>
    item && (!exists || replacesPlaceholder) ? item : []
  );
  if (added.length === 0) return [];
  const folders = new Map(
    added.flatMap(({ key }) => foldersOf(nameOf(key)).map((one) => [one, key])),
  );
  // Null over stored keys would be hidden by them, although it may be meant to remove them.
  const values = new Map(
    added.filter((item) => jsonOfStored(item) !== "{}").map(({ key }) => [nameOf(key), key]),
  );
  const bare = new Set(added.filter(isValueless).map(({ key }) => key));
  const variableOf = (key: Uint8Array) => variableName(nameOf(key));
  // Names with other signs, such as texts to translate, are not meant as variables.
  const isVariable = (key: Uint8Array) => /^[\w./-]+$/.test(nameOf(key));
  const named = added.map(({ key }) => key).filter(isVariable);
  const variablesOf = (key: Uint8Array) => SEPARATORS.map((one) => variableName(nameOf(key), one));
  const variables = new Map(named.flatMap((key) => variablesOf(key).map((one) => [one, key])));
  // After a move from .env to YAML, `PORT` would outlast `port`.
  const capitals = new Map(named.map((key) => [variableOf(key).toUpperCase(), key]));
  const rivalsOf = (key: Uint8Array) => ({
    same: variablesOf(key).map((one) => variables.get(one)).find(Boolean),
    alike: capitals.get(variableOf(key)) ?? variables.get(variableOf(key).toUpperCase()),
  });
  const pruned = new Set(changes.filter(({ item }) => !item).map(({ key }) => nameOf(key)));
  const inSource = new Set([...changes, ...unchanged].map(({ key }) => nameOf(key)));
  const stored = await Array.fromAsync(client.list({ prefix, limit: KEYS_MAX })).catch((error) => {
    if (error instanceof KevaError && error.status === 403) return [];
    throw error;
  });
  const clashes: string[] = [];
  const add = (key: Uint8Array, other: Uint8Array, what: string) =>
    clashes.push(`${printedKey(key)} and the new ${printedKey(other)} ${what}`);
  for (const { key } of changes.filter(({ key, item }) => !item && isVariable(key))) {
    const { same, alike } = rivalsOf(key);
    if (same && nameOf(key).includes("/") && !nameOf(same).includes("/")) add(key, same, FLATTENED);
    else if (!same && alike) add(key, alike, LOST_VARIABLE);
  }
  // A source may mean both `ui/save` and `ui/Save`, but hardly `db/pool` and `DB_POOL`.
  const addIfTwice = (key: Uint8Array) => {
    const { same } = rivalsOf(key);
    const depthOf = (one: Uint8Array) => foldersOf(nameOf(one)).length;
    if (same && depthOf(key) !== depthOf(same)) add(key, same, BOTH);
  };
  // No program runs on an empty prefix, so a first import stops none.
  if (stored.length > 0) named.forEach(addIfTwice);
  for (const { key, lease } of stored) {
    if (pruned.has(nameOf(key)) || isLockKey(key, lease)) continue;
    if (isVariable(key)) {
      const { same, alike } = rivalsOf(key);
      if (inSource.has(nameOf(key))) addIfTwice(key);
      else if (same) add(key, same, ONE_VARIABLE);
      else if (alike) add(key, alike, OTHER_CASE);
    }
    const inner = folders.get(nameOf(key));
    const other = inner ?? foldersOf(nameOf(key)).map((one) => values.get(one)).find(Boolean);
    const item = inner && await client.get(key);
    if (other === undefined || (item && isPlaceholder(item))) continue;
    const advice = inSource.has(nameOf(key))
      ? "keep only one of them in the source"
      : nestingAdvice(nameOf(key).slice(nameOf(other).length), { isBare: bare.has(other) });
    add(key, other, `cannot be nested in exports and live objects; ${advice}`);
  }
  return clashes;
}

/** `rest` is what the stored key's name has after that of the new key. */
function nestingAdvice(rest: string, { isBare }: { readonly isBare: boolean }): string {
  if (isBare) return "the latter has no value, so leave it out, or write {}";
  return /^\/\d+(\/|$)/.test(rest)
    ? "import the list's file with --numbered-lists, or replace its items with --prune"
    : "delete the former, or give each file a prefix of its own";
}
