/** The end of a round. */

import assert from "node:assert/strict";
import { runJob } from "../../bench/load/job.ts";
import { pause } from "../support/wait.ts";
import { workload } from "./support.ts";

Deno.test("a round that awaits all counts a request that fails after its end", async () => {
  const begun = Promise.withResolvers<void>();
  // The first client fails at once, so the round is not empty when its time is over.
  const answers = [["early", 0], ["late", 50]] as const;
  let sessions = 0;
  const session = () => {
    const [fault, ms] = answers[sessions++]!;
    return { revision: 0, ask: () => begun.promise.then(() => pause(ms)).then(() => fault) };
  };
  const times = { warmupMs: 0, measureMs: 10, awaitsAll: true } as const;
  const job = { kind: "round", workload: workload({ clients: 2 }), ...times } as const;
  const { errors } = await runJob(
    { job, ports: [0] },
    { session, close() {} },
    () => begun.resolve(),
  );
  assert.equal(errors["late"], 1);
});
