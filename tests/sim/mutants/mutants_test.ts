/**
 * Checks that all mutants can be created, and what counts as finding one.
 */

import assert from "node:assert/strict";
import { ROOT } from "../../../tools/paths.ts";
import { isFound } from "./mutant.ts";
import { MUTANTS } from "./mutants.ts";

Deno.test("mutants: each has a unique name, and its source text exists once", () => {
  for (const { name, file, find, replace, net } of MUTANTS) {
    if (net.startsWith("tests/")) Deno.statSync(`${ROOT}/${net}`);
    const places = Deno.readTextFileSync(`${ROOT}/${file}`).split(find).length - 1;
    assert.equal(places, 1, `${name}: ${places} places in ${file} for ${find}`);
    assert.notEqual(find, replace);
  }
  assert.equal(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
});

Deno.test("mutants: only the expected failure counts, and never a broken program", () => {
  assert.ok(isFound({ expects: /two leaders/ }, "Error: two leaders in term 3"));
  assert.ok(!isFound({ expects: /two leaders/ }, "Error: a write is lost"));
  assert.ok(
    !isFound(
      { expects: /has stopped/ },
      "n1 has stopped: TypeError: Cannot read properties of undefined",
    ),
  );
  assert.ok(!isFound({ expects: /x/ }, "ReferenceError: x is not defined"));
});
