/**
 * Nests names at their slashes, for exports and for live objects. If `a` has a value of its own, `a/b`
 * stands beside it with the slash in its name. The result does not depend on the order of the calls.
 */

import { concat, utf8 } from "./bytes.ts";

/** Names with more slashes keep the rest, so that no parser runs out of stack. */
const DEPTH_MAX = 32;

/** `beside` has the names that would be nested under this one if it had no value. */
type Leaf<T> = { value: T; beside?: Set<string> };

export class NameTree<T> {
  readonly members = new Map<string, NameTree<T> | Leaf<T>>();
  /** The members that were added, changed or removed. The reader of the tree clears it. */
  readonly changed = new Set<string>();
  readonly #depth: number;

  constructor(depth = 0) {
    this.#depth = depth;
  }

  set(name: string, value: T): void {
    const head = this.#folderOf(name);
    if (head !== undefined) {
      const outer = this.members.get(head) ?? new NameTree<T>(this.#depth + 1);
      if (outer instanceof NameTree) {
        this.members.set(head, outer);
        this.changed.add(head);
        return outer.set(name.slice(head.length + 1), value);
      }
      (outer.beside ??= new Set()).add(name);
    }
    const former = this.members.get(name);
    this.changed.add(name);
    this.members.set(name, former instanceof NameTree ? { value } : { ...former, value });
    if (former instanceof NameTree) {
      for (const inner of former.#entries(`${name}/`)) this.set(...inner);
    }
  }

  /** Returns whether the name had a value. */
  delete(name: string): boolean {
    const head = this.#folderOf(name);
    const outer = head === undefined ? undefined : this.members.get(head);
    if (head !== undefined && outer instanceof NameTree) {
      if (!outer.delete(name.slice(head.length + 1))) return false;
      if (outer.members.size === 0) this.members.delete(head);
      this.changed.add(head);
      return true;
    }
    (outer as Leaf<T> | undefined)?.beside?.delete(name);
    const leaf = this.#remove(name);
    for (const other of leaf?.beside ?? []) {
      this.set(other, (this.#remove(other) as Leaf<T>).value);
    }
    return leaf !== undefined;
  }

  #remove(name: string): Leaf<T> | undefined {
    const leaf = this.members.get(name);
    if (leaf === undefined || leaf instanceof NameTree) return undefined;
    this.members.delete(name);
    this.changed.add(name);
    return leaf;
  }

  #folderOf(name: string): string | undefined {
    const slash = name.indexOf("/");
    const isNested = slash > 0 && slash < name.length - 1 && this.#depth < DEPTH_MAX;
    return isNested ? name.slice(0, slash) : undefined;
  }

  *#entries(path: string): Generator<[string, T]> {
    for (const [name, member] of this.members) {
      if (member instanceof NameTree) yield* member.#entries(`${path}${name}/`);
      else yield [path + name, member.value];
    }
  }
}

/** Adds a slash to a prefix that ends in a letter or digit, or `app` would include `apple/`. */
export function asFolder(prefix: Uint8Array): Uint8Array {
  const endsInWord = /[\p{L}\p{M}\p{N}]$/u.test(new TextDecoder().decode(prefix));
  return endsInWord ? concat([prefix, utf8("/")]) : prefix;
}
