/**
 * Shares the main thread between callers. Work that could hold others up waits in queues of its
 * account, and the account that has used the least time goes first. Sockets are polled after each
 * time slice, so a short request of a modest caller never waits for a backlog.
 *
 * Invariant: no queue waits for ever. Each limit here lets work through at a lower rate.
 */

import {
  type Account,
  ANSWERS_MULTIPLE_MAX,
  BoundedQueue,
  type Clock,
  endOfTurn,
  limits,
  MEMORY_COSTS,
  Pool,
} from "../../../base/mod.ts";
import { refusal, type ServiceError } from "../errors.ts";
import { type Demand, Throttle } from "./throttle.ts";

/** How the long work of one caller takes turns with that of others. */
export type Turns = {
  readonly isCallerGone?: () => boolean;
  /** Waits between two parts of a long computation. */
  readonly pause: () => Promise<void>;
  /** Waits before a read whose answer may be long, so that only a few are built at a time. */
  readonly beginLongRead: () => Promise<void>;
  /** Waits before an answer reads a longer part than its last. It holds `keptBytes` meanwhile. */
  readonly awaitRoom: (keptBytes: number) => Promise<void>;
  /** Calls `resume` when a watch has its turn. With `isLong`, it waits like a long read. */
  readonly wake: (resume: () => void, isLong?: boolean) => void;
  /** Calls `resume` when a write whose result may be long has its turn. */
  readonly beginLongWrite: (resume: () => void) => void;
  /**
   * Waits for `read`, which will bring about `bytes` of an answer into memory. Without `bytes`, it
   * reserves room for the longest event that a watch can get.
   */
  readonly awaitDisk: <T>(read: Promise<T>, bytes?: number) => Promise<T>;
  /** Takes a function that was passed to `wake` or `beginLongWrite` out of its queue. */
  readonly forget: (resume: () => void) => void;
};

export type Pauser = Pick<Turns, "pause">;

/** A request that is about to be handled. */
export type Arrival = {
  readonly account: Account;
  /** The request is for a public route, or will be refused for lack of credentials. */
  readonly isStranger: boolean;
  readonly bodyBytes: number;
  readonly waitMsMax: number;
};

type Start = { readonly refuseAt: number; settle(refused: ServiceError | null): void };

/** The requests that have started without a pause, weighted by their size. */
type Burst = { size: number; lastAt: number };

/** A request counts once more towards its burst for each of these in its body. */
const BODY_BYTES_PER_REQUEST = 8 * 1024;
/** A longer burst takes turns with the work of others. */
const BURST_MAX = 32;
/** A long read begins this often although others run, up to this multiple of their usual number. */
const LONG_READ_INTERVAL_MS = 100;
const OVERDUE_FACTOR = 4;
/** A slice also ends after this many steps, because a simulated clock stands still. */
const SLICE_STEPS_MAX = 16;
/** A step resumes more waiters at once while it takes less than this, because steps cost time. */
const STEP_MS = 0.5;
/** Each step counts as this long at least, so that accounts take turns on a simulated clock too. */
const STEP_MS_MIN = 0.01;
/** With more of the pool of answers in use, its largest users begin no long answer. */
export const NEARLY_FULL = 3 / 4;
/**
 * How full the pool of answers may be before each further kind of work waits, as a multiple of its
 * limit. The levels rise, so that one kind cannot block the next. All are below `ANSWERS_MULTIPLE_MAX`.
 */
const ROOM = {
  /** Longer parts of answers that have begun, counting only what their own account holds. */
  ownParts: 1,
  /** Short events of the largest users. */
  shortEvents: 1.2,
  /** Long answers of the other users. */
  longAnswers: 1.25,
  /** Longer parts, counting what all accounts hold. */
  parts: 1.5,
};
/** While the answers that are being sent hold less of the pool, waiting for them frees too little. */
const SENDING_SHARE_MIN = 1 / 4;
/** An event takes about this multiple of its value's size, with its previous value and encoding. */
export const ENCODED_VALUE_FACTOR = 4;
const QUEUES = 7;
const IDLE_QUEUES_MIN = 256;

