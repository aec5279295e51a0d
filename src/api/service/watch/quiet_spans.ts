/**
 * Records that say between which revisions the keys of a watch have not changed.
 *
 * A client of etcd resumes a watch after its last event, which may have left the history long ago.
 * It cannot be told a later revision, because programs fail on a response without events that they
 * have not asked for. So its node tells the cluster, and the next node skips the quiet revisions.
 *
 * Invariant: a span is a fact about the committed log, and so holds for every caller and for good.
 * If one is lost, a watch ends as compacted; it never misses a change.
 */

import { type Clock, type Hash, latin1Bytes, latin1Text, limits } from "../../../base/mod.ts";
import { RecordTable, type Revision } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { updateRecords, waitUntilApplied } from "../record_change.ts";

/** Watches with this id have no event after the revision `after`, up to and including `upTo`. */
export type QuietSpan = { readonly id: string; readonly after: Revision; readonly upTo: Revision };

type Options = { readonly replica: Replica; readonly clock: Clock; readonly hash: Hash };

const RECORDS = 16;
const DIGEST_BYTES = 16;
const SPANS_PER_RECORD = limits.recordBodyBytesMax / (DIGEST_BYTES + 16);
/** A node stores this many spans at a time, which leaves room for those of other nodes. */
const SPANS_MAX = RECORDS * SPANS_PER_RECORD / 2;
const ATTEMPTS = 3;

/** In a record, the id of a span is a digest. The newest spans come first. */
const TABLE = new RecordTable<{ readonly name: string; readonly spans: readonly QuietSpan[] }>({
  kind: "setting",
  prefix: "quiet/",
  ignoresMalformed: true,
  nameOf: ({ name }) => name,
  read(reader, name) {
    const spans = [];
    while (reader.remaining > 0) {
      const id = latin1Text(reader.raw(DIGEST_BYTES));
      spans.push({ id, after: reader.u64(), upTo: reader.u64() });
    }
    return { name, spans };
  },
  write(writer, { spans }) {
    for (const { id, after, upTo } of spans) writer.raw(latin1Bytes(id)).u64(after).u64(upTo);
  },
});

export class QuietSpans {
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
  }

  /** The revision up to which watches with this id are known to have no event after `revision`. */
  skip(id: string, revision: Revision): Revision {
    const digest = this.#digest(id);
    const spans = this.#stored(recordOf(digest))
      .filter((span) => span.id === digest && span.after <= revision);
    return Math.max(revision, ...spans.map(({ upTo }) => upTo));
  }

  /** Stores the spans of several callers, in equal shares, and waits until other nodes have them. */
  async store(byCaller: readonly (readonly QuietSpan[])[], deadlineAt: number): Promise<void> {
    const { replica } = this.#options;
    const spans = equalShares(byCaller.map(joined))
      .map((span) => ({ ...span, id: this.#digest(span.id) }));
    const records = [...Map.groupBy(spans, ({ id }) => recordOf(id))];
    for (let attempt = 0; attempt < ATTEMPTS && records.length > 0; attempt++) {
      const stored = await updateRecords(replica, {
        checks: records.map(([name]) => TABLE.unchanged(replica.state, name)),
        mutations: records.map(([name, added]) => {
          const all = joined([...added, ...this.#stored(name)]);
          return TABLE.set({ name, spans: all.slice(0, SPANS_PER_RECORD) });
        }),
      }, deadlineAt);
      if (stored.ok) return void await waitUntilApplied(this.#options, stored.value);
      if (!(await replica.linearize(deadlineAt)).ok) return;
    }
  }

  #stored(name: string): readonly QuietSpan[] {
    return TABLE.get(this.#options.replica.state, name)?.spans ?? [];
  }

  #digest(id: string): string {
    return latin1Text(this.#options.hash.sha256(latin1Bytes(id)), 0, DIGEST_BYTES);
  }
}

function recordOf(digest: string): string {
  return String(digest.charCodeAt(0) % RECORDS);
}

/** One span for each id: the union of those that touch, and otherwise the latest. */
function joined(spans: readonly QuietSpan[]): QuietSpan[] {
  const byId = new Map<string, QuietSpan>();
  for (const span of spans) {
    const { id, after, upTo } = byId.get(span.id) ?? span;
    if (span.after > upTo) byId.set(id, span);
    else if (span.upTo >= after) {
      byId.set(id, { id, after: Math.min(after, span.after), upTo: Math.max(upTo, span.upTo) });
    }
  }
  return [...byId.values()];
}

function equalShares(lists: readonly QuietSpan[][]): QuietSpan[] {
  const taken: QuietSpan[] = [];
  for (let at = 0; lists.length > 0 && taken.length < SPANS_MAX; at++) {
    lists = lists.filter(({ length }) => length > at);
    for (const list of lists) taken.push(list[at] as QuietSpan);
  }
  return taken.slice(0, SPANS_MAX);
}
