/**
 * Windows refuses to rename, replace or remove a file while another program has it open, as virus
 * scanners and the search index do for a moment with every new file.
 */

/**
 * Runs `change`, and on Windows repeats it for half a second while the file is in use. That blocks
 * the thread, but a failed rename would stop the node. Worker threads get this function as text, so
 * it must be self-contained.
 */
export function whenNotInUse(change: () => void, os: string = Deno.build.os): void {
  const PAUSE_MS_MAX = 256;
  const IN_USE: readonly unknown[] = ["EBUSY", "EPERM", "EACCES"];
  for (let pauseMs = 1;; pauseMs *= 2) {
    try {
      return change();
    } catch (error) {
      const isInUse = os === "windows" && IN_USE.includes((error as { code?: unknown }).code);
      if (!isInUse || pauseMs > PAUSE_MS_MAX) throw error;
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs);
  }
}
