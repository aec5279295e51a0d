/**
 * Detects that the other end of a connection is gone. TCP alone may need a quarter of an hour.
 *
 * Every received byte counts, so that a large frame on a slow link is not taken for silence. Timer
 * intervals are counted instead of the time. So a process that was paused does not close its links:
 * after the pause it has another interval to read what the peers have sent in the meantime.
 */

import { type Clock, type Connection, limits, type Timer } from "../../base/mod.ts";

const SILENT_INTERVALS_MAX = Math.ceil(limits.linkSilenceMsMax / limits.linkPingIntervalMs);

export type LivenessOptions = {
  readonly clock: Clock;
  /** Returns the total number of bytes that have arrived on the connection. */
  readonly bytesRead: () => number;
  /** Called once per interval. `heard` says whether bytes arrived during it. */
  readonly beat: (heard: boolean) => void;
  /** Called when nothing has arrived for `limits.linkSilenceMsMax`. */
  readonly onLost: () => void;
};

/**
 * Closes the old connection of a link that has moved, unless long messages still make progress on
 * it. `progress` returns a count that grows while they do.
 */
export function closeWhenIdle(clock: Clock, connection: Connection, progress: () => number): void {
  const before = progress();
  clock.after(limits.linkMoveTimeoutMs, () => {
    if (progress() === before) connection.close();
    else closeWhenIdle(clock, connection, progress);
  });
}

export class Liveness {
  readonly #options: LivenessOptions;
  readonly #timer: Timer;
  #bytesRead: number;
  #silentIntervals = 0;

  constructor(options: LivenessOptions) {
    this.#options = options;
    this.#bytesRead = options.bytesRead();
    this.#timer = options.clock.every(limits.linkPingIntervalMs, () => this.#turn(), {
      mayWait: true,
    });
  }

  get lost(): boolean {
    return this.#silentIntervals >= SILENT_INTERVALS_MAX;
  }

  stop(): void {
    this.#timer.cancel();
  }

  #turn(): void {
    const bytesRead = this.#options.bytesRead();
    const heard = bytesRead > this.#bytesRead;
    this.#bytesRead = bytesRead;
    this.#silentIntervals = heard ? 0 : this.#silentIntervals + 1;
    if (this.lost) this.#options.onLost();
    else this.#options.beat(heard);
  }
}
