/** The flags of development tasks, and what a task prints for `--help` and for wrong flags. */

import assert from "node:assert/strict";
import { parseFlags } from "../../tools/command_line.ts";
import { ROOT } from "../../tools/paths.ts";

const FLAGS = {
  grow: "switch",
  only: "text",
  minutes: "amount",
  jobs: "count",
  from: "seed",
} as const;

Deno.test("parseFlags() converts values, and leaves out what is not given", () => {
  const args = ["--grow", "--minutes", "0.5", "--jobs=2", "--from", "0"];
  assert.deepEqual(parseFlags(args, FLAGS), {
    grow: true,
    only: undefined,
    minutes: 0.5,
    jobs: 2,
    from: 0,
  });
  assert.equal(parseFlags([], FLAGS)?.grow, false);
  assert.equal(parseFlags(["--jobs", "2", "--help"], FLAGS), undefined);
});

Deno.test("parseFlags() refuses unknown flags and wrong values in one sentence", () => {
  const refused: [args: string[], message: RegExp][] = [
    [["--other"], /^Unknown option '--other'$/],
    [["other"], /^Unexpected argument 'other'$/],
    [["--jobs"], /^Option '--jobs <value>' argument missing$/],
    [["--jobs", "1.5"], /^--jobs is "1.5"; allowed: whole numbers above 0$/],
    [["--minutes", "0"], /^--minutes is "0"; allowed: numbers above 0$/],
    [["--from", "x"], /^--from is "x"; allowed: whole numbers from 0 on$/],
    [["--from="], /^--from is ""; allowed: whole numbers from 0 on$/],
  ];
  for (const [args, message] of refused) assert.throws(() => parseFlags(args, FLAGS), { message });
});

const { tasks } = JSON.parse(Deno.readTextFileSync(`${ROOT}/deno.json`));
/** `deno fmt` has its own help, and `start` passes its flags to `keva dev`. */
const OTHERS = ["fmt", "start"];
const [HELP, WRONG] = [["--help", 0], ["--wrong", 2]] as const;

/**
 * Loading a task takes up to a second. `taskFlags()` handles both flags for all tasks that call it,
 * so one flag shows that a task does, and only `lock` has to show what `--help` does there.
 */
function flagsFor(name: string): (typeof HELP | typeof WRONG)[] {
  const [path] = /\S+\.ts/.exec(tasks[name].command) ?? assert.fail(name);
  const isCommon = Deno.readTextFileSync(`${ROOT}/${path}`).includes("taskFlags(");
  return isCommon && name !== "lock" ? [WRONG] : [HELP, WRONG];
}

for (const name of Object.keys(tasks).filter((name) => !OTHERS.includes(name))) {
  Deno.test(`deno task ${name} prints its usage`, async () => {
    for (const [flag, code] of flagsFor(name)) {
      const args = tasks[name].command.split(" ").slice(1);
      const ended = await new Deno.Command(Deno.execPath(), {
        args: [...args, flag],
        cwd: ROOT,
        env: { NO_COLOR: "1" },
      }).output();
      const [out, errors] = [ended.stdout, ended.stderr].map((bytes) =>
        new TextDecoder().decode(bytes)
      ) as [string, string];
      assert.equal(ended.code, code, errors);
      const usage = code === 0 ? out : errors;
      assert.match(usage, new RegExp(`^deno task ${name}\\b`, "m"));
      assert.doesNotMatch(usage, /^ +at /m);
      if (code === 2) assert.match(errors, /^Unknown option '--wrong'\n/);
    }
  });
}
