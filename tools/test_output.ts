/** The line by which a test file reports a skipped test. */

export interface Skip {
  readonly test: string;
  readonly reason: string;
}

/** What a test file prints for a test that it skips. */
export function skipLine({ test, reason }: Skip): string {
  return `skipped ${JSON.stringify(test)}: ${reason}`;
}
