/**
 * Slowly rereads this node's files in the background, and starts a repair when it finds damage.
 * Without these checks, damage would be found only when a file is needed, and the intact copies
 * might be gone by then.
 */

import { limits } from "../../base/mod.ts";
import { checkFile, checkHistory } from "../../state/kv/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import { describeWithoutRemedy, type FileDamage, type ScrubPause } from "../../storage/mod.ts";
import type { DamageStatus } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";

type Context = NodeContext & { readonly snapshots: Snapshots };

/**
 * The scrubber reads files in pieces, and pauses after each. A pause lasts `share` times as long as
 * the piece took, but at least `msMin` and at most `msMax`.
 */
type Rest = { readonly share: number; readonly msMin: number; readonly msMax: number };
/**
 * A pass reads all data of one kind once; `files` means the log and the snapshots. The passes run
 * concurrently, so that hours of checking values do not delay checks of the log.
 */
const PASSES = ["files", "values", "history"] as const;
type Pass = typeof PASSES[number];
/**
 * The shares of the read rate limit for passes that run at the same time. `files` gets most,
 * because it checks the log and the snapshots, without which the node cannot restart.
 */
const WEIGHTS: Record<Pass, number> = { files: 4, values: 3, history: 1 };
type Job = Pass | "suspectedLog" | "suspectedSnapshot" | "repairs";

const BETWEEN_PASSES_MS = 10_000;
/**
 * Unused read allowance accumulates for up to this long, as in a token bucket. So the rate limit
 * does not slow down the check of a small data directory.
 */
const SAVED_MS_MAX = 16_000;
/**
 * The usual pause between two reads: 10 times as long as the last read took. Reads are slow on a
 * busy machine, so `msMax` caps the pause to let the check finish there too.
 */
const BETWEEN_PIECES: Rest = { share: 10, msMin: 8, msMax: 100 };
/** Checks of the history pause longest, because losing history does the least harm. */
const BETWEEN_PIECES_OF_HISTORY: Rest = { share: 50, msMin: 8, msMax: 250 };
/** The pause between pieces of a file when a repair or a follower is waiting for that file. */
const BETWEEN_URGENT_PIECES: Rest = { share: 1, msMin: 0, msMax: 100 };
/** How often the node retries repairs, and checks that its data directory was not moved. */
const REVIEW_MS = 500;

export class Scrubber {
  readonly #context: Context;
  /** The damage that is not yet repaired, by file path. */
  readonly #unrepaired = new Map<string, FileDamage>();
  #found = 0;
  #last: { readonly text: string; readonly at: number } | undefined;
  #reviewAt = 0;
  readonly #passAt: Record<Pass, number>;
  /**
   * The earliest time at which the rate limit allows the next read. `all` is for the total limit,
   * and the other fields are for each pass's share of it.
   */
  readonly #readAt = { all: -Infinity, files: -Infinity, values: -Infinity, history: -Infinity };
  readonly #jobs = new Map<Job, Promise<void>>();
  /** One wake-up function for each job that is pausing now. `close` calls them. */
  readonly #sleepers = new Set<() => void>();
  #isClosed = false;

  constructor(context: Context) {
    this.#context = context;
    const at = context.clock.now() + BETWEEN_PASSES_MS;
    this.#passAt = { files: at, values: at, history: at };
  }

