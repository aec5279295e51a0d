import assert from "node:assert/strict";
import { rareBranch, reachedCounts, Transitions } from "../../src/base/mod.ts";

Deno.test("only listed transitions are allowed, and each entry into a state counts once", () => {
  const door = new Transitions("door", { open: ["shut"], shut: ["open", "locked"], locked: [] });
  assert.equal(door.step(door.step(door.begin("open"), "shut"), "shut"), "shut");
  assert.throws(() => door.step("open", "locked"), /door does not go from open to locked/);
  const counts = ["open", "shut", "locked"].map((name) => reachedCounts().get(`door: ${name}`));
  assert.deepEqual(counts, [1, 1, 0]);
});

Deno.test("a rare branch is listed before it has run", () => {
  const reach = rareBranch("a branch");
  assert.equal(reachedCounts().get("a branch"), 0);
  reach();
  assert.equal(reachedCounts().get("a branch"), 1);
});
