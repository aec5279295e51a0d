/**
 * Collects what the instances of one application report. They print these lines:
 *
 * - `ok JOB` whenever they have done one of their jobs. Only one at a time has the job `lead`.
 * - `KIND: TEXT` for a harm of that kind.
 */

/**
 * From the least to the worst: a call failed; a lock, lease or role was lost; a process ended; the
 * application did not resume its work; it got a wrong answer, or a missed or stray event.
 */
export const HARMS = ["error", "lost", "crash", "stuck", "wrong"] as const;

export type Harm = { readonly kind: typeof HARMS[number]; readonly text: string };

export type Testimony = {
  readonly harms: readonly Harm[];
  /** The longest time for which one of the jobs was not done. */
  readonly pauseMs: number;
};

const LEAD = "lead";

export class Witness {
  readonly #jobs: readonly string[];
  readonly #now: () => number;
  /** For each running instance, when it last did each job. */
  readonly #doneAt = new Map<string, Map<string, number>>();
  #leader: string | undefined;
  #ledAt: number | undefined;
  /** When the last instance was stopped, if that has happened in this event. */
  #downAt: number | undefined;
  #harms: Harm[] = [];
  #pauseMs = 0;

  constructor(jobs: readonly string[], now = () => performance.now()) {
    this.#jobs = jobs;
    this.#now = now;
  }

  get leader(): string | undefined {
    return this.#leader;
  }

  started(instance: string): void {
    this.#doneAt.set(instance, new Map());
  }

  /** The operator ends this instance, so another may lead. */
  stopped(instance: string): void {
    this.#doneAt.delete(instance);
    if (this.#doneAt.size === 0) this.#downAt = this.#now();
    if (this.#leader === instance) this.#leader = undefined;
  }

  hear(instance: string, line: string): void {
    const doneAt = this.#doneAt.get(instance);
    if (doneAt === undefined) return;
    const job = this.#jobs.find((job) => line === `ok ${job}`);
    if (job === LEAD) return this.#leads(instance);
    if (job !== undefined) return void doneAt.set(job, this.#endPause(doneAt.get(job)));
    const kind = HARMS.find((kind) => line.startsWith(`${kind}: `));
    // The parts of an instance start at the same time, so their first calls to each other fail.
    const isStarting = this.#ownJobs.some((job) => !doneAt.has(job));
    if (kind === undefined || (kind === "error" && isStarting)) return;
    this.add({ kind, text: `${instance}: ${line.slice(kind.length + 2)}` });
  }

  add(harm: Harm): void {
    this.#harms.push(harm);
  }

  /** The jobs that were not done after that time. */
  undoneSince(time: number): string[] {
    const undone = [...this.#doneAt].flatMap(([instance, doneAt]) =>
      this.#ownJobs.filter((job) => (doneAt.get(job) ?? 0) <= time).map((job) =>
        `${job} on ${instance}`
      )
    );
    return this.#jobs.includes(LEAD) && (this.#ledAt ?? 0) <= time ? [...undone, LEAD] : undone;
  }

  /** What has happened since the last call. */
  take(): Testimony {
    const testimony = { harms: this.#harms, pauseMs: this.#pauseMs };
    [this.#harms, this.#pauseMs, this.#downAt] = [[], 0, undefined];
    return testimony;
  }

  get #ownJobs(): string[] {
    return this.#jobs.filter((job) => job !== LEAD);
  }

  #leads(instance: string): void {
    if ((this.#leader ?? instance) !== instance) {
      this.add({ kind: "lost", text: `${instance} has taken over from ${this.#leader}` });
    }
    this.#leader = instance;
    this.#ledAt = this.#endPause(this.#ledAt);
  }

  #endPause(since: number | undefined): number {
    const now = this.#now();
    this.#pauseMs = Math.max(this.#pauseMs, now - (since ?? this.#downAt ?? now));
    return now;
  }
}
