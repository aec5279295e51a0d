/** The part that limits and indexes the history, and fetches it from other nodes. */

import type { PartTick } from "../core/part.ts";
import { HistoryFetcher } from "./fetcher.ts";
import { HistoryIndexer } from "./indexer.ts";

type Context = ConstructorParameters<typeof HistoryFetcher>[0];

export class HistoryPart {
  readonly historyIndexer: HistoryIndexer;
  readonly historyFetcher: HistoryFetcher;
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
    this.historyIndexer = new HistoryIndexer(context);
    this.historyFetcher = new HistoryFetcher(context);
  }

  tick({ isReplayed }: PartTick): void {
    this.historyFetcher.tick();
    this.#context.historyLimits.tick();
    // Indexing would prolong the replay.
    if (isReplayed) this.historyIndexer.tick();
  }

  close(): Promise<void> {
    this.historyFetcher.close();
    this.historyIndexer.close();
    return this.#context.formers.close();
  }
}
