/** Lets the libraries report through the command's standard error. */

import type { Context } from "../context.ts";
import type { App } from "../../common/mod.ts";
import { printNotice, warn } from "./messages.ts";

export function appOf(context: Context): App {
  return {
    ports: context.ports,
    notice: (text) => printNotice(context, text),
    warn: (text) => warn(context, text),
    onSignal: (name, run) => context.onSignal(name, run),
  };
}
