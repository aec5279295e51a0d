/**
 * The main loop of a load generator, on any runtime. Each line of its standard input is a job. It
 * prints a line at the beginning and at the end of a round, and one with the result.
 */

import { writeSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import type { Load } from "../target.ts";
import { type Job, runJob } from "./job.ts";
import type { Protocol } from "./session.ts";

export type Event =
  | { readonly kind: "begin" | "end" }
  | { readonly kind: "done"; readonly load: Load };

/** Runs until standard input ends. */
export async function serveJobs(open: (job: Job) => Protocol): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    const job: Job = JSON.parse(line);
    const load = await runJob(job, open(job), (kind) => tell({ kind }));
    tell({ kind: "done", load });
  }
  process.exit(); // A library keeps its connections open.
}

function tell(event: Event): void {
  writeSync(1, `${JSON.stringify(event)}\n`);
}
