/** The runtimes and tools with which the npm packages are tested. `.ci/run` installs them. */

import { existsSync } from "node:fs";
import { type Need, need } from "./needs.ts";
import { CACHE } from "./other_denos.ts";

export type Runtime = {
  readonly name: string;
  readonly program: string;
  /** The arguments before the file of a program, and before that of a test. */
  readonly run: readonly string[];
  readonly test: readonly string[];
  readonly needs: readonly Need[];
};

export const TOOLS = `${CACHE}/package-tools/node_modules`;

export function installed(path: string): Need {
  return need(`${path}, which .ci/run installs`, () => existsSync(path));
}

function at(program: string): Pick<Runtime, "program" | "needs"> {
  return { program, needs: [installed(program)] };
}

export const BUN_PROGRAM = `${TOOLS}/@oven/bun-linux-x64/bin/bun`;
const BUN = { run: [], test: ["test", "--timeout=60000"] };

export const RUNTIMES: readonly Runtime[] = [
  { name: "Node", program: "node", needs: [], run: [], test: ["--test"] },
  {
    name: "Deno",
    program: Deno.execPath(),
    needs: [],
    run: ["run", "-A"],
    test: ["test", "-A", "--no-check"],
  },
  { name: "Bun 1.3", ...at(`${CACHE}/bun/bin/bun`), ...BUN },
  { name: "Bun 1.5", ...at(BUN_PROGRAM), ...BUN },
];
