/** What the gate prints about the jobs that have ended. */

import { basename, dirname } from "node:path/posix";
import { NOT_ON_THIS_MACHINE, type Skip, withoutColours } from "./test_output.ts";
import type { Outcome } from "./test_run.ts";

export interface SkipInJob extends Skip {
  readonly job: string;
}

const SLOWEST = 10;
const CAUSES_MAX = 2;

export function progressLine(outcome: Outcome, done: number, total: number): string {
  const { name, seconds, passed, failed, skips } = outcome;
  const counts = Object.entries({ passed, failed, skipped: skips.length })
    .filter(([, count]) => count > 0).map(([word, count]) => `${count} ${word}`);
  const position = `${String(done).padStart(String(total).length)}/${total}`;
  const verdict = failed === 0 ? "ok    " : "FAILED";
  return `${position} ${verdict} ${timeText(seconds)}  ${name}  ${counts.join(", ")}`.trimEnd();
}

export function skipsOf(outcomes: readonly Outcome[]): SkipInJob[] {
  return outcomes.flatMap(({ name, skips }) => skips.map((skip) => ({ job: name, ...skip })));
}

/** Tests that two runs have skipped, although this machine could run them. */
export function neverRun(before: readonly SkipInJob[], now: readonly SkipInJob[]): SkipInJob[] {
  return now.filter(({ job, test, reason }) =>
    !reason.startsWith(NOT_ON_THIS_MACHINE) &&
    before.some((skip) => skip.job === job && skip.test === test)
  );
}

/** `problems` are failures outside of jobs, a sentence each. `leftOut` are files that were not run. */
export function summary(
  outcomes: readonly Outcome[],
  problems: readonly string[],
  leftOut: readonly string[] = [],
): string {
  const failures = outcomes.filter(({ failed }) => failed > 0);
  const slowest = outcomes.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST);
  const skipped = [...Map.groupBy(skipsOf(outcomes), ({ reason }) => reason)];
  const sum = (count: "passed" | "failed"): number =>
    outcomes.reduce((sum, outcome) => sum + outcome[count], 0);
  return [
    ...failures.flatMap(({ name, output }) => section(`output of ${name}`, [output.trimEnd()])),
    ...section("slowest", slowest.map(({ name, seconds }) => `${timeText(seconds)}  ${name}`)),
    ...skipped.flatMap(([reason, skips]) =>
      section(
        `${skips.length} skipped: ${reason}`,
        skips.map(({ job, test }) => `${job}: ${test}`),
      )
    ),
    ...section("left out; npm run test:all runs these too", namesByFolder(leftOut)),
    ...section("failed", [...failures.flatMap(causesOf), ...problems]),
    "",
    `${sum("passed")} passed, ${sum("failed") + problems.length} failed`,
  ].join("\n");
}

function namesByFolder(files: readonly string[]): string[] {
  return [...Map.groupBy(files, (file) => dirname(file))].map(([folder, inIt]) =>
    `${folder}: ${inIt.map((file) => basename(file, "_test.ts")).join(", ")}`
  );
}

/** The first errors stand at the very end, because a log of CI may show only its last lines. */
function causesOf({ name, output }: Outcome): string[] {
  const errors =
    withoutColours(output).match(/^(?:.* => .*\n)?error: (?!Test failed).*\n?(?:.*\n){0,4}/gm) ??
      [];
  return [
    name,
    ...errors.slice(0, CAUSES_MAX).map((text) =>
      text.trimEnd().replace(/^(.{0,200}).*/gm, "    $1")
    ),
  ];
}

function section(heading: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ["", `── ${heading}`, ...lines];
}

function timeText(seconds: number): string {
  return `${seconds.toFixed(1).padStart(6)} s`;
}
