/**
 * Nests names at their slashes, for exports and for live objects. If `a` has a value of its own, `a/b`
 * stands beside it with the slash in its name. The result does not depend on the order of the calls.
 */

import { concat, utf8 } from "../base/mod.ts";

/** Names with more slashes keep the rest, so that no parser runs out of stack. */
export const NAME_DEPTH_MAX = 32;

/** `beside` has the names that would be nested under this one if it had no value. */
type Leaf<T> = { value: T; beside?: Set<string> };

export class NameTree<T> {
  readonly members = new Map<string, NameTree<T> | Leaf<T>>();
  /** The members that were added, changed or removed. The reader of the tree clears it. */
  readonly changed = new Set<string>();
  readonly #depth: number;
  readonly #isPlaceholder: (value: T) => boolean;
  /** A value such as `{}` or null under the name of this folder, which stands for it while it is empty. */
  #placeholder: Leaf<T> | undefined;

  constructor(isPlaceholder: (value: T) => boolean = () => false, depth = 0) {
    this.#isPlaceholder = isPlaceholder;
    this.#depth = depth;
  }

  /** What stands under a name: a folder with members, or a value. */
  get(name: string): NameTree<T> | { readonly value: T } | undefined {
    const member = this.members.get(name);
    return member instanceof NameTree && member.members.size === 0 ? member.#placeholder : member;
  }

  /** The member whose value keeps the member `name` from being nested. */
  hiderOf(name: string): string | undefined {
    return this.members.has(name) ? this.#folderOf(name) : undefined;
  }

  set(name: string, value: T): void {
    const head = this.#folderOf(name);
    if (head !== undefined) {
      const outer = this.members.get(head) ?? this.#newFolder();
      if (outer instanceof NameTree) {
        this.members.set(head, outer);
        this.changed.add(head);
        return outer.set(name.slice(head.length + 1), value);
      }
      (outer.beside ??= new Set()).add(name);
    }
    if (this.#isPlaceholder(value) && !name.includes("/")) return this.#setPlaceholder(name, value);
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
      this.#tidy(head, outer);
      return true;
    }
    const folder = this.members.get(name);
    if (folder instanceof NameTree && folder.#placeholder) {
      folder.#placeholder = undefined;
      this.#tidy(name, folder);
      return true;
    }
    (outer as Leaf<T> | undefined)?.beside?.delete(name);
    const leaf = this.#remove(name);
    for (const other of leaf?.beside ?? []) {
      this.set(other, (this.#remove(other) as Leaf<T>).value);
    }
    return leaf !== undefined;
  }

  #newFolder(): NameTree<T> {
    return new NameTree(this.#isPlaceholder, this.#depth + 1);
  }

  #setPlaceholder(name: string, value: T): void {
    this.delete(name);
    const folder = this.members.get(name) as NameTree<T> | undefined ?? this.#newFolder();
    folder.#placeholder = { value };
    this.members.set(name, folder);
    this.changed.add(name);
  }

  #tidy(name: string, folder: NameTree<T>): void {
    if (folder.members.size === 0 && !folder.#placeholder) this.members.delete(name);
    this.changed.add(name);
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
    const isNested = slash > 0 && slash < name.length - 1 && this.#depth < NAME_DEPTH_MAX;
    return isNested ? name.slice(0, slash) : undefined;
  }

  *#entries(path: string): Generator<[string, T]> {
    for (const [name, member] of this.members) {
      if (member instanceof NameTree) yield* member.#entries(`${path}${name}/`);
      const leaf = member instanceof NameTree ? member.#placeholder : member;
      if (leaf) yield [path + name, leaf.value];
    }
  }
}

/** Adds a slash to a prefix that ends in a letter or digit, or `app` would include `apple/`. */
export function asFolder(prefix: Uint8Array): Uint8Array {
  const endsInWord = /[\p{L}\p{M}\p{N}]$/u.test(new TextDecoder().decode(prefix));
  return endsInWord ? concat([prefix, utf8("/")]) : prefix;
}
