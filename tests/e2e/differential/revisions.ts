/**
 * Which revisions of Keva stand for which of etcd. etcd counts changes of keys. Keva also counts other
 * entries of its log, so the state of one revision of etcd lasts for several of Keva.
 */

import { type Both, Revision } from "./message.ts";

export class Revisions {
  /** etcd's last revision. */
  present: number;
  /** In etcd's numbers. 0: there was no compaction. */
  compacted = 0;
  /** The revision of etcd at which this run began. */
  readonly first: number;
  /** For each revision of etcd from `first` on, that of Keva in which the same change was made. */
  readonly #changes: number[];
  /** The last revision that Keva has reported. */
  #seen: number;

  constructor(first: Both<number>) {
    this.first = this.present = first.etcd;
    this.#changes = [this.#seen = first.keva];
  }

  /** Takes the revisions in the headers of two answers. Returns what is wrong with them, if anything. */
  note({ etcd, keva }: Both<number>): string | undefined {
    const seen = this.#seen;
    this.#seen = Math.max(seen, keva);
    if (etcd === this.present) return undefined;
    this.#changes.push(keva);
    if (etcd !== ++this.present) return `etcd has skipped revision ${this.present}`;
    return keva > seen ? undefined : `Keva changed keys in revision ${keva}, after ${seen}`;
  }

  /** The revision in which the change was made. */
  change(etcd: number): Revision {
    return pair(etcd, this.#changeOf(etcd));
  }

  /** Any revision with the same state. `draw` chooses it. */
  state(etcd: number, draw: number): Revision {
    const from = this.#changeOf(etcd);
    return pair(etcd, from + draw % (this.#changeOf(etcd + 1) - from));
  }

  /** Any revision from which a watch gets the same changes. `etcd` may be the next revision. */
  start(etcd: number, draw: number): Revision {
    if (etcd === this.first || etcd === this.compacted) return this.change(etcd);
    return pair(etcd, Number(this.state(etcd - 1, draw).numbers.keva) + 1);
  }

  /** The revision of etcd whose state Keva had at its revision `keva`. */
  stateOf(keva: number): number {
    let at = this.#changes.length - 1;
    while (at >= 0 && this.#changes[at]! > keva) at--;
    return this.first + at;
  }

  /** Undefined if Keva has changed no key in this revision. */
  changeAt(keva: number): number | undefined {
    const etcd = this.stateOf(keva);
    return this.#changeOf(etcd) === keva ? etcd : undefined;
  }

  #changeOf(etcd: number): number {
    return this.#changes[etcd - this.first] ?? this.#seen + 1;
  }
}

function pair(etcd: number, keva: number): Revision {
  return new Revision({ etcd: BigInt(etcd), keva: BigInt(keva) });
}
