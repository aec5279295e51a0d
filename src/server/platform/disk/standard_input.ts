/** Standard input as a file, because the runtime refuses to open paths like `/dev/stdin`. */

import { DiskError, type DiskFile } from "../../../base/mod.ts";

const PATHS = ["/dev/stdin", "/dev/fd/0", "/proc/self/fd/0"];

export function isStandardInput(path: string): boolean {
  return PATHS.includes(path);
}

/** Standard input can be read only once, in order, so offsets are ignored. */
export class StandardInput implements DiskFile {
  constructor(readonly path: string) {}

  readAt(_offset: number, buffer: Uint8Array): number {
    let filled = 0;
    while (filled < buffer.length) {
      const count = Deno.stdin.readSync(buffer.subarray(filled));
      if (count === null || count === 0) break;
      filled += count;
    }
    return filled;
  }

  /** Returns 0, because the size of a pipe is unknown. */
  size(): number {
    return 0;
  }

  writeAt(): void {
    throw this.#refused("write");
  }

  truncate(): void {
    throw this.#refused("truncate");
  }

  sync(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {}

  #refused(operation: string): DiskError {
    return new DiskError("denied", this.path, operation, "standard input can only be read");
  }
}
