/** A short chaos run on real processes, and a test that the check of its history finds wrong answers. */

import assert from "node:assert/strict";
import { checkHistory } from "../lin/checker.ts";
import type { Operation, Outcome } from "../lin/history.ts";
import { reportText } from "./chaos/report.ts";
import { runChaos } from "./chaos/run.ts";

const STORM_MS = 18_000;
const KEYED_STORM_MS = 8_000;
/** The run continues until so much has happened, because a busy machine does less in the same time. */
const AT_LEAST = { operations: 3_000, faults: 4 };
const LOAD = { atLeast: AT_LEAST, thinkMsMax: 100 };
/**
 * How many wrong histories to try. A write with an unknown outcome may explain some wrong answers, but
 * not all.
 */
const HISTORIES_MAX = 20;
/**
 * If a request is aborted just as its response arrives, Deno's `fetch` rejects and leaves the body
 * open. The caller never gets the response, so it cannot close it.
 */
const OPTIONS = { sanitizeResources: false };

Deno.test("chaos: the history of clients is linearizable under faults", OPTIONS, async () => {
  const run = await runChaos({
    durationMs: STORM_MS,
    ...LOAD,
    say: (line) => console.log(line),
  });
  console.log(reportText(run));
  assert.deepEqual(run.verdict.violations.map(({ text }) => text), []);
  for (const [name, lie] of Object.entries(LIES)) {
    const noticed = withLie(run.history, lie).take(HISTORIES_MAX)
      .some((history) => checkHistory(history).violations.length > 0);
    assert.ok(noticed, `the check does not find ${name}`);
  }
});

Deno.test("chaos: the same with keys for the nodes", OPTIONS, async () => {
  const run = await runChaos({ durationMs: KEYED_STORM_MS, ...LOAD, keyed: true });
  console.log(reportText(run));
  assert.deepEqual(run.verdict.violations.map(({ text }) => text), []);
});

/** Returns a wrong answer to an operation, or undefined if this kind of error is not possible there. */
type Lie = (operation: Operation, before: readonly Operation[]) => Outcome | undefined;

const LIES: Readonly<Record<string, Lie>> = {
  "a stale read": ({ key, outcome, startedAt }, before) => {
    if (outcome.kind !== "read" || outcome.value === null) return undefined;
    const writes = before.filter((one) => one.key === key && one.outcome.kind === "written");
    const [overwritten, last] = writes.slice(-2);
    if (last?.endedAt === undefined || last.endedAt === null || last.endedAt >= startedAt) {
      return undefined;
    }
    return before.find((one) =>
      one.outcome.kind === "read" && one.key === key &&
      revisionOf(one) === revisionOf(overwritten as Operation)
    )?.outcome;
  },
  "a lost acknowledged write": ({ outcome, call }) =>
    outcome.kind === "read" && call.kind === "get" && outcome.value !== null
      ? { kind: "read", value: null, revision: 0 }
      : undefined,
  "a write that happened although it was answered as failed": ({ outcome }) =>
    outcome.kind === "written" ? { kind: "none" } : undefined,
  "a reused revision": ({ outcome }) =>
    outcome.kind === "written" ? { ...outcome, revision: outcome.revision - 1 } : undefined,
};

/** Yields histories in which one operation each got the wrong answer, beginning with the last. */
function* withLie(history: readonly Operation[], lie: Lie): Generator<Operation[]> {
  for (let at = history.length - 1; at >= 0; at--) {
    const operation = history[at] as Operation;
    const outcome = lie(operation, history.slice(0, at));
    if (outcome !== undefined) yield history.toSpliced(at, 1, { ...operation, outcome });
  }
}

function revisionOf({ outcome }: Operation): number {
  return "revision" in outcome ? outcome.revision : 0;
}
