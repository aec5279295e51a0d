/**
 * Copies in memory of small files that a running node reads again, such as its keys and its policy.
 * Only `refresh` reaches the disk, so the code that parses them need not wait.
 */

import { assert } from "./assert.ts";
import { limits } from "./limits.ts";
import { FileTimeoutError, TimeLimitedFiles, type TimeLimitedFilesPorts } from "./outside_files.ts";
import { type Disk, DiskError, type FilePermissions, type Log } from "./ports.ts";

export type FileReader = Pick<Disk, "read" | "permissions">;

/** A file to copy. Permissions are copied only for secrets. */
export type CopiedFile = { readonly path: string; readonly isSecret?: boolean };

/**
 * Rereads files, and resolves within seconds even if a read hangs. In that case, `again` is called
 * once the hanging read has ended.
 */
export type RefreshFiles = (again: () => void) => Promise<void>;

type Copy = { readonly bytes: Uint8Array; readonly permissions: FilePermissions | undefined };

/** The timeout of one file operation, short enough to answer a reload request in time. */
const TIMEOUT_MS = 3_000;

export class FileCopies implements FileReader {
  readonly #outside: TimeLimitedFiles;
  readonly #files: () => readonly CopiedFile[];
  #copies = new Map<string, Copy | DiskError>();
  #running = Promise.resolve();
  /** The refresh that is queued behind the running one. Callers in the meantime share it. */
  #next: Promise<void> | null = null;
  #again: (() => void) | null = null;

  constructor(ports: TimeLimitedFilesPorts, files: () => readonly CopiedFile[]) {
    this.#outside = new TimeLimitedFiles(ports, TIMEOUT_MS);
    this.#files = files;
  }

  /** The error of a file whose read timed out in the last refresh, if there is one. */
  get hang(): FileTimeoutError | undefined {
    return this.#copies.values().find((copy) => copy instanceof FileTimeoutError);
  }

  async refresh(again?: () => void): Promise<void> {
    await (this.#next ??= this.#running.then(() => {
      this.#next = null;
      return this.#running = this.#copyAll();
    }));
    const { hang } = this;
    if (hang === undefined || again === undefined || this.#again !== null) return;
    this.#again = again;
    void hang.ended.then(() => {
      this.#again = null;
      again();
    });
  }

  /** Rereads all files. Unlike `refresh`, it waits without a time limit for files that hang. */
  async refreshPatiently(log: Log): Promise<void> {
    await this.refresh();
    for (let { hang } = this; hang !== undefined; { hang } = this) {
      log.warn("a file does not answer", { path: hang.path });
      await hang.ended;
      log.info("a file answers again", { path: hang.path });
      await this.refresh();
    }
  }

  read(path: string, sizeBytesMax: number): Uint8Array {
    const { bytes } = this.#copy(path);
    if (bytes.length <= sizeBytesMax) return bytes;
    throw new DiskError("io", path, "read", `more than the ${sizeBytesMax} bytes expected`);
  }

  permissions(path: string): FilePermissions {
    const { permissions } = this.#copy(path);
    assert(permissions !== undefined, "permissions are read only of secrets");
    return permissions;
  }

  #copy(path: string): Copy {
    const copy = this.#copies.get(path) ?? new DiskError("io", path, "read", "it was not read yet");
    if (copy instanceof DiskError) throw copy;
    return copy;
  }

  async #copyAll(): Promise<void> {
    const files = this.#files();
    const copies = new Map<string, Copy | DiskError>();
    for (const { path } of files) {
      // A file may be listed twice, as certificate and as key. It is secret if either entry is.
      const isSecret = files.some((file) => file.path === path && file.isSecret);
      try {
        const permissions = isSecret ? await this.#outside.permissions(path) : undefined;
        const bytes = await this.#outside.read(path, limits.copiedFileBytesMax);
        copies.set(path, { bytes, permissions });
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        copies.set(path, error);
      }
    }
    this.#copies = copies;
  }
}
