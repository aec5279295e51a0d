/** Runs a program of the user with given bytes as its input. */

import {
  err,
  type FindProgram,
  ok,
  type ProgramFailure,
  type ProgramRunOptions,
  type Result,
} from "../../../base/mod.ts";
import { isMissing, programFailureOf } from "./program_failure.ts";
import { envBeforeLauncher } from "./launcher.ts";
import { ProcessTree } from "./process_family.ts";

/** Returns a function that finds programs. They get the environment as it is at this call. */
export function createProgramFinder(): FindProgram {
  const env = envBeforeLauncher();
  return (command) => {
    if (isMissing(command[0] ?? "", env["PATH"])) return undefined;
    return (run) => runProgram(command, { ...run, variables: { ...env, ...run.variables } });
  };
}

async function runProgram(
  [name = "", ...args]: readonly string[],
  { variables: env, input, signal, graceMs }: ProgramRunOptions,
): Promise<Result<number, ProgramFailure>> {
  const hasGroups = Deno.build.os !== "windows";
  let child: Deno.ChildProcess;
  try {
    const options = { args, clearEnv: true, env, detached: hasGroups };
    child = new Deno.Command(name, { ...options, stdin: "piped" }).spawn();
  } catch (error) {
    return err(programFailureOf(error, name, env["PATH"]));
  }
  // The write is not awaited and may fail, because a program need not read its input.
  const writer = child.stdin.getWriter();
  writer.write(input as Uint8Array<ArrayBuffer>).then(() => writer.close()).catch(() => {});
  let stopped: Promise<unknown> | undefined;
  const stop = (): void => {
    const killAtMs = performance.now() + graceMs;
    stopped = hasGroups
      ? new ProcessTree(child.pid).terminate(() => killAtMs - performance.now())
      : Promise.try(() => child.kill()).catch(() => {});
  };
  signal.addEventListener("abort", stop);
  const { code } = await child.status;
  signal.removeEventListener("abort", stop);
  await stopped;
  return ok(code);
}
