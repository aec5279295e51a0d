/** Writes more to standard output than fits into a pipe, then ends. For process_test.ts. */

import { thisProcess } from "../../../src/server/platform/mod.ts";

const { stdout, stderr, exit } = thisProcess();
const line = `${"x".repeat(1023)}\n`;
try {
  for (let i = 0; i < 4096; i++) {
    if (Deno.args[0] === "send") await stdout.send(line);
    else stdout.write(line);
  }
  if (stdout.closed) stderr.write("closed");
} catch (error) {
  stderr.write(String(error));
  exit(1);
}
