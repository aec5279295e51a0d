/** The floor of a restart: reading the files of a node, and computing their checksums. */

import { crc32 } from "node:zlib";
import { printed } from "../../tests/e2e/support/process.ts";

const BUFFER_BYTES = 1024 ** 2;

/** Each directory gets a process, and all run at once, like the nodes. Their start does not count. */
export async function checksumsMs(directories: readonly string[]): Promise<number> {
  const times = await Promise.all(directories.map((directory) => {
    const args = ["run", "--no-check", "-A", import.meta.filename!, directory];
    return printed(Deno.execPath(), { args });
  }));
  return Math.max(...times.map(Number));
}

function readAll(directory: string, buffer: Uint8Array): void {
  for (const { name, isDirectory, isFile } of Deno.readDirSync(directory)) {
    const path = `${directory}/${name}`;
    if (isDirectory) readAll(path, buffer);
    if (!isFile || name.endsWith(".tmp")) continue;
    try {
      using file = Deno.openSync(path);
      for (let sum = 0, count; (count = file.readSync(buffer)) !== null;) {
        sum = crc32(buffer.subarray(0, count), sum);
      }
    } catch (error) {
      // The node runs, and deletes old files.
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
}

if (import.meta.main) {
  const startedAt = performance.now();
  readAll(Deno.args[0]!, new Uint8Array(BUFFER_BYTES));
  console.log(String(performance.now() - startedAt));
}
