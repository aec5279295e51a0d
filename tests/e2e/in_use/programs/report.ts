/** What the programs share to do their jobs, and to tell the witness of them. */

import process from "node:process";
import { pause } from "../../../support/wait.ts";
import type { Harm } from "../witness.ts";

export const INSTANCE = process.env["INSTANCE"] as string;
export const ENDPOINTS = process.env["ENDPOINTS"]?.split(",") ?? [];
/** A call that takes longer counts as failed. */
export const CALL_MS = 5_000;
/**
 * All programs and nodes share the processors. At a faster pace they would fill two slow ones, and
 * calls would miss their deadlines whatever the nodes do.
 */
export const ROUND_MS = 1_000;
/** A watch of a quiet key has to resume from an old revision. */
export const QUIET_MS = 45_000;

export function ok(job: string): void {
  console.log(`ok ${job}`);
}

export function report(kind: Harm["kind"], what: unknown): void {
  console.log(`${kind}: ${String(what).replaceAll("\n", " ")}`);
}

export async function repeat(everyMs: number, round: () => Promise<unknown>): Promise<never> {
  while (true) {
    await round().catch((error) => report("error", error));
    await pause(everyMs);
  }
}

/** Checks that a watch delivers each acknowledged write of its key once, and in order. */
export class Deliveries {
  readonly #seen = new Set<number>();
  readonly #awaited = new Set<number>();
  #first = Infinity;
  #last = 0;

  written(revision: number): void {
    this.#awaited.add(revision);
  }

  delivered(revision: number): void {
    if (revision <= this.#last) return report("wrong", `event ${revision} after ${this.#last}`);
    this.#seen.add(revision);
    [this.#first, this.#last] = [Math.min(this.#first, revision), revision];
    for (const awaited of this.#awaited) {
      if (awaited > revision) continue;
      this.#awaited.delete(awaited);
      if (awaited > this.#first && !this.#seen.has(awaited)) report("wrong", `no event ${awaited}`);
    }
  }

  /** The program was told that events are missing. */
  restart(): void {
    [this.#first, this.#last] = [Infinity, 0];
  }
}
