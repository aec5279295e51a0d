/** Makes the disk of a node slow for reads of values, by running the node under strace. */

import { valueFileName } from "../../../src/state/values/mod.ts";
import { machineNeed, program, succeeds } from "../../support/needs.ts";
import type { Node } from "./cluster.ts";

/** strace needs the name of each file beforehand. */
const FILES_MAX = 500;
/** With -D the node stays the child of its parent. With seccomp, other calls keep their speed. */
const STRACE = ["-D", "-f", "--seccomp-bpf", "-qq", "-e", "trace=read", "-e", "signal=none"];
const PAGE_ITEMS = 100;

export const SLOW_READS = [
  program("strace", "strace", "--version"),
  machineNeed("tracing of other processes", () => succeeds("strace", ...STRACE, "true")),
];

/** From the next start on, every read from a value file of `node` takes 10 ms longer. */
export function delayValueReads(node: Node): void {
  const files = Array.from({ length: FILES_MAX }, (_, at) => valueFileName(at + 1));
  node.launcher = [
    ...["strace", ...STRACE, "-e", "inject=read:delay_enter=10ms", "-o", logOf(node)],
    ...files.flatMap((name) => ["-P", `${node.data}/values/${name}`]),
  ];
}

/** The number of delayed reads since the start, and of those that have blocked the event loop. */
export function delayedReads(node: Node): { all: number; blocking: number } {
  const threads = Deno.readTextFileSync(logOf(node)).split("\n")
    .filter((line) => line.endsWith("(DELAYED)")).map((line) => parseInt(line));
  const blocking = threads.filter((thread) => thread === node.running.pid).length;
  return { all: threads.length, blocking };
}

export type ListedItem = { readonly key: string; readonly value?: string };

/** Lists all items with their values, page by page. */
export async function* scan(port: number): AsyncGenerator<readonly ListedItem[]> {
  const url = `http://127.0.0.1:${port}/v1/storage/keys?values=true&limit=${PAGE_ITEMS}`;
  for (let after = "";;) {
    const answer = await fetch(url + after);
    if (!answer.ok) throw new Error(`a list has failed: ${await answer.text()}`);
    const { items, next64 } = await answer.json();
    yield items;
    if (next64 === undefined) return;
    after = `&after64=${next64}`;
  }
}

function logOf({ data }: Node): string {
  return `${data}.reads`;
}