/** Waiters in the order of their arrival, any of which may leave. */
class Waiters {
  readonly #all = new Set<() => void>();
  /** The iterator is kept, because a new one would have to skip all deleted entries again. */
  readonly #oldest = this.#all.values();
  #heldSince = Infinity;

  get length(): number {
    return this.#all.size;
  }

  add(resume: () => void): void {
    this.#all.add(resume);
  }

  delete(resume: () => void): void {
    this.#all.delete(resume);
    if (this.length === 0) this.#heldSince = Infinity;
  }

  /**
   * Whether they wait for room. Some go on after a long time without it, because the answers that
   * take the room may wait for them, as those of pipelined requests do.
   */
  waitsFor(isFull: boolean, now: number): boolean {
    this.#heldSince = Math.min(this.#heldSince, now);
    if (isFull && now - this.#heldSince < 2 * limits.unsentStallMs) return true;
    this.#heldSince = Infinity;
    return false;
  }

  /** Resumes the oldest waiters, and returns their number. */
  resume(countMax: number): number {
    const count = Math.min(countMax, this.length);
    for (let left = count; left > 0; left--) {
      const resume = this.#oldest.next().value as () => void;
      this.#all.delete(resume);
      resume();
    }
    return count;
  }
}

/** The limits on connections, streams and watches bound what can wait in these queues. */
class AccountQueues {
  readonly starts = new BoundedQueue<Start>({ itemsMax: Infinity, weightMax: Infinity });
  readonly longReads = new Waiters();
  readonly paused = new Waiters();
  readonly watches = new Waiters();
  /** Long work that does not count as a waiting read. */
  readonly longEvents = new Waiters();
  readonly longWrites = new Waiters();
  readonly parts = new Waiters();
  /** The reads that wait for the disk. */
  onDisk = 0;
  readonly burst: Burst = { size: 0, lastAt: -Infinity };
  readonly demand: Demand = { average: 0, lastAt: -Infinity };
  running = 0;
  spentMs = 0;
  stepSize = 1;
  /** Which of the queues is asked first in the next step. */
  next = 0;
  longReadAt = -Infinity;

  constructor(readonly account: Account, readonly isStranger: boolean) {}

  get isEmpty(): boolean {
    return this.starts.length + this.longReads.length + this.paused.length +
        this.watches.length + this.longEvents.length + this.longWrites.length +
        this.parts.length === 0;
  }
}

export class Scheduler {
  /** The requests of each account that run or wait to start. */
  readonly requests = new Pool("requests", limits.runningRequestsMax);
  /** The answers that wait for the disk or for their clients. Near its limit, long work waits. */
  readonly answers: Pool;
  readonly #clock: Clock;
  readonly #eventBytesMax: number;
  readonly #ofCallers = new Map<Account, AccountQueues>();
  /** Public requests queue separately, so that other requests from an address delay no probe. */
  readonly #ofStrangers = new Map<Account, AccountQueues>();
  readonly #waiting = new Set<AccountQueues>();
  /** Strangers share one burst, because one client may have any number of addresses. */
  readonly #strangersBurst: Burst = { size: 0, lastAt: -Infinity };
  readonly #throttle: Throttle;
  /** The time used by the account that ran last. An account that was idle gets no credit. */
  #spentMsMin = 0;
  /** The part of `answers` that belongs to answers which wait for room. */
  #keptBytes = 0;
  #isRunning = false;
  /** Whether sockets must be polled before the next step, because somebody has worked long. */
  #isSliceOver = false;
  #sweepAtSize = IDLE_QUEUES_MIN;

  constructor(clock: Clock, answerBytesMax: number, valueBytesMax: number = limits.valueBytesMax) {
    this.answers = new Pool("answers", answerBytesMax);
    this.#clock = clock;
    this.#eventBytesMax = ENCODED_VALUE_FACTOR * valueBytesMax;
    this.#throttle = new Throttle(clock, () => void this.#run());
  }

