/** Finds the Deno that npm has installed with the package. */

import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import process from "node:process";

/**
 * Finds the program itself, because the script of its package does not forward signals.
 * @returns {string}
 */
export function findDeno() {
  try {
    const require = createRequire(import.meta.url);
    const directory = dirname(require.resolve("deno/package.json"));
    const program = join(directory, process.platform === "win32" ? "deno.exe" : "deno");
    return existsSync(program) ? program : require("deno/install_api.cjs").runInstall();
  } catch (error) {
    const machine = `${process.platform} ${process.arch}`;
    if (error?.code === "MODULE_NOT_FOUND") {
      throw new Error(
        `Deno, which runs Keva, is not installed for ${machine}; install Keva again with its ` +
          "optional dependencies: npm install --include=optional",
      );
    }
    const [reason] = String(error?.message ?? error).split(". "); // Omits the advice for developers.
    throw new Error(`Deno, which runs Keva, does not run on ${machine} here: ${reason}`);
  }
}
