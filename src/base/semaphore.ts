/** Limits how many jobs run at a time. The others wait, and begin in the order of their arrival. */

export class Semaphore {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(jobsMax: number) {
    this.#free = jobsMax;
  }

  /** Runs `job` within this call if there is room. */
  async run<T>(job: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.add(resolve));
    try {
      return await job();
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#free++;
      else if (this.#waiting.delete(next)) next();
    }
  }
}
