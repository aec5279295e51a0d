/** The rehearsal notices what it is meant to. `.ci/run` runs the rehearsal itself. */

import assert from "node:assert/strict";
import { type Harm, type Testimony, Witness } from "./in_use/witness.ts";
import { faultOf } from "./rehearsal/verdict.ts";

Deno.test("Witness: reports errors after the start, a leader that was displaced, and pauses", () => {
  let now = 1;
  const witness = new Witness(["write", "lead"], () => now);
  for (const instance of ["a", "b"]) witness.started(instance);
  for (const line of ["error: early", "ok write", "ok lead", "error: late"]) {
    witness.hear("a", line);
  }
  assert.deepEqual(witness.undoneSince(0), ["write on b"]);
  now = 8;
  witness.hear("b", "ok lead");
  assert.deepEqual(witness.take(), {
    harms: [{ kind: "error", text: "a: late" }, { kind: "lost", text: "b has taken over from a" }],
    pauseMs: 7,
  });

  witness.stopped("b");
  assert.deepEqual(witness.undoneSince(now), ["write on a", "lead"]);
  witness.hear("a", "ok lead");
  assert.deepEqual(witness.take().harms, []);
});

Deno.test("faultOf(): a planned event may do no harm, and a failure no more than on etcd", () => {
  const saw = (seconds: number, ...kinds: Harm["kind"][]): Testimony => (
    { pauseMs: seconds * 1000, harms: kinds.map((kind) => ({ kind, text: "" })) }
  );
  const passes = (isPlanned: boolean, keva: Testimony, etcd?: Testimony, equalLoad?: Testimony) =>
    faultOf({ event: "", program: "", isPlanned, keva, etcd, equalLoad }) === undefined;
  assert.ok(passes(true, saw(1)));
  assert.ok(!passes(true, saw(1, "error"), saw(1, "error")));
  assert.ok(!passes(true, saw(35)));
  assert.ok(passes(false, saw(30, "error"), saw(25)));
  assert.ok(passes(false, saw(1, "lost"), saw(1, "crash")));
  assert.ok(!passes(false, saw(1, "lost"), saw(1, "error")));
  assert.ok(!passes(false, saw(50), saw(25)));
  assert.ok(!passes(false, saw(1, "stuck")));
  assert.ok(passes(false, saw(50), saw(25), saw(30)));
  assert.ok(!passes(false, saw(30), saw(25), saw(50)));
  assert.ok(!passes(false, saw(1, "lost"), saw(1), saw(1)));
  assert.ok(!passes(false, saw(1), saw(1), saw(1, "lost")));
});

Deno.test("faultOf(): excuses only the errors that an earlier release is known to cause", () => {
  const passes = (harm: Harm) =>
    faultOf({
      event: "",
      program: "",
      isPlanned: true,
      knownErrors: /stopped/,
      keva: { pauseMs: 0, harms: [harm] },
    }) === undefined;
  assert.ok(passes({ kind: "error", text: "server stopped" }));
  assert.ok(!passes({ kind: "error", text: "deadline" }));
  assert.ok(!passes({ kind: "lost", text: "server stopped" }));
});
