/**
 * Stores the data from a pipe in a temporary file, so that it can be read twice without being held
 * in memory. The file is unlinked at once, so not even a killed process leaves it behind.
 */

import {
  type Disk,
  DiskError,
  type DiskFile,
  printableText,
  type Random,
} from "../../../base/mod.ts";
import { StoreError } from "../store.ts";

const READ_BYTES = 256 * 1024;

type Ports = { readonly disk: Disk; readonly random: Random };

/** A temporary copy of a piped backup. A failure of the disk is thrown as a {@link StoreError}. */
export class Spool implements AsyncIterable<Uint8Array> {
  readonly #ports: Ports;
  readonly #directory: string;
  #file: DiskFile | undefined;
  #sizeBytes = 0;

  /** `directory` is created when the first chunk is stored. */
  constructor(ports: Ports, directory: string) {
    this.#ports = ports;
    this.#directory = directory;
  }

  /** Passes `chunks` on, and appends each to the temporary file once the caller has used it. */
  async *filledBy(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, void> {
    for await (const chunk of chunks) {
      yield chunk;
      this.#use((file) => file.writeAt(this.#sizeBytes, chunk));
      this.#sizeBytes += chunk.length;
    }
  }

  /** Reads the stored chunks, which is possible only once, and closes the file. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void, void> {
    try {
      const buffer = new Uint8Array(READ_BYTES);
      for (let offset = 0; offset < this.#sizeBytes; offset += READ_BYTES) {
        yield buffer.subarray(0, this.#use((file) => file.readAt(offset, buffer)));
      }
    } finally {
      this.close();
    }
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  #use<T>(run: (file: DiskFile) => T): T {
    try {
      return run(this.#file ?? this.#create());
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      const place = printableText(this.#directory);
      throw new StoreError(`cannot keep the piped backup in ${place}: ${error.reason}`);
    }
  }

  #create(): DiskFile {
    const { disk, random } = this.#ports;
    const path = `${this.#directory}/piped-${random.bytes(8).toHex()}.tmp`;
    disk.makeDirectory(this.#directory);
    this.#file = disk.open(path, "create");
    disk.remove(path);
    return this.#file;
  }
}
