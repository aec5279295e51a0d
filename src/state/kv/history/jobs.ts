/**
 * A job is a number with which a client marks writes that belong together, such as those of an
 * import, so that a revert can tell them from what others wrote meanwhile. It is stored at the end of
 * a command's author, after a line break, which no name has. So it needs no new format.
 */

import { latin1Text } from "../../../base/mod.ts";

export type Job = number;

export const NO_JOB: Job = 0;
/** Stands for changes of which only some belong to a job, or which belong to different jobs. */
export const SEVERAL_JOBS: Job = 0xffff_ffff;

const DIGITS = 8;
const LINE_BREAK = 0x0a;

/** A job is written as eight hexadecimal digits. */
export function parseJob(text: string): Job | undefined {
  const job = /^[\da-f]{8}$/i.test(text) ? parseInt(text, 16) : NO_JOB;
  return job === NO_JOB || job === SEVERAL_JOBS ? undefined : job;
}

export function jobText(job: Job): string {
  return job.toString(16).padStart(DIGITS, "0");
}

export function joinAuthor(name: string | null, job: Job): string {
  return `${name ?? ""}\n${jobText(job)}`;
}

export function splitAuthor(author?: string): { name: string | undefined; job: Job } {
  if (author?.at(-DIGITS - 1) !== "\n") return { name: author, job: NO_JOB };
  return {
    name: author.slice(0, -DIGITS - 1) || undefined,
    job: parseJob(author.slice(-DIGITS)) ?? NO_JOB,
  };
}

/** The job of the author whose encoded text lies between `start` and `end`. */
export function jobInBytes(bytes: Uint8Array, start: number, end: number): Job {
  const isMarked = end - start > DIGITS && bytes[end - DIGITS - 1] === LINE_BREAK;
  return isMarked ? parseJob(latin1Text(bytes, end - DIGITS, end)) ?? NO_JOB : NO_JOB;
}

export function commonJob(one: Job, other: Job): Job {
  return one === other ? one : SEVERAL_JOBS;
}
