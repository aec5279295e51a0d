/** Process 1 inherits every process whose parent has ended. Each stays a zombie until it is reaped. */

import { tryOrUndefined } from "../calls.ts";

const SYMBOLS = { waitid: { parameters: ["i32", "i32", "buffer", "i32"], result: "i32" } } as const;
const [P_ALL, P_PID] = [0, 1];
const [WNOHANG, WEXITED, WNOWAIT] = [1, 4, 0x1000000];
/** The size of `siginfo_t` and the place of `si_pid` on 64-bit Linux, in words of 32 bits. */
const [INFO_WORDS, PID_AT] = [32, 4];

/** From now on, reaps all children but `own`, for whose exit code the runtime waits. */
export function reapOrphans(own: number): void {
  const libc = tryOrUndefined(() => Deno.dlopen("libc.so.6", SYMBOLS));
  if (libc === undefined) return;
  Deno.addSignalListener("SIGCHLD", () => {
    while (true) {
      const info = new Int32Array(INFO_WORDS);
      libc.symbols.waitid(P_ALL, 0, info, WEXITED | WNOHANG | WNOWAIT);
      const pid = info[PID_AT];
      if (!pid || pid === own) return;
      libc.symbols.waitid(P_PID, pid, info, WEXITED | WNOHANG);
    }
  });
}
