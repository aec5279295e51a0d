/**
 * Follows the memory, the disk and the snapshots of nodes under load. A cycle lasts from the end of
 * one snapshot to the end of the next. etcd has none, because it updates its file all the time.
 */

import type { Target } from "../target.ts";
import { deviceBytesOf, usageOf } from "../usage.ts";
import { pause } from "./experiment.ts";

const POLL_MS = 100;

/** What a node has done so far. The nodes have equal shares of the bytes written to their device. */
export type Mark = { readonly entries: number; readonly diskBytes: number };

/** The mark at the end of a snapshot, with its last entry and its size. */
export type End = Mark & { readonly index: number; readonly bytes: number };

type Followed = {
  anonymousBytesMax: number;
  /** The last entry of each snapshot that has begun, after a 0. */
  readonly begun: number[];
  /** At the start, and at the end of each snapshot. */
  readonly ends: End[];
  isWriting: boolean;
};

export class Cycles {
  readonly nodes: readonly Followed[];
  /** How often the nodes were looked at, and how often one of them was writing a snapshot. */
  readonly looks = { all: 0, writing: 0 };
  readonly #target: Target;
  readonly #following: Promise<void>;
  #isStopped = false;

  private constructor(target: Target, marks: readonly Mark[]) {
    this.#target = target;
    this.nodes = marks.map((mark) => (
      {
        anonymousBytesMax: 0,
        begun: [0],
        ends: [{ ...mark, index: 0, bytes: 0 }],
        isWriting: false,
      }
    ));
    this.#following = this.#follow();
    this.#following.catch(() => {}); // `stop` throws it.
  }

  static async follow(target: Target): Promise<Cycles> {
    return new Cycles(target, await marksOf(target));
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#following;
  }

  async #follow(): Promise<void> {
    for (; !this.#isStopped; await pause(POLL_MS)) {
      for (const [at, { name, pid }] of this.#target.nodes.entries()) {
        const node = this.nodes[at]!;
        node.anonymousBytesMax = Math.max(node.anonymousBytesMax, usageOf(pid).anonymousBytes);
        if (this.#target.name === "etcd") continue;
        // Files, because asking for metrics all the time would disturb the node.
        const directory = `${this.#target.directory}/${name}/snapshots`;
        const files = [...Deno.readDirSync(directory)].map(({ name }) => name).sort();
        node.isWriting = files.some((file) => file.endsWith(".snap.tmp"));
        const begun = parseInt(files.at(-1) ?? "0");
        if (begun > node.begun.at(-1)!) node.begun.push(begun);
        const newest = files.findLast((file) => file.endsWith(".snap")) ?? "0";
        const index = parseInt(newest);
        if (index <= node.ends.at(-1)!.index) continue;
        const bytes = Deno.statSync(`${directory}/${newest}`).size;
        node.ends.push({ ...(await marksOf(this.#target))[at]!, index, bytes });
      }
      this.looks.all++;
      if (this.nodes.some(({ isWriting }) => isWriting)) this.looks.writing++;
    }
  }
}

export async function marksOf(target: Target): Promise<Mark[]> {
  const series = target.name === "etcd"
    ? "etcd_server_proposals_applied_total"
    : "keva_raft_applied_index";
  const metrics = await target.metrics();
  const diskBytes = deviceBytesOf(target.directory) / target.nodes.length;
  return metrics.map((node) => ({ entries: node.get(series) ?? NaN, diskBytes }));
}

/**
 * What a node writes to disk in the long run, from the whole cycles after `filled`. If there is none,
 * from the last cycle, which began earlier. A snapshot is charged to the writes that it contains and
 * the one before did not, because those that arrived while it was written belong to the next one.
 */
export function bytesPerWrite(
  ends: readonly End[],
  filled: Mark,
  writesIn: (from: number, to: number) => number,
): number {
  const later = ends.filter(({ entries }) => entries > filled.entries);
  if (later.length === 0) throw new Error("a node finished no snapshot after the fill");
  const [from, ...rest] = (later.length > 1 ? later : ends.slice(-2)) as [End, ...End[]];
  const to = rest.at(-1)!;
  const snapshotBytes = rest.reduce((sum, { bytes }) => sum + bytes, 0);
  const logBytes = to.diskBytes - from.diskBytes - snapshotBytes;
  return logBytes / writesIn(from.entries, to.entries) +
    snapshotBytes / writesIn(from.index, to.index);
}
