/** A subclass and a mock with the types of 0.3.0. A test checks that they compile. */

import {
  type Bytes,
  type FolderListOptions,
  type Item,
  KevaClient,
  type Listed,
  type ListEntry,
  type ListOptions,
  type WatchEvent,
  type WatchOptions,
} from "../../src/client/public.ts";

export class Wrapped extends KevaClient {
  override get(key: Bytes): Promise<Item | null> {
    return super.get(key);
  }

  override list(options: FolderListOptions): AsyncGenerator<ListEntry, void, void>;
  override list(options?: ListOptions): AsyncGenerator<Listed, void, void>;
  override list(options?: ListOptions): AsyncGenerator<ListEntry, void, void> {
    return super.list(options);
  }

  override watch(options?: WatchOptions): AsyncGenerator<WatchEvent, void, void> {
    return super.watch(options);
  }
}

export function mockOf(item: Item): Pick<KevaClient, "get"> {
  const answer: ReturnType<KevaClient["get"]> = Promise.resolve(item);
  return { get: () => answer };
}

export async function found(client: KevaClient, cached: Item): Promise<Item[]> {
  const items = [await client.get("a")];
  items.push(cached);
  return items.filter((item): item is Item => item !== null);
}

export function prefixOf(options: Parameters<KevaClient["list" | "watch"]>[0]): Bytes | undefined {
  return options?.prefix;
}
