/** Decides when a node stores how long its watches have been quiet; see `quiet_spans.ts`. */

import { type Account, type Clock, type Hash, untilDeadline } from "../../../base/mod.ts";
import { endOf, type Revision } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { type QuietSpan, QuietSpans } from "./quiet_spans.ts";

type Options = {
  readonly replica: Replica;
  readonly clock: Clock;
  /** Without it, nothing is stored. */
  readonly hash?: Hash | undefined;
};

type Stream = { readonly account: Account; quietSpans(): QuietSpan[] };

const INTERVAL_MS = 5_000;
/** The watches of a departing node wait at most this long before they move. */
const STORE_MS = 1_500;

export class QuietWatches {
  readonly streams = new Set<Stream>();
  /** Resolves when the spans from the latest departure of this node are stored, or cannot be. */
  handedOver: Promise<void> = Promise.resolve();
  readonly #options: Options;
  readonly #spans: QuietSpans | undefined;
  #dueAt = 0;
  #storedUpTo: Revision = 0;

  constructor(options: Options) {
    const { replica, hash } = this.#options = options;
    this.#spans = hash && new QuietSpans({ ...options, hash });
    // This listener is older than those that end the streams, so it runs first.
    replica.outages.listen(() => {
      if (replica.departure === null || this.streams.size === 0) return;
      this.handedOver = this.#store();
    });
  }

  /**
   * The revision after which a watch has to read, if it has all events up to `after`. Null if that
   * is compacted, or has left the history.
   */
  resume(id: string, after: Revision): Revision | null {
    const { history, compacted } = this.#options.replica.state;
    const oldest = Math.max(history.floor, compacted - 1);
    // The oldest part of a full history may be dropped before the watch has read it.
    const skipped = oldest > 0 ? this.#spans?.skip(id, after) ?? after : after;
    return skipped >= oldest ? skipped : null;
  }

  /** Provides for a crash: stores the spans whenever half of a full history has been replaced. */
  tick(): void {
    const { clock, replica: { state: { history, applied }, reachesLeader } } = this.#options;
    if (clock.now() < this.#dueAt || history.floor === 0 || !reachesLeader) return;
    this.#dueAt = clock.now() + INTERVAL_MS;
    const middle = (history.floor + applied) / 2;
    const hasChanges = history.hasAnyAfter(endOf(this.#storedUpTo));
    if (this.#storedUpTo > middle || !hasChanges) return;
    this.#storedUpTo = applied;
    void this.#store();
  }

  async #store(): Promise<void> {
    if (this.#spans === undefined) return;
    const { clock } = this.#options;
    const byCaller = [...Map.groupBy(this.streams, ({ account }) => account).values()]
      .map((streams) => streams.flatMap((stream) => stream.quietSpans()));
    const deadlineAt = clock.now() + STORE_MS;
    await untilDeadline(clock, this.#spans.store(byCaller, deadlineAt), deadlineAt);
  }
}
