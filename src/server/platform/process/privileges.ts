/** Setup that needs all of Deno's permissions. A node runs it before it revokes some of them. */

import { prepareCountOfOpenFiles } from "./open_files.ts";
import { prepareTrim } from "../workarounds/memory.ts";

/** The C library of each system, and its number for `RLIMIT_NOFILE`. */
const SYSTEMS: Partial<Record<string, { readonly library: string; readonly resource: number }>> = {
  linux: { library: "libc.so.6", resource: 7 },
  darwin: { library: "/usr/lib/libSystem.B.dylib", resource: 8 },
};
const LIMIT_CALL = { parameters: ["i32", "buffer"], result: "i32" } as const;
const OPEN_FILES_MAX = 1n << 20n;

export function runPrivilegedSetup(): void {
  prepareCountOfOpenFiles();
  prepareTrim();
  // `deno run` raises the limit on open files by itself, but a compiled binary does not.
  if (Deno.build.standalone) raiseFileLimit();
}

/** Raises the soft limit on open files to the hard one. */
function raiseFileLimit(): void {
  const system = SYSTEMS[Deno.build.os];
  if (system === undefined) return;
  try {
    const libc = Deno.dlopen(system.library, { getrlimit: LIMIT_CALL, setrlimit: LIMIT_CALL });
    const limit = new BigUint64Array(2);
    libc.symbols.getrlimit(system.resource, limit);
    const [soft = 0n, hard = 0n] = limit;
    // macOS has a lower maximum than the hard limit shows, so the number is halved until it works.
    for (let files = hard < OPEN_FILES_MAX ? hard : OPEN_FILES_MAX; files > soft; files /= 2n) {
      if (libc.symbols.setrlimit(system.resource, BigUint64Array.of(files, hard)) === 0) break;
    }
    libc.close();
  } catch {
    // The limit stays as it is. The node measures it later, and warns if it is too low.
  }
}