  get status(): DamageStatus | undefined {
    if (this.#last === undefined) return undefined;
    const [open] = this.#unrepaired.values();
    return {
      found: this.#found,
      unrepaired: this.#unrepaired.size,
      reason: open === undefined ? this.#last.text : describeWithoutRemedy(open.fault),
      agoMs: Math.round(this.#context.clock.now() - this.#last.at),
    };
  }

  get hasUnrepaired(): boolean {
    return this.#unrepaired.size > 0;
  }

  /**
   * Records a damaged file and schedules its repair. Further reports of the same file are ignored
   * until it is repaired.
   */
  report(damage: FileDamage): void {
    const { clock, log, directory } = this.#context;
    // If the data directory was moved or deleted, `checkPlace` halts the node. Its missing files
    // are then not reported as damage.
    if (this.#isClosed || this.#unrepaired.has(damage.fault.path) || !directory.checkPlace()) {
      return;
    }
    this.#unrepaired.set(damage.fault.path, damage);
    this.#found++;
    this.#last = { text: describeWithoutRemedy(damage.fault), at: clock.now() };
    log.error("file damaged; keep the node running until it is replaced", {
      reason: this.#last.text,
    });
  }

  tick(): void {
    const { clock, directory } = this.#context;
    if (clock.now() < this.#reviewAt) return;
    this.#reviewAt = clock.now() + REVIEW_MS;
    if (!directory.checkPlace()) return;
    if (this.#unrepaired.size > 0) this.#run("repairs", () => this.#repair());
    // Start no pass while the state waits to be replaced by a snapshot. That state may lack values,
    // and a pass would report them as damage.
    if (this.#context.replica.needsRepair) return;
    for (const pass of PASSES) {
      if (clock.now() >= this.#passAt[pass]) this.#run(pass, () => this.#pass(pass));
    }
  }

  /**
   * Called when a snapshot could not be sent, or a peer refused it as damaged. Checks the snapshots
   * at once.
   */
  suspectSnapshot(): void {
    const { scrub } = this.#context.directory;
    this.#run(
      "suspectedSnapshot",
      () => this.#record(scrub.neededSnapshots(this.#pauses(BETWEEN_URGENT_PIECES))),
    );
  }

  /** Called when a log entry could not be read. Checks the log and the snapshots at once. */
  suspectLog(): void {
    const { scrub } = this.#context.directory;
    this.#run("suspectedLog", () => this.#record(scrub.all(this.#pauses(BETWEEN_PIECES))));
  }

  /** Ends all checks and repairs, so that the lock of the directory can be released. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const wake of this.#sleepers) wake();
    await Promise.all(this.#jobs.values());
  }

  #run(name: Job, job: () => Promise<void>): void {
    if (this.#isClosed || this.#jobs.has(name)) return;
    this.#jobs.set(name, job().finally(() => this.#jobs.delete(name)));
  }

  /**
   * Runs one pass. The `files` pass records the damage that it finds. The other two only read,
   * because reading a damaged value triggers `repair.ts`, which reports the damage.
   */
  async #pass(pass: Pass): Promise<void> {
    const { clock, directory } = this.#context;
    const state = this.#context.state();
    const rest = this.#pauses(
      pass === "history" ? BETWEEN_PIECES_OF_HISTORY : BETWEEN_PIECES,
      pass,
    );
    const pause = async (readBytes: number) => await rest(readBytes) && !state.isClosed;
    if (pass === "files") await this.#record(directory.scrub.all(rest));
    else if (pass === "history") await checkHistory(state, pause);
    else {
      // Begins at a random file, or a node that restarts often would never check the last files.
      const files = state.files.live();
      files.push(...files.splice(0, this.#context.node.ports.random.below(files.length || 1)));
      for (const file of files) await checkFile(state, file, pause);
    }
    this.#passAt[pass] = clock.now() + BETWEEN_PASSES_MS;
  }

  async #record(findings: AsyncIterable<FileDamage>): Promise<void> {
    for await (const damage of findings) {
      if (this.#isClosed) return;
      this.report(damage);
    }
  }

  async #repair(): Promise<void> {
    const { log, directory, snapshots, input } = this.#context;
    const needSnapshot = (index: Index) => input(() => snapshots.renew(index));
    for (const [path, damage] of this.#unrepaired) {
      if (this.#isClosed || !directory.checkPlace()) return;
      const pause = this.#pauses(BETWEEN_URGENT_PIECES);
      if (
        !await damage.repair({
          pause,
          needSnapshot,
          dropLog: (part) => snapshots.dropLog(part),
        })
      ) continue;
      this.#unrepaired.delete(path);
      log.info("damaged file replaced", { path });
    }
  }

  /** Counts `readBytes` against the rate limit, and returns how long the reader has to wait. */
  #chargeMs(pass: Pass, readBytes: number): number {
    if (readBytes === 0) return 0;
    const { clock, node: { storage } } = this.#context;
    const costMs = 1000 * readBytes / (storage.scrubBytesPerSecond ?? limits.scrubBytesPerSecond);
    const weights = PASSES.reduce((sum, one) => sum + (this.#jobs.has(one) ? WEIGHTS[one] : 0), 0);
    const [at, earliest] = [this.#readAt, clock.now() - SAVED_MS_MAX];
    at.all = Math.max(at.all, earliest) + costMs;
    at[pass] = Math.max(at[pass], earliest) + costMs * weights / WEIGHTS[pass];
    return Math.ceil(Math.max(at.all, at[pass]) - clock.now());
  }

  #pauses(rest: Rest, pass?: Pass): ScrubPause {
    const { clock } = this.#context;
    let resumedAt = clock.now();
    return async (readBytes = 0) => {
      if (this.#isClosed) return false;
      const { promise, resolve: wake } = Promise.withResolvers<void>();
      const limitMs = pass ? this.#chargeMs(pass, readBytes) : 0;
      const timer = clock.after(Math.max(limitMs, restMs(rest, clock.now() - resumedAt)), wake);
      this.#sleepers.add(wake);
      await promise;
      this.#sleepers.delete(wake);
      timer.cancel();
      resumedAt = clock.now();
      return !this.#isClosed;
    };
  }
}

function restMs({ share, msMin, msMax }: Rest, workedMs: number): number {
  return Math.min(msMax, Math.max(msMin, share * workedMs));
}
