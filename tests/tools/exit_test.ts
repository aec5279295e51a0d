import assert from "node:assert/strict";

/** Without the workaround, about one run in three crashes. */
const RUNS = 12;
const KEEP_COMPILER_BUSY = `
import "node:child_process";
import { isAscii } from "node:buffer";
Object.assign(globalThis, { isAscii, bytes: new Uint8Array(1) });
const calls = Array.from({ length: 8 }, (_, at) => new Function("isAscii(bytes);".repeat(50 + at)));
for (let count = 0; count < 200; count++) isAscii(bytes);
calls.forEach(new Function("f", "%PrepareFunctionForOptimization(f); f(); f();"));
calls.forEach(new Function("f", "%OptimizeFunctionOnNextCall(f, 'concurrent'); f();"));`;

async function exitCodeOfTask(body: string): Promise<number> {
  const task = `import { taskFlags } from "${import.meta.resolve("../../tools/command_line.ts")}";
    taskFlags("", {});${body}`;
  const args = [
    "run",
    "--no-config",
    "--v8-flags=--allow-natives-syntax",
    `data:text/javascript,${encodeURIComponent(task)}`,
  ];
  return (await new Deno.Command(Deno.execPath(), { args }).output()).code;
}

Deno.test("a task can end while V8 optimizes its calls into the runtime", async () => {
  for (let run = 0; run < RUNS; run++) assert.equal(await exitCodeOfTask(KEEP_COMPILER_BUSY), 0);
});

Deno.test("a task that fails keeps its exit code", async () => {
  const ends = ["throw 0", "Promise.reject()", "await new Promise(() => {})"];
  for (const end of ends) assert.equal(await exitCodeOfTask(end), 1, end);
  for (const end of ["Deno.exit(3)", "Deno.exitCode = 3"]) {
    assert.equal(await exitCodeOfTask(end), 3);
  }
});