  /** Whether an account other than this one has sent requests lately. */
  hasRival(account: Account): boolean {
    return this.#throttle.hasRival(this.#ofCallers.get(account)?.demand, this.#clock.now());
  }

  /** The number of requests that wait to start. */
  get waiting(): number {
    return this.#waiting.values().reduce(
      (sum, one) => sum + one.starts.length + one.longReads.length,
      0,
    );
  }

  turnsOf(account: Account): Turns {
    const wait = (queue: "paused" | "longReads" | "parts") =>
      new Promise<void>((resume) => this.#enqueue(account, queue, resume));
    return {
      pause: () => wait("paused"),
      beginLongRead: () => wait("longReads"),
      awaitRoom: async (keptBytes) => {
        this.#keptBytes += keptBytes;
        await wait("parts");
        this.#keptBytes -= keptBytes;
      },
      wake: (resume, isLong) => this.#enqueue(account, isLong ? "longEvents" : "watches", resume),
      beginLongWrite: (resume) => this.#enqueue(account, "longWrites", resume),
      awaitDisk: (read, bytes = this.#eventBytesMax) => this.#awaitDisk(account, read, bytes),
      forget: (resume) => {
        const queues = this.#ofCallers.get(account);
        queues?.watches.delete(resume);
        queues?.longEvents.delete(resume);
        queues?.longWrites.delete(resume);
      },
    };
  }

  /**
   * Returns null if the request may start now. Otherwise the promise resolves to null when it may,
   * or to a refusal. Unless it is refused, call `finish` when the request has its answer.
   */
  start(arrival: Arrival): Promise<ServiceError | null> | null {
    const { account } = arrival;
    const now = this.#clock.now();
    const queues = this.#queuesOf(account, arrival.isStranger);
    this.requests.add(account, 1);
    // Strangers do not count as rivals, or every health probe would throttle the callers.
    if (!arrival.isStranger) {
      this.#throttle.note(queues.demand, queues.running + queues.starts.length + 1, now);
    }
    const isLimited = arrival.isStranger || this.#throttle.hasRival(queues.demand, now);
    const isInBurst = isLimited && this.#extendsBurst(queues, arrival, now);
    if (!isInBurst && queues.starts.length === 0 && this.#hasRoom(queues, now)) {
      queues.running++;
      return null;
    }
    return new Promise((settle) => {
      queues.starts.push({ refuseAt: now + arrival.waitMsMax, settle });
      this.#waiting.add(queues);
      this.#isSliceOver ||= !this.#isRunning;
      void this.#run();
    });
  }

  finish(account: Account, isStranger = false): void {
    const queues = this.#queuesOf(account, isStranger);
    queues.running--;
    this.requests.add(account, -1);
    if (queues.starts.length > 0) void this.#run();
  }

  /** Ends the timer, which must not outlive the node. Work that can go on is still resumed. */
  stop(): void {
    this.#throttle.stop();
  }

  async #awaitDisk<T>(account: Account, read: Promise<T>, bytes: number): Promise<T> {
    const queues = this.#queuesOf(account);
    queues.onDisk++;
    this.answers.add(account, bytes);
    if (queues.starts.length > 0) void this.#run();
    try {
      return await read;
    } finally {
      queues.onDisk--;
      this.answers.add(account, -bytes);
      // The caller counts what it has read before the next one may take that room.
      if (!queues.isEmpty) void endOfTurn(this.#clock).then(() => this.#run());
    }
  }

  #hasRoom(queues: AccountQueues, now: number): boolean {
    const { isStranger, demand, running, longReads, paused, onDisk } = queues;
    if (isStranger) return running < limits.publicRequestsMax;
    // Long work takes turns anyway, and must not keep its caller's short requests from starting.
    const short = running - longReads.length - paused.length - onDisk;
    return running < limits.runningRequestsMax && short < this.#throttle.runningMax(demand, now);
  }

  /** Counts the request towards its burst, and returns whether that has become too long. */
  #extendsBurst(queues: AccountQueues, { isStranger, bodyBytes }: Arrival, now: number): boolean {
    const burst = isStranger ? this.#strangersBurst : queues.burst;
    if (now - burst.lastAt > limits.timeSliceMs) burst.size = 0;
    burst.lastAt = now;
    const isLong = burst.size >= BURST_MAX;
    burst.size += 1 + bodyBytes / BODY_BYTES_PER_REQUEST;
    return isLong;
  }

