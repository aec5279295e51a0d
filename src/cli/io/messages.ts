/** Lines on standard error that are no failure. They may repeat what a server or a file has said. */

import { printableText } from "../../base/mod.ts";
import type { Context } from "../context.ts";

export function inform({ stderr }: Context, text: string): void {
  stderr.write(`keva: ${printableText(text)}\n`);
}

export function warn(context: Context, text: string): void {
  inform(context, `warning: ${text}`);
}

/** Names the nodes that may not know an administrative change yet, and what follows from that. */
export function reportPending(context: Context, nodes: readonly string[], effect: string): void {
  for (const node of nodes) inform(context, `${node} has not confirmed the change, and ${effect}`);
}
