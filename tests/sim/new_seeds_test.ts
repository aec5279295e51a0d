/**
 * A few seeds that change with the sources. Unlike the hash of a commit, these are the same before and
 * after committing, so CI runs the seeds that the author of a change has run.
 */

import { fingerprint } from "../../tools/paths.ts";
import { seedTest } from "./seed_tests.ts";

const first = Number.parseInt(fingerprint(["src"]).slice(0, 7), 16);
for (let seed = first; seed < first + 6; seed++) seedTest(seed);
