/** Programs in TypeScript for Node 20, which runs only JavaScript. */

import assert from "node:assert/strict";
import { ROOT } from "../../../tools/paths.ts";
import { output } from "./process.ts";

/** Returns the path of the program in `directory`. */
export async function forNode(source: string, directory: string): Promise<string> {
  const file = `${directory}/program.mjs`;
  const args = [source, "--bundle", "--format=esm", "--packages=external", `--outfile=${file}`];
  const { code, stderr } = await output(`${ROOT}/node_modules/.bin/esbuild`, { args });
  assert.equal(code, 0, stderr);
  await Deno.symlink(`${ROOT}/node_modules`, `${directory}/node_modules`);
  return file;
}
