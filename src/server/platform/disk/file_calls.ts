/** The file operations that run on a file thread. Each thread has at most one open file. */

import type { FilePermissions } from "../../../base/mod.ts";
import type { FileOwnershipHelpers } from "./owner.ts";

/**
 * The calls that a worker thread offers. A null path means standard input. Bytes travel as an
 * ArrayBuffer, because Deno inspects each element of an array in a message, at 0.3 s per MB.
 */
export type FileCalls = {
  isPipe(path: string): boolean;
  /** Reads the first `lengthBytes` of a file, or all of it if it is shorter. */
  readStart(path: string | null, lengthBytes: number): ArrayBuffer;
  list(path: string): string[];
  lookUp(path: string): void;
  permissions(path: string): FilePermissions;
  makeDirectory(path: string): void;
  rename(from: string, to: string): void;
  remove(path: string): void;
  open(path: string | null, mode: "read" | "create"): void;
  openDirectory(path: string, options: Deno.OpenOptions): void;
  /**
   * Fills the caller's buffer, and returns the filled part. A buffer that this thread allocates would
   * lie in an arena of its own, whose end glibc does not return to the system.
   */
  readAt(offset: number, into: ArrayBuffer): ArrayBuffer;
  append(buffer: ArrayBuffer): void;
  size(): number;
  sync(): void;
  close(): void;
};

/** Creates the calls in a worker thread. It is sent there as text, so it must be self-contained. */
export function fileCalls(
  { createFor, permissions }: FileOwnershipHelpers,
  whenNotInUse: (change: () => void) => void,
): FileCalls {
  const PART_BYTES = 16 * 1024;
  /** The open file, or null for standard input. */
  let file: Deno.FsFile | null = null;
  /** The current file position, or -1 if unknown. It saves seeks, which pipes do not support. */
  let position = 0;

  /** Reads up to `lengthBytes`. A buffer that is too small doubles as needed. */
  function readOn(lengthBytes: number, into: ArrayBuffer): ArrayBuffer {
    let bytes = new Uint8Array(into);
    let filled = 0;
    while (filled < lengthBytes) {
      if (filled === bytes.length) {
        const larger = new Uint8Array(Math.min(lengthBytes, 2 * filled));
        larger.set(bytes);
        bytes = larger;
      }
      const count = (file ?? Deno.stdin).readSync(bytes.subarray(filled));
      if (count === null || count === 0) break;
      filled += count;
    }
    return filled === bytes.length ? bytes.buffer : bytes.buffer.slice(0, filled);
  }

  const calls: FileCalls = {
    isPipe: (path) => Deno.statSync(path).isFifo === true,
    readStart(path, lengthBytes): ArrayBuffer {
      calls.open(path, "read");
      try {
        return readOn(lengthBytes, new ArrayBuffer(Math.min(lengthBytes, PART_BYTES)));
      } finally {
        calls.close();
      }
    },
    list: (path) => Array.from(Deno.readDirSync(path), ({ name }) => name).sort(),
    lookUp: (path) => void Deno.lstatSync(path),
    permissions,
    makeDirectory(path): void {
      try {
        createFor(path, () => Deno.mkdirSync(path, { mode: 0o700 }));
      } catch (error) {
        if (!(error instanceof Deno.errors.AlreadyExists)) throw error;
      }
    },
    rename: (from, to) => whenNotInUse(() => Deno.renameSync(from, to)),
    remove: (path) => whenNotInUse(() => Deno.removeSync(path)),
    open(path, mode): void {
      position = 0;
      const created = { write: true, createNew: true, mode: 0o600 };
      if (path === null) file = null;
      else if (mode === "read") file = Deno.openSync(path, { read: true });
      else file = createFor(path, () => Deno.openSync(path, created));
    },
    openDirectory: (path, options) => void (file = Deno.openSync(path, options)),
    readAt(offset, into): ArrayBuffer {
      if (offset !== position) file?.seekSync(offset, Deno.SeekMode.Start);
      position = -1;
      const buffer = readOn(into.byteLength, into);
      position = offset + buffer.byteLength;
      return buffer;
    },
    append(buffer): void {
      const bytes = new Uint8Array(buffer);
      for (let written = 0; written < bytes.length;) {
        const count = file?.writeSync(bytes.subarray(written));
        // A full device may write less without an error, so a write of zero bytes counts as full.
        if (!count) throw Object.assign(new Error("nothing was written"), { code: "ENOSPC" });
        written += count;
      }
      buffer.transfer(0); // This frees it now, as the thread rarely collects garbage.
    },
    size: () => file?.statSync().size ?? 0,
    sync: () => file?.syncSync(),
    close: () => file?.close(),
  };
  return calls;
}
