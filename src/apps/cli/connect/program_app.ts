/** Gives the library of programs the terminal, and the connection flags to hand on. */

import type { ProgramApp } from "../../programs/mod.ts";
import type { Context } from "../context.ts";
import { appOf } from "../io/app.ts";
import { type InheritedFlags, variableWithFlags } from "./inherited_flags.ts";

export function programAppOf(context: Context, flags: InheritedFlags): ProgramApp {
  const { pid, findProgram, prepareProgram, ignoresHangUp, stdin, stderr } = context;
  return {
    ...appOf(context),
    pid,
    hostname: context.hostname(),
    findProgram,
    prepareProgram,
    variables: variableWithFlags(context, flags),
    isInteractive: stdin.isTerminal,
    ignoresHangUp,
    remark: (text) => void (stderr.isTerminal && stderr.write(`keva: ${text}\n`)),
    exit: (code) => context.exit(code),
  };
}
