/**
 * The command line.
 *
 * Duty: one file per command; parse the arguments, call the client, setup or host, print the
 * result. An error is one sentence: what happened, where, and what to do.
 * Invariants: the exit code is 0 for success, 1 for a failure and 2 for wrong usage, except in
 * `keva doctor`; results go to standard output, everything else to standard error; `get` and `put`
 * do not change the bytes of values; stack traces are printed only with `KEVA_TRACE=1`.
 * The disk, the network and the start of a node come from `Context`.
 */

export type { Context } from "./context.ts";
export { commandMayStartNode, needsSubprocessPermission, reportCrash, run } from "./run.ts";
