/** Finished requests are freed by young collections. Each test has a process of its own for `gc`. */

import assert from "node:assert/strict";

const source = (path: string) => JSON.stringify(import.meta.resolve(`../../src/${path}`));

/** Each defines `begin` and `end`, which get the number of a request and its object. */
const HOLDERS = {
  "proposals": `
    const proposals = new (await import(${source("node/core/proposals.ts")})).Proposals();
    const begin = (index, one) => proposals.add({ index, term: 1 }, [one]);
    const end = (index) => proposals.applied({ index, term: 1 }, {}, null);`,
  "forwarded writes": `
    const writes = new (await import(${source("node/writes/pending_writes.ts")})).PendingWrites(0);
    const begin = (_, one) => (writes.push(one), writes.forward("n1", 0, () => true));
    const end = (id) => writes.replied("n1", id, [new Uint8Array(0)]);`,
  "active streams": `
    const { ConcurrencyLimit } = await import(${source("api/http2/concurrency_limit.ts")});
    const limit = new ConcurrencyLimit(1_000, () => {});
    const [begin, end] = [(_, one) => limit.enter(one), (_, one) => limit.leave(one)];`,
  "unsent answers": `
    const { UnsentAnswers } = await import(${source("api/http/unsent_answers.ts")});
    const { Pool } = await import(${source("base/pool.ts")});
    const answers = new UnsentAnswers(new Pool("answers", 1_000), { now: () => 0 });
    const [begin, end] = [(_, one) => answers.count(one, 1), (_, one) => answers.count(one, 0)];`,
};

/** Prints the share of the requests' memory that young collections could not free. */
const MEASURE = `
  const [running, REQUESTS, NUMBERS] = [new Array(64), 10_000, 500];
  let before;
  for (let at = 1; at <= REQUESTS; at++) {
    const slot = at % running.length;
    if (running[slot]) end(at - running.length, running[slot]);
    const load = new Array(NUMBERS).fill(0.5);
    begin(at, running[slot] = { load, command: "c", account: at, deadlineAt: 1, settle() {} });
    if (at === 100) before = (gc(), gc(), Deno.memoryUsage().heapUsed);
  }
  gc({ type: "minor" });
  console.log(String((Deno.memoryUsage().heapUsed - before) / (REQUESTS * NUMBERS * 8)));`;

for (const [name, holder] of Object.entries(HOLDERS)) {
  Deno.test(`${name} that have ended do not reach the old generation`, async () => {
    // With this much room, no full collection hides what was kept.
    const flags = "--expose-gc,--initial-old-space-size=256,--no-allocation-site-pretenuring";
    const args = ["eval", `--v8-flags=${flags}`, `${holder}${MEASURE}`];
    const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
    assert.equal(code, 0, new TextDecoder().decode(stderr));
    const share = parseFloat(new TextDecoder().decode(stdout));
    assert.ok(share < 0.25, `${share} of their memory was kept`);
  });
}
