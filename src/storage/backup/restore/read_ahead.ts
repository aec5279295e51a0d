/** Opens the next files while one is read, because each request to a bucket takes a while. */

import { inOrder } from "../../../base/mod.ts";
import type { BackupSource } from "../../mod.ts";

/** Yields each file with its content, which is valid until the next file is asked for. */
export async function* readAhead<T>(
  files: readonly T[],
  { open, atOnce }: { readonly open: (file: T) => BackupSource; readonly atOnce: number },
): AsyncGenerator<readonly [T, BackupSource], void, void> {
  const run = (file: T) => Promise.resolve({ file, ...begin(open(file)) });
  for await (const one of inOrder(files, { atOnce, run, onUnused: ({ close }) => close() })) {
    try {
      yield [one.file, one.source];
    } finally {
      one.close();
    }
  }
}

function begin({ path, chunks }: BackupSource): { source: BackupSource; close: () => void } {
  const rest = chunks[Symbol.asyncIterator]();
  const first = rest.next();
  first.catch(() => {}); // the reader of the file gets the failure
  async function* all() {
    for (let next = await first; !next.done; next = await rest.next()) yield next.value;
  }
  return { source: { path, chunks: all() }, close: () => void rest.return?.().catch(() => {}) };
}
