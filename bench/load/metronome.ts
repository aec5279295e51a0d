/**
 * A precise timer that fires every millisecond. It uses a thread that sleeps in `Atomics.wait`, because
 * timers of the runtime are one to three milliseconds late, which would increase measured latencies.
 */

export const BEAT_MS = 1;
/** The positions in the array that both threads share. */
export const SHARED = { beats: 0, isStopped: 1 } as const;

/** Calls `onBeat` every millisecond until it returns false. */
export async function beats(onBeat: () => boolean): Promise<void> {
  const shared = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
  const thread = new Worker(new URL("./metronome_thread.ts", import.meta.url), { type: "module" });
  thread.postMessage(shared);
  let seen = 0;
  do {
    await Atomics.waitAsync(shared, SHARED.beats, seen).value;
    seen = Atomics.load(shared, SHARED.beats);
  } while (onBeat());
  // `terminate` alone does not end a thread that is in a loop.
  Atomics.store(shared, SHARED.isStopped, 1);
  thread.terminate();
}
