#!/usr/bin/env node
/**
 * The command `keva` of the npm package. It runs the program with the installed package of Deno, and
 * forwards input, output, signals and the exit code.
 */

import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { constants } from "node:os";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { environmentFor, FLAGS, PERMISSIONS } from "./deno_options.js";
import { findDeno } from "./find_deno.js";

const MAIN = fileURLToPath(new URL("../../dist/npm/cli/main.js", import.meta.url));

/** Without a listener for SIGUSR1, Node would open its debugger to all users of the machine. */
const SIGNALS = ["SIGTERM", "SIGHUP", "SIGINT", "SIGQUIT", "SIGUSR1", "SIGUSR2", "SIGWINCH"];

const NPX_POLL_MS = 500;

function fail(sentence) {
  process.stderr.write(`keva: ${sentence}\n`);
  process.exit(1);
}

function denoOrFail() {
  try {
    return findDeno();
  } catch (error) {
    return fail(error.message);
  }
}

/**
 * The processes from the parent up to npx, or "" if npx did not start this process. A signal ends npx
 * and the shell between them, but they do not forward it.
 */
function chainToNpx() {
  if (process.env.npm_command !== "exec") return "";
  if (process.platform !== "linux") return String(process.ppid);
  const chain = [];
  try {
    for (let pid = process.ppid; chain.length < 2;) {
      chain.push(pid);
      if (readFileSync(`/proc/${pid}/cmdline`, "latin1").startsWith("npm exec")) return `${chain}`;
      const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
      pid = Number(stat.slice(stat.lastIndexOf(")")).split(" ")[2]); // The name may contain spaces.
    }
  } catch {
    // One of them has ended.
  }
  return "";
}

const flags = [...FLAGS, ...PERMISSIONS];
const env = environmentFor(process.env, flags);
env.KEVA_LAUNCHER = String(process.pid); // See src/server/platform/process/launcher.ts.

const child = spawn(denoOrFail(), ["run", ...flags, MAIN, ...process.argv.slice(2)], {
  stdio: "inherit",
  env,
});
child.on("error", (error) => fail(`Deno, which runs Keva, does not start: ${error.message}`));

for (const name of SIGNALS) {
  // On Windows the console tells the child too, and `kill` would end it without a clean stop.
  process.on(name, () => process.platform === "win32" || child.kill(name));
}

const chain = chainToNpx();
if (chain !== "") {
  const timer = setInterval(() => {
    if (chainToNpx() === chain) return;
    clearInterval(timer);
    child.kill("SIGTERM");
  }, NPX_POLL_MS);
}

child.on("exit", (code, signal) => {
  if (signal === null) process.exit(code);
  for (const name of SIGNALS) process.removeAllListeners(name);
  process.kill(process.pid, signal);
  process.exitCode = 128 + constants.signals[signal]; // Process 1 is not ended by its own signal.
});
