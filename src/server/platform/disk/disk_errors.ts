/** Translates the errors of the runtime's file calls. */

import { DiskError, type DiskErrorCode } from "../../../base/mod.ts";

/** The parts of an error that can be sent from one thread to another. */
export type SystemError = {
  readonly name: string;
  readonly message: string;
  readonly code?: unknown;
};

const CODES_BY_NAME: Readonly<Record<string, DiskErrorCode>> = {
  NotFound: "missing",
  AlreadyExists: "exists",
  PermissionDenied: "denied",
  NotCapable: "denied",
};
/** Errors that mean that there is no space left. */
const FULL_CODES: readonly unknown[] = ["ENOSPC", "EDQUOT"];

export function diskError(path: string, operation: string, error: unknown): DiskError {
  if (error instanceof DiskError) return error;
  // After a failed sync it is unknown what is stored, so the code is never "full".
  const code = operation.startsWith("sync") ? "io" : codeOf(error as SystemError);
  return new DiskError(code, path, operation, reasonOf(error as SystemError));
}

/** Runs an asynchronous file call, and turns its failure into a {@link DiskError}. */
export function withDiskErrors<T>(
  path: string,
  operation: string,
  run: () => Promise<T>,
): Promise<T> {
  return Promise.try(run).catch((error) => Promise.reject(diskError(path, operation, error)));
}

export function isReadOnly(error: unknown): boolean {
  return (error as SystemError).code === "EROFS";
}

function codeOf(error: SystemError): DiskErrorCode {
  if (FULL_CODES.includes(error.code)) return "full";
  return CODES_BY_NAME[error.name] ?? (isReadOnly(error) ? "denied" : "io");
}

/** The message without the error number and the system call, which the runtime adds. */
function reasonOf({ name, message }: SystemError): string {
  // Deno opens /dev, /proc and /sys only with all permissions, and Keva has revoked some.
  if (name === "NotCapable" && message.startsWith("Requires all access")) {
    return "files in /dev, /proc and /sys cannot be used; choose another directory";
  }
  return message.replace(/ \(os error \d+\)(?:: .*)?$/s, "");
}
