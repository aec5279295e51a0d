/**
 * Chooses who writes a revert. Usually the node does. But its parts go in the order of the keys and
 * take their values from the history, so they could exceed a quota half way, or push their own source
 * out. In these cases the client reads all earlier items first, and writes them itself.
 */

import { limits, printedKey, revertActionOf, RevertCost } from "../base/mod.ts";
import { KevaError } from "./error.ts";
import { HeldRevert } from "./held_revert.ts";
import { diff, revertOnNode, type Send } from "./history.ts";
import type { CallOptions, HistoryRoom, KeyCalls, RevertAnswer, RevertOptions } from "./types.ts";

/** The moments are revisions, so that a request which is sent again means the same. */
type Options = RevertOptions & { readonly since: number; readonly until: number };

type Client = KeyCalls & {
  historyRoom(options: CallOptions & { prefix: undefined }): Promise<HistoryRoom>;
};

export class Revert {
  readonly #client: Client;
  readonly #send: Send;
  readonly #options: Options;
  readonly #done = { reverted: 0, kept: 0, skipped: 0, revisions: [] as number[] };
  /** The last key of the parts that the node has written. */
  #after: string | undefined;

  constructor({ client, send }: { client: Client; send: Send }, options: Options) {
    this.#client = client;
    this.#send = send;
    this.#options = options;
  }

  async run(): Promise<RevertAnswer> {
    try {
      const isEndangered = this.#options.inParts && await this.#isSourceEndangered();
      await (isEndangered ? this.#writeHere() : this.#writeOnNode());
    } catch (cause) {
      const { reverted } = this.#done;
      if (!(cause instanceof KevaError) || reverted === 0) throw cause;
      const rest = cause.code === "conditionFailed"
        ? ""
        : "; the same revert goes on with the rest";
      const next = `${reverted} keys were reverted before that${rest}.`;
      throw new KevaError({ ...cause, message: cause.message, effect: "unknown", next, cause });
    }
    const { skipped, ...rest } = this.#done;
    return { ...rest, ...skipped > 0 && { skipped } };
  }

  async #isSourceEndangered(): Promise<boolean> {
    const room = await this.#client.historyRoom({ ...this.#options, prefix: undefined }).catch(
      (error) => {
        // A node before 0.4.0 does not say how much room it has, and holds no revision.
        if (error instanceof KevaError && error.status === 404) return { freeBytes: 0 };
        throw error;
      },
    );
    if (!RevertCost.mayEndangerSource(room, limits.heldRevertBytesMax)) return false;
    const cost = await this.#costOfRest();
    return cost.needsParts && cost.fitsMemory && cost.endangersSource(room);
  }

  async #writeOnNode(): Promise<void> {
    try {
      for await (const part of revertOnNode(this.#send, this.#options)) {
        this.#after = part.after;
        this.#count(part);
        this.#reach(this.#done.reverted + part.reverted);
      }
    } catch (error) {
      const code = error instanceof KevaError && this.#options.inParts && error.code;
      if (code !== "quotaExceeded" && code !== "stepFailed") throw error;
      const cost = await this.#costOfRest();
      const wouldHelp = code === "stepFailed" || cost.needsParts;
      if (!wouldHelp || !cost.fitsMemory) throw error;
      await this.#writeHere();
    }
  }

  async #writeHere(): Promise<void> {
    const [options, held] = [this.#options, new HeldRevert()];
    for await (const one of diff(this.#send, { ...options, values: true }, this.#after)) {
      const action = revertActionOf(one, options);
      if (action === "write" || action === "overwrite") await held.add(one);
      else if (action === "keep") this.#done.kept++;
      else if (action === "skip") this.#done.skipped++;
      else if (action === "fail") {
        const message = `the key ${
          printedKey(one.key)
        } has changed since revision ${options.until}`;
        const next = "Set conflicts to skip or to overwrite.";
        throw new KevaError({
          code: "conditionFailed",
          status: 412,
          effect: "none",
          message,
          next,
        });
      }
    }
    const before = this.#done.reverted;
    const onProgress = (count: number) => this.#reach(before + count);
    this.#count(await held.write(this.#client, { ...options, onProgress }));
  }

  async #costOfRest(): Promise<RevertCost> {
    const cost = new RevertCost();
    for await (const one of diff(this.#send, this.#options, this.#after)) {
      const action = revertActionOf(one, this.#options);
      if (action === "write" || action === "overwrite") cost.add(one);
    }
    return cost;
  }

  #count({ kept, skipped = 0, revisions }: RevertAnswer): void {
    this.#done.kept += kept;
    this.#done.skipped += skipped;
    this.#done.revisions = this.#done.revisions.concat(revisions);
  }

  #reach(reverted: number): void {
    this.#done.reverted = reverted;
    this.#options.onProgress?.(reverted);
  }
}
