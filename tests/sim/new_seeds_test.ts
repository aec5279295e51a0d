/**
 * A few seeds that change with the sources. Unlike the hash of a commit, these are the same before and
 * after committing, so CI runs the seeds that the author of a change has run.
 */

import { createHash } from "node:crypto";
import { filesUnder, ROOT } from "../../tools/paths.ts";
import { quickSeeds, seedTest } from "./seed_tests.ts";

const sources = createHash("sha256");
for (const path of filesUnder("src").filter((path) => path.endsWith(".ts"))) {
  sources.update(Deno.readFileSync(`${ROOT}/${path}`));
}

quickSeeds(3, Number.parseInt(sources.digest("hex").slice(0, 7), 16)).forEach(seedTest);
