/**
 * Reads the output of `deno test`.
 *
 * The counts come from its summary line, because the JUnit report omits files that cannot be loaded,
 * and counts steps as tests.
 */

export interface Skip {
  readonly test: string;
  readonly reason: string;
}

export interface Results {
  readonly passed: number;
  readonly failed: number;
  readonly skips: readonly Skip[];
}

/** Begins the reasons that no installation can remove, such as a feature that the kernel lacks. */
export const NOT_ON_THIS_MACHINE = "this machine does not allow";

const SUMMARY = /^(?:ok|FAILED) \| (\d+) passed.*? \| (\d+) failed(?:.*? \| (\d+) ignored)?/;
const SKIP = /^skipped (".*"): (.*)$/;
// deno-lint-ignore no-control-regex -- terminal colours are control characters
const COLOURS = /\x1b\[[0-9;]*m/g;

export function withoutColours(output: string): string {
  return output.replaceAll(COLOURS, "");
}

/** What a test file prints for a test that it skips. */
export function skipLine({ test, reason }: Skip): string {
  return `skipped ${JSON.stringify(test)}: ${reason}`;
}

/**
 * A failed run counts as at least one failure, also if it ended without a summary. So does a test that
 * is ignored without a reason, because nobody would notice that it never runs.
 */
export function resultsOf(output: string, success: boolean): Results {
  const lines = withoutColours(output).split("\n");
  const summary = lines.map((line) => SUMMARY.exec(line)).findLast((match) => match !== null);
  const [, passed = 0, failed = 0, ignored = 0] = summary?.map((text) => Number(text) || 0) ?? [];
  const skips = lines.flatMap((line) => {
    const [, test, reason] = SKIP.exec(line) ?? [];
    return test === undefined || reason === undefined ? [] : [{ test: JSON.parse(test), reason }];
  });
  const unexplained = Math.max(ignored - skips.length, 0);
  return { passed, failed: Math.max(failed, success ? 0 : 1) + unexplained, skips };
}
