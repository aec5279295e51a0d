/**
 * Makes read-only objects from a tree that changes. Each shares the unchanged folders with the one
 * before it, so a change costs only the folders on its path, and an earlier object stays as it was.
 */

import { printedKey, utf8 } from "../../base/mod.ts";
import { NameTree } from "../../model/mod.ts";
import { invalidValue } from "../encoding/values.ts";

/** Copying a folder with more names would be slow, so it becomes a proxy for many small maps. */
const PLAIN_NAMES_MAX = 2_000;
const BUCKETS = 1_024;

type Buckets = readonly (ReadonlyMap<string, unknown> | undefined)[];

const latest = new WeakMap<NameTree<unknown>, { object: object; buckets: Buckets | undefined }>();

/** `path` is the prefix of the folder's keys, for messages. Throws if a name is a value and a folder. */
export function snapshotOf(folder: NameTree<unknown>, path: string): object {
  const before = latest.get(folder);
  if (before && folder.changed.size === 0) return before.object;
  for (const name of folder.changed) {
    const hider = folder.hiderOf(name);
    if (hider === undefined) continue;
    throw invalidValue(
      `the key ${printedKey(utf8(path + hider))} would hide the keys under it`,
      "Delete it or them.",
    );
  }
  const buckets = folder.members.size > PLAIN_NAMES_MAX
    ? nextBuckets(folder, path, before?.buckets)
    : undefined;
  // Unlike an assignment, `fromEntries` treats __proto__ as a name like any other.
  const object = buckets ? proxyOf(buckets) : Object.freeze(
    Object.fromEntries(
      [...folder.members.keys()].sort().map((name) => [name, valueIn(folder, path, name)]),
    ),
  );
  folder.changed.clear();
  latest.set(folder, { object, buckets });
  return object;
}

/** Freezes parsed JSON, because a program that changed it would change later objects too. */
export function frozen<T>(root: T): T {
  for (const open: unknown[] = [root]; open.length > 0;) {
    const value = open.pop();
    if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) continue;
    for (const inner of Object.values(Object.freeze(value))) open.push(inner);
  }
  return root;
}

function valueIn(folder: NameTree<unknown>, path: string, name: string): unknown {
  const member = folder.get(name);
  return member instanceof NameTree ? snapshotOf(member, `${path}${name}/`) : member?.value;
}

function nextBuckets(
  folder: NameTree<unknown>,
  path: string,
  before: Buckets | undefined,
): Buckets {
  const buckets = [...before ?? new Array(BUCKETS)];
  for (const name of before ? folder.changed : folder.members.keys()) {
    const at = bucketOf(name);
    if (buckets[at] === before?.[at]) buckets[at] = new Map(buckets[at]);
    if (folder.members.has(name)) buckets[at].set(name, valueIn(folder, path, name));
    else buckets[at].delete(name);
  }
  return buckets;
}

/** The hash is FNV-1a. */
function bucketOf(name: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
  return (hash ^ hash >>> 16) & (BUCKETS - 1);
}

function proxyOf(buckets: Buckets): object {
  const find = (name: string | symbol) =>
    typeof name === "string" ? buckets[bucketOf(name)]?.get(name) : undefined;
  const refuse = () => false;
  let names: string[] | undefined;
  // `console.log` looks at the target instead of the proxy.
  const target = { [Symbol.for("nodejs.util.inspect.custom")]: (): object => ({ ...proxy }) };
  const proxy: object = new Proxy(target, {
    get: (_, name) => find(name) === undefined ? Reflect.get(target, name) : find(name),
    has: (_, name) => find(name) !== undefined || name in target,
    ownKeys: () => names ??= buckets.flatMap((bucket) => [...bucket?.keys() ?? []]).sort(),
    getOwnPropertyDescriptor: (_, name) =>
      find(name) === undefined
        ? undefined
        : { value: find(name), enumerable: true, configurable: true },
    set: refuse,
    defineProperty: refuse,
    deleteProperty: refuse,
    preventExtensions: refuse,
  });
  return proxy;
}
