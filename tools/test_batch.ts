/**
 * Registers the tests of all files that its arguments name. `deno test` would load and compile the
 * sources again for each file, which takes longer than most tests.
 */

import { toFileUrl } from "./paths.ts";

for (const path of Deno.args) await import(toFileUrl(path));
