/** Writes the figures of bench/report.json into all pages that show them. */

import { printed } from "../tests/e2e/support/process.ts";
import { ROOT } from "../tools/paths.ts";
import { resultsPage } from "../tools/references/performance.ts";
import type { Report } from "./report.ts";

export async function publish(report: Report): Promise<void> {
  const path = `${ROOT}/bench/RESULTS.md`;
  Deno.writeTextFileSync(path, resultsPage(report, Deno.readTextFileSync(path)));
  const deno = (...args: string[]) => printed(Deno.execPath(), { args, cwd: ROOT });
  await deno("fmt", path);
  console.log(`${await deno("task", "docs")}wrote bench/RESULTS.md`);
}
