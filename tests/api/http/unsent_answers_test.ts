import assert from "node:assert/strict";
import { UnsentAnswers } from "../../../src/api/http/unsent_answers.ts";
import { limits, Pool } from "../../../src/base/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function setUp() {
  const clock = new VirtualClock();
  const answers = new UnsentAnswers(new Pool("answers", 100), clock);
  const dropped: object[] = [];
  const add = (account: string, bytes: number) => {
    const drop = () => {
      dropped.push(answer);
      answers.count(answer, 0);
    };
    const answer = { account, drop };
    answers.count(answer, bytes);
    return answer;
  };
  return { clock, answers, dropped, add };
}

Deno.test("at twice the limit, the answer that has been unread for the longest time is lost", () => {
  const { answers, dropped, add } = setUp();
  add("modest", 5);
  const [oldest, unread] = [add("greedy", 80), add("greedy", 80)];
  add("greedy", 80);
  answers.noteProgress(oldest);
  assert.deepEqual(dropped, []);
  add("greedy", 80);
  assert.deepEqual(dropped, [unread]);
});

Deno.test("one answer may be longer than twice the limit, but not four times", () => {
  const { answers, dropped, add } = setUp();
  const long = add("ann", 300);
  add("ann", 5);
  assert.deepEqual(dropped, []);
  answers.count(long, 400);
  assert.deepEqual(dropped, [long]);
});

Deno.test("near the limit, the largest caller loses only answers that it does not read", async () => {
  const { clock, answers, dropped, add } = setUp();
  add("modest", 5);
  const [read, stalled] = [add("greedy", 30), add("greedy", 30)];
  await clock.advance(limits.unsentStallMs);
  answers.dropStalled(clock.now());
  assert.deepEqual(dropped, [], "there is room");
  answers.noteProgress(read);
  add("greedy", 90);
  answers.dropStalled(clock.now());
  assert.deepEqual(dropped, [stalled]);
});
