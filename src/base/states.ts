/**
 * Named states with asserted transitions, and marks for branches that rarely run. Both are counted,
 * so that the simulator can report what it never reaches. The product does not read the counts.
 */

import { assert } from "./assert.ts";

const counts = new Map<string, number>();

/** How often this process has reached each state and rare branch, including those with zero. */
export function reachedCounts(): ReadonlyMap<string, number> {
  return counts;
}

/** Declares a rare branch at the top of a module. Call the result whenever that branch runs. */
export function rareBranch(name: string): () => void {
  counts.set(name, 0);
  return () => count(name);
}

function count(name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1);
}

/** The states of one kind of object, each with the states that may follow it. */
export class Transitions<Name extends string> {
  readonly #subject: string;
  readonly #next: Readonly<Record<Name, readonly Name[]>>;

  constructor(subject: string, next: Readonly<Record<Name, readonly NoInfer<Name>[]>>) {
    this.#subject = subject;
    this.#next = next;
    for (const name of Object.keys(next)) counts.set(`${subject}: ${name}`, 0);
  }

  /** Counts and returns the first state of an object. */
  begin(name: Name): Name {
    count(`${this.#subject}: ${name}`);
    return name;
  }

  /** Returns `to`, and asserts that it is `from` or may follow it. */
  step(from: Name, to: Name): Name {
    if (to === from) return to;
    assert(this.#next[from].includes(to), `${this.#subject} does not go from ${from} to ${to}`);
    return this.begin(to);
  }
}
