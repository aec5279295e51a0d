/** The thread of the timer. It increments a shared counter every millisecond, and notifies its waiters. */

import { BEAT_MS, SHARED } from "./metronome.ts";

const scope = globalThis as unknown as { onmessage: (event: MessageEvent<Int32Array>) => void };

scope.onmessage = ({ data: shared }): void => {
  for (let next = performance.now();; next += BEAT_MS) {
    const delayMs = Math.max(0, next - performance.now());
    if (Atomics.wait(shared, SHARED.isStopped, 0, delayMs) !== "timed-out") return;
    Atomics.add(shared, SHARED.beats, 1);
    Atomics.notify(shared, SHARED.beats);
  }
};
