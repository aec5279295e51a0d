/** The BackgroundDisk port, implemented with worker threads that run the file calls. */

import { type BackgroundDisk, type BackgroundFile, DiskError } from "../../../base/mod.ts";
import { syncDirectory } from "./directory_sync.ts";
import { diskError, withDiskErrors } from "./disk_errors.ts";
import { type FileThread, FileThreads } from "./file_threads.ts";
import { isStandardInput } from "./standard_input.ts";

/** All nodes in this process share one pool of file threads. */
const threads = new FileThreads();

/** Creates the disk. `pipes` caches the content of pipes by path, as they can be read only once. */
export function backgroundDisk(pipes: Map<string, Uint8Array>): BackgroundDisk {
  /** Paths last read as regular files. A pipe there is refused, as it could block a thread. */
  const files = new Set<string>();
  const read = async (thread: FileThread, path: string, sizeBytesMax: number) => {
    const isPipe = isStandardInput(path) || await thread.call("isPipe", path);
    if (isPipe && files.has(path)) throw new Error("the file was replaced by a pipe");
    const bytes = new Uint8Array(
      await thread.call("readStart", pathOrInput(path), sizeBytesMax + 1),
    );
    if (bytes.length > sizeBytesMax) {
      throw new Error(`more than the ${sizeBytesMax} bytes expected`);
    }
    if (isPipe) pipes.set(path, bytes);
    else files.add(path);
    return bytes;
  };
  return {
    open,
    read: async (path, sizeBytesMax) =>
      pipes.get(path) ?? await run(path, "read", (thread) => read(thread, path, sizeBytesMax)),
    list: (path) => run(path, "list", (thread) => thread.call("list", path)).catch(ifMissing([])),
    exists: (path) =>
      run(path, "stat", (thread) => thread.call("lookUp", path)).then(() => true, ifMissing(false)),
    permissions: (path) => run(path, "stat", (thread) => thread.call("permissions", path)),
    makeDirectory: (path) =>
      run(path, "make directory", (thread) => thread.call("makeDirectory", path)),
    rename: (from, to) => run(from, "rename", (thread) => thread.call("rename", from, to)),
    remove: (path) =>
      run(path, "remove", (thread) => thread.call("remove", path)).catch(ifMissing(undefined)),
    syncDirectory: (path) =>
      run(path, "open", (thread) =>
        syncDirectory(path, async (options) => {
          await thread.call("openDirectory", path, options);
          return { sync: () => thread.call("sync"), close: () => thread.call("close") };
        })),
  };
}

/** Opens a file on a thread that is reserved for it until it is closed. */
async function open(path: string, mode: "read" | "create"): Promise<BackgroundFile> {
  const thread = await withDiskErrors(path, "open", () => threads.take());
  try {
    await thread.call("open", mode === "read" ? pathOrInput(path) : path, mode);
  } catch (error) {
    threads.giveBack(thread);
    throw diskError(path, "open", error);
  }
  let isOpen = true;
  const use = <T>(operation: string, call: () => Promise<T>): Promise<T> =>
    withDiskErrors(
      path,
      operation,
      () => isOpen ? call() : Promise.reject(new Error("the file is closed")),
    );
  return {
    readAt: async (offset, lengthBytes) =>
      new Uint8Array(
        await use("read", () => thread.call("readAt", offset, new ArrayBuffer(lengthBytes))),
      ),
    append: (bytes) => use("write", () => thread.call("append", new Uint8Array(bytes).buffer)),
    size: () => use("stat", () => thread.call("size")),
    sync: () => use("sync", () => thread.call("sync")),
    close: () =>
      use("close", () => {
        isOpen = false;
        return thread.call("close").finally(() => threads.giveBack(thread));
      }),
  };
}

function run<T>(
  path: string,
  operation: string,
  calls: (thread: FileThread) => Promise<T>,
): Promise<T> {
  return withDiskErrors(path, operation, async () => {
    const thread = await threads.take();
    return await calls(thread).finally(() => threads.giveBack(thread));
  });
}

function ifMissing<T>(value: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof DiskError && error.code === "missing") return value;
    throw error;
  };
}

function pathOrInput(path: string): string | null {
  return isStandardInput(path) ? null : path;
}
