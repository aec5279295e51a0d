/**
 * What etcd promises to the client of one watch. The client resumes after `position`, on any node, so
 * the checks also hold from one stream to the next.
 */

import assert from "node:assert/strict";
import type { KeyOrRange } from "../../../src/state/kv/mod.ts";
import { byKey, type Event, type RevisionModel } from "./revision_model.ts";

export class WatchModel {
  readonly keys: KeyOrRange;
  /** The client has all events up to this revision, or does not want them. */
  position: number;
  readonly #model: RevisionModel;

  constructor(model: RevisionModel, keys: KeyOrRange, position: number) {
    [this.#model, this.keys, this.position] = [model, keys, position];
  }

  get isCurrent(): boolean {
    return this.#model.events(this.keys, this.position).length === 0;
  }

  /** One message: in order, none twice, none missing, whole revisions, the right previous items. */
  events(events: readonly Event[]): void {
    const [first, last] = [events[0]?.revision ?? 0, events.at(-1)?.revision ?? 0];
    assert.ok(first > this.position, `a watch at ${this.position} gets an event of ${first}`);
    const got = byKey(events);
    // As in etcd, an event loses its previous item once its revision is the compacted one.
    const wanted = this.#model.events(this.keys, this.position, last).map((one, at) =>
      one.revision <= this.#model.compacted && !got[at]?.previous ? { ...one, previous: null } : one
    );
    const counts = `${events.length} events up to ${last}, not the ${wanted.length} of the model`;
    assert.deepEqual(got, wanted, `a watch at ${this.position} gets ${counts}`);
    this.position = last;
  }

  progress(revision: number): void {
    const what = `a watch at ${this.position} gets the progress ${revision}`;
    assert.ok(revision >= Math.max(1, this.position) && revision <= this.#model.applied, what);
    const [missed] = this.#model.events(this.keys, this.position, revision);
    assert.ok(missed === undefined, `${what} before the event of ${missed?.revision}`);
    this.position = revision;
  }

  /** The watch has ended, and can begin again at `revision`. Its node has no history up to `floor`. */
  compacted(revision: number, floor: number): void {
    const oldest = Math.max(this.#model.compacted, floor + 1);
    assert.ok(
      revision > this.position + 1 && revision <= oldest,
      `a watch at ${this.position} is compacted to ${revision}, but the oldest revision is ${oldest}`,
    );
    this.position = revision - 1;
  }
}
