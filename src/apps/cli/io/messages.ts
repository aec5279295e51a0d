/** Notices and warnings on standard error. They are escaped, as they may quote a server or file. */

import { printableText } from "../../../base/mod.ts";
import type { Context } from "../context.ts";

export function printNotice({ stderr }: Context, text: string): void {
  stderr.write(`keva: ${printableText(text)}\n`);
}

export function warn({ stderr }: Context, text: string): void {
  stderr.write(`keva: warning: ${printableText(text)}\n`, "warn");
}

/** Names the nodes that may not know an administrative change yet, and what follows from that. */
export function reportUnconfirmedNodes(
  context: Context,
  nodes: readonly string[],
  effect: string,
): void {
  for (const node of nodes) {
    printNotice(context, `${node} has not confirmed the change, and ${effect}`);
  }
}
