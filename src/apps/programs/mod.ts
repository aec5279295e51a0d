/**
 * Supervises a user's program.
 *
 * Duty: give it settings, restart it, and run it for changes or under a lock.
 * Invariants: it starts with all its settings or not at all, and is stopped before its lock ends.
 */

export { batchesOf } from "./batches.ts";
export { cannotRunError } from "./cannot_run.ts";
export { SIGKILL_GRACE_SECONDS, WatchProgramRunner } from "./event_program.ts";
export { KeyEnvironment } from "./key_environment.ts";
export { EXIT_BUSY, EXIT_LOST, LockHolder } from "./lock_holder.ts";
export type { ProgramApp } from "./program_app.ts";
export { readiness } from "./readiness.ts";
export { Registration } from "./registration.ts";
export { RestartGroup } from "./restart_group.ts";
export { restartAtOnce, RestartsInTurn } from "./restarts.ts";
export { Supervisor } from "./supervisor.ts";
