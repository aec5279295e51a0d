/** Drives a client library as a program does: one instance, shared by all its calls. */

import type { Job } from "./job.ts";
import { type Protocol, randomValue, type Session, valueFault } from "./session.ts";

export type Library = {
  /** Returns the revision. */
  put(key: string, value: Uint8Array): Promise<number>;
  get(key: string): Promise<Uint8Array | null>;
  /** Adds one to the number under `key` by compare-and-swap, and returns the new number. */
  increment(key: string): Promise<number>;
};

const decoder = new TextDecoder();

/** `connect` is called for the first job only, so that later rounds find open connections. */
export function libraryProtocol(connect: (job: Job) => Library): (job: Job) => Protocol {
  let shared: Library | undefined;
  return (job) => {
    const library = shared ??= connect(job);
    const updates = job.job.kind === "round" && job.job.workload.updates === true;
    return { session: (_, valueBytes) => sessionOf(library, { valueBytes, updates }), close() {} };
  };
}

function sessionOf(
  library: Library,
  { valueBytes, updates }: { valueBytes: number; updates: boolean },
): Session {
  const value = randomValue(valueBytes);
  const session = {
    revision: 0,
    async ask(operation: string, key: Uint8Array): Promise<string | null> {
      const name = decoder.decode(key);
      try {
        if (operation === "read") {
          const bytes = await library.get(name);
          if (bytes === null) return "wrong: no value";
          return valueFault({ bytes, start: 0, end: bytes.length }, key, valueBytes);
        }
        value.set(key);
        // The number must grow as a revision does.
        session.revision =
          await (updates ? library.increment(`${name}n`) : library.put(name, value));
        return null;
      } catch (error) {
        return error instanceof Error ? error.message : String(error);
      }
    },
  };
  return session;
}