  #queuesOf(account: Account, isStranger = false): AccountQueues {
    const byAccount = isStranger ? this.#ofStrangers : this.#ofCallers;
    const known = byAccount.get(account);
    if (known !== undefined) return known;
    if (this.#ofCallers.size + this.#ofStrangers.size >= this.#sweepAtSize) this.#forgetIdle();
    const queues = new AccountQueues(account, isStranger);
    byAccount.set(account, queues);
    return queues;
  }

  #forgetIdle(): void {
    for (const byAccount of [this.#ofCallers, this.#ofStrangers]) {
      for (const one of byAccount.values()) {
        const isIdle = one.running + one.onDisk === 0 && !this.#waiting.has(one);
        if (isIdle) byAccount.delete(one.account);
      }
    }
    this.#sweepAtSize = Math.max(
      IDLE_QUEUES_MIN,
      2 * (this.#ofCallers.size + this.#ofStrangers.size),
    );
  }

  #enqueue(
    account: Account,
    queue: "paused" | "longReads" | "watches" | "longEvents" | "longWrites" | "parts",
    resume: () => void,
  ): void {
    const queues = this.#queuesOf(account);
    queues[queue].add(resume);
    this.#waiting.add(queues);
    this.#isSliceOver ||= queue === "paused";
    void this.#run();
  }

  /** Resumes waiters until none can go on. */
  async #run(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const clock = this.#clock;
    await null; // lets the caller queue more first
    for (let [sliceAt, steps] = [clock.now(), 0]; this.#waiting.size > 0; steps++) {
      const isOver = steps === SLICE_STEPS_MAX || clock.now() - sliceAt >= limits.timeSliceMs;
      if (isOver || this.#isSliceOver) {
        this.#throttle.awaitTick(this.#isHeldBack);
        await clock.yield();
        [sliceAt, steps, this.#isSliceOver] = [clock.now(), 0, false];
      }
      const startAt = clock.now();
      const queues = this.#step(startAt);
      if (queues === undefined) break;
      // The waiters run before this resolves, so the time until then is theirs.
      await endOfTurn(clock);
      const stepMs = clock.now() - startAt;
      queues.spentMs += Math.max(stepMs, STEP_MS_MIN);
      queues.stepSize = stepMs < STEP_MS
        ? Math.min(2 * queues.stepSize, limits.resumedPerStepMax)
        : Math.ceil(queues.stepSize * STEP_MS / stepMs);
    }
    this.#isRunning = false;
    if (this.#waiting.size === 0) this.#throttle.cancelTick();
    else this.#throttle.awaitTick(this.#isHeldBack);
  }

  readonly #isHeldBack = (): boolean =>
    this.#waiting.values().some(({ starts }) => starts.length > 0);

  /** Resumes some waiters of the account that has used the least time, and returns its queues. */
  #step(now: number): AccountQueues | undefined {
    for (const one of this.#waiting) one.spentMs = Math.max(one.spentMs, this.#spentMsMin);
    const inOrder = this.#waiting.size === 1
      ? this.#waiting
      : [...this.#waiting].sort((a, b) => a.spentMs - b.spentMs);
    for (const queues of inOrder) {
      let count = 0;
      for (let asked = 0; count === 0 && asked < QUEUES; asked++) count = this.#resume(queues, now);
      if (queues.isEmpty) this.#waiting.delete(queues);
      if (count === 0) continue;
      this.#spentMsMin = queues.spentMs;
      return queues;
    }
    return undefined;
  }

  /** Resumes waiters from the account's next queue, and returns their number. */
  #resume(queues: AccountQueues, now: number): number {
    switch (queues.next = (queues.next + 1) % QUEUES) {
      case 0:
        return queues.paused.resume(queues.stepSize);
      case 1:
        return this.#wakeSome(queues, now);
      case 2:
        return this.#beginLong(queues, queues.longReads, now);
      case 3:
        return this.#beginLong(queues, queues.longEvents, now);
      case 4:
        return this.#beginLong(queues, queues.longWrites, now);
      case 5:
        return this.#growOne(queues, now);
      default:
        return this.#startSome(queues, now);
    }
  }

  #wakeSome(queues: AccountQueues, now: number): number {
    const { account, watches, stepSize } = queues;
    if (watches.length === 0) return 0;
    const hasBacklog = this.#hasBacklog(account);
    if (watches.waitsFor(hasBacklog && this.#isAbove(ROOM.shortEvents), now)) return 0;
    return watches.resume(hasBacklog ? 1 : stepSize);
  }

  #growOne({ account, parts }: AccountQueues, now: number): number {
    if (parts.length === 0) return 0;
    const isFull = this.#isAbove(ROOM.parts) ||
      this.#isAbove(ROOM.ownParts, this.answers.heldBy(account));
    const freesUp = this.#isAbove(SENDING_SHARE_MIN, this.answers.used - this.#keptBytes);
    return parts.waitsFor(isFull && freesUp, now) ? 0 : parts.resume(1);
  }

  #isAbove(multiple: number, bytes = this.answers.used): boolean {
    return bytes > multiple * this.answers.max;
  }

  /** The largest users of a nearly full pool wait, so that the others need not. */
  #hasBacklog(account: Account): boolean {
    const { answers } = this;
    if (!this.#isAbove(NEARLY_FULL)) return false;
    const held = answers.heldBy(account);
    return held > 0 && !answers.holdings.values().some((other) => other > 2 * held);
  }

  /** Begins only one, so that its answer counts as unsent before the next one begins. */
  #beginLong(queues: AccountQueues, waiters: Waiters, now: number): number {
    const { account, paused, longReadAt } = queues;
    const isOverdue = now >= longReadAt + LONG_READ_INTERVAL_MS;
    const hasRoom = paused.length < limits.longReadsMax * (isOverdue ? OVERDUE_FACTOR : 1);
    if (waiters.length === 0 || !hasRoom) return 0;
    const isFull = this.#hasBacklog(account) || this.#isAbove(ROOM.longAnswers) ||
      !this.#hasMemoryForWork(queues);
    if (waiters.waitsFor(isFull, now)) return 0;
    queues.longReadAt = now;
    return waiters.resume(1);
  }

  /** Answers that are being built are not in the pool yet. One who builds none may begin sooner. */
  #hasMemoryForWork({ paused }: AccountQueues): boolean {
    const count = this.#waiting.values().reduce((sum, one) => sum + one.paused.length, 0);
    const multiple = paused.length === 0 ? ANSWERS_MULTIPLE_MAX : 1;
    return count * MEMORY_COSTS.longRead < multiple * this.answers.max;
  }

  #startSome(queues: AccountQueues, now: number): number {
    const { starts, account } = queues;
    let count = 0;
    for (; count < queues.stepSize && starts.length > 0; count++) {
      if (now >= (starts.first as Start).refuseAt) {
        this.requests.countRefusal();
        (starts.shift() as Start).settle(refusal("overloaded", this.requests.shortageFor(account)));
        this.requests.add(account, -1);
        continue;
      }
      if (!this.#hasRoom(queues, now)) break;
      queues.running++;
      (starts.shift() as Start).settle(null);
    }
    return count;
  }
}
