/**
 * A Clock port whose time advances only when a test asks for it. A turn runs one event: a timer, or
 * everything that `soon` has queued. All promises settle between two turns, which makes runs
 * deterministic.
 */

import { nextTick } from "node:process";
import { setImmediate } from "node:timers";
import { assert, type Clock, type Timer } from "../../src/base/mod.ts";

/** 2020-01-01, because code could treat the time 0 as missing. */
const WALL_START_MS = 1_577_836_800_000;

type Event = { readonly dueMs: number; readonly run: () => void };

/** Time stands still during turns of the event loop, so a run with more of them would never end. */
const TURNS_MAX = 1_000_000;

export class VirtualClock implements Clock {
  #nowMs = 0;
  #wallOffsetMs = WALL_START_MS;
  /** Sorted by due time. Timers with the same time run in the order in which they were set. */
  readonly #timers: Event[] = [];
  /** Called after every event, when all promises have settled. */
  onSettled: () => void = () => {};
  #events = 0;
  #soon: (() => void)[] = [];

  now(): number {
    return this.#nowMs;
  }

  /** The number of events so far. */
  get events(): number {
    return this.#events;
  }

  wallTime(): number {
    return this.#nowMs + this.#wallOffsetMs;
  }

  after(delayMs: number, run: () => void): Timer {
    const event: Event = { dueMs: this.#nowMs + Math.max(0, delayMs), run };
    this.#timers.splice(this.#placeAfter(event.dueMs), 0, event);
    return { cancel: () => this.#remove(event) };
  }

  every(intervalMs: number, run: () => void): Timer {
    assert(intervalMs > 0, "an interval must be above 0");
    let dueMs = this.#nowMs + intervalMs;
    let timer = this.after(intervalMs, () => turn());
    const turn = () => {
      dueMs = dueMs + intervalMs > this.#nowMs ? dueMs + intervalMs : this.#nowMs + intervalMs;
      timer = this.after(dueMs - this.#nowMs, turn); // Before `run`, so that `run` can cancel it.
      run();
    };
    return { cancel: () => timer.cancel() };
  }

  soon(run: () => void): void {
    this.#soon.push(run);
  }

  yield(): Promise<void> {
    return new Promise((resolve) => this.soon(resolve));
  }

  /** Advances time by `ms`, and runs all timers that become due. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    await this.settle();
    while (this.#runNext(endMs)) await this.settle();
    this.#nowMs = endMs;
  }

  /** Runs everything that is due now. */
  async settle(): Promise<void> {
    await promises();
    for (let turns = 0; this.#soon.length > 0; turns++) {
      assert(turns < TURNS_MAX, "the event loop is busy without end");
      const turn = this.#soon;
      this.#soon = [];
      for (const run of turn) run();
      this.#events++;
      await promises();
    }
    this.onSettled();
  }

  /** Advances time until `holds` returns true. Fails after `limitMs`. */
  async until(holds: () => boolean, limitMs = 60_000): Promise<void> {
    const endMs = this.#nowMs + limitMs;
    await this.settle();
    while (!holds()) {
      assert(this.#runNext(endMs), `the condition was not met within ${limitMs} ms`);
      await this.settle();
    }
  }

  /** Advances time by `ms` without running events, as when the process is suspended. */
  stall(ms: number): void {
    this.#nowMs += ms;
  }

  /** Changes the wall clock by `ms`, which may be negative. */
  jumpWallTime(ms: number): void {
    this.#wallOffsetMs += ms;
  }

  /** Runs the next event that is due until `endMs`. Returns false if there is none. */
  #runNext(endMs: number): boolean {
    const event = this.#timers[0];
    if (event === undefined || event.dueMs > endMs) return false;
    this.#timers.shift();
    this.#nowMs = Math.max(this.#nowMs, event.dueMs);
    this.#events++;
    event.run();
    return true;
  }

  #remove(event: Event): void {
    let at = this.#placeAfter(event.dueMs) - 1;
    while (at >= 0 && this.#timers[at] !== event && this.#timers[at]?.dueMs === event.dueMs) at--;
    if (this.#timers[at] === event) this.#timers.splice(at, 1);
  }

  /** The position after all timers that are due at the same time or earlier. */
  #placeAfter(dueMs: number): number {
    let low = 0;
    let high = this.#timers.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#timers[middle] as Event).dueMs <= dueMs) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** So often the event loop gets a turn, for work in real time such as loading a module. */
const WAITS_PER_TURN = 64;
let waits = 0;

/** Waits until all promises have settled. A tick that their callbacks request runs after all of them. */
function promises(): Promise<void> {
  if (++waits % WAITS_PER_TURN === 0) return new Promise((resolve) => setImmediate(resolve));
  return new Promise((resolve) => void Promise.resolve().then(() => nextTick(resolve)));
}
