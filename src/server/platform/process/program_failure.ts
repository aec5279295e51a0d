/** Tells why a program does not start. */

import type { ProgramFailure } from "../../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";

const NO_INTERPRETER = "the interpreter in its first line does not exist; check that line, " +
  "and save the file without Windows line ends";

export function programFailureOf(error: unknown, name: string, path?: string): ProgramFailure {
  if (!(error instanceof Deno.errors.NotFound) || isDirectoryDeleted()) {
    return { isMissing: false, reason: reasonOf(error) };
  }
  return isMissing(name, path) === false
    ? { isMissing: false, reason: NO_INTERPRETER }
    : { isMissing: true, reason: reasonOf(error) };
}

/** Whether the program does not exist. Undefined if that is unknown, as on Windows. */
export function isMissing(name: string, path: string | undefined): boolean | undefined {
  if (Deno.build.os === "windows") return undefined;
  const files = name.includes("/")
    ? [name]
    : path?.split(":").map((one) => `${one || "."}/${name}`);
  return files?.every((file) => {
    try {
      Deno.statSync(file);
      return false;
    } catch (error) {
      return !(error instanceof Deno.errors.NotCapable);
    }
  });
}

function isDirectoryDeleted(): boolean {
  return tryOrUndefined(() => Deno.cwd()) === undefined;
}

export function reasonOf(error: unknown): string {
  if (isDirectoryDeleted()) return "the current directory was deleted";
  // The runtime enters the current directory again for each child, which fails after `sudo -u`.
  const isShutOut = error instanceof Deno.errors.PermissionDenied &&
    tryOrUndefined(() => Deno.statSync(`${Deno.cwd()}/.`)) === undefined;
  if (isShutOut) return "this user may not enter the current directory; change to another";
  const message = error instanceof Error ? error.message : String(error);
  return message.replace(/^Failed to spawn '.*': /s, "").replace(/ \(os error \d+\)$/, "");
}
