/** A command that cannot write its output fails and names the cause, unless the reader had enough. */

import assert from "node:assert/strict";
import { BASH, LINUX, testWith } from "../support/needs.ts";
import { BINARY, clusterTest } from "./support/cluster.ts";
import { output } from "./support/process.ts";

/** Runs a script with `keva` as the binary. Returns the exit code of the command before a pipe. */
async function shell(script: string, cwd?: string): Promise<{ code: number; stderr: string }> {
  const args = ["-c", `keva() { "$0" "$@"; }; set -o pipefail; ${script}`, BINARY];
  const { code, stderr } = await output("bash", { args, ...cwd && { cwd } });
  return { code, stderr };
}

const FULL = "keva: standard output cannot be written: No space left on device (os error 28)\n";
const UNREAD = "keva: nobody reads standard output any more\n";

testWith(
  "commands fail and name the cause when standard output is a full disk",
  [BASH],
  async () => {
    for (const command of ["--version", "get --help"]) {
      assert.deepEqual(await shell(`keva ${command} > /dev/full`), { code: 1, stderr: FULL });
    }
  },
);

testWith("commands work when standard error is a full disk", [BASH], async () => {
  assert.deepEqual(await shell("keva nonsense 2> /dev/full"), { code: 2, stderr: "" });
});

testWith("commands say that files among devices cannot be used", [LINUX, BASH], async () => {
  const stderr = "keva: cannot write /dev/shm/node.key: files in /dev, /proc and /sys cannot be " +
    "used; choose another directory\n";
  assert.deepEqual(await shell("keva keygen --out /dev/shm"), { code: 1, stderr });
});

clusterTest(
  "only exports and backups fail if their output is not read",
  { needs: [BASH], nodes: 1 },
  async (test) => {
    const { cluster } = test;
    await cluster.start();
    await cluster.keva(["put", "big"], new Uint8Array(1_000_000).fill(120));
    const run = (script: string) => shell(script, cluster.directory);
    assert.deepEqual(await run("keva get big > /dev/full"), { code: 1, stderr: FULL });
    assert.deepEqual(await run("keva list > /dev/full"), { code: 1, stderr: FULL });
    // The reader has ended before the command starts.
    const unread = (command: string) => run(`exec 3> >(true); wait $!; ${command} >&3`);
    const commands = [
      "get big",
      "list",
      "get --prefix b",
      "status",
      "member list --watch",
      "--help",
    ];
    for (const command of commands) {
      assert.deepEqual(await unread(`keva ${command}`), { code: 0, stderr: "" }, command);
    }
    for (const command of ["export", "backup -"]) {
      assert.deepEqual(await unread(`keva ${command}`), { code: 1, stderr: UNREAD }, command);
    }
    const script = await unread("printf 'get big\\nput after 1\\n' | keva shell");
    assert.deepEqual([script.code, (await cluster.keva(["get", "after"])).code], [0, 0]);
  },
);

clusterTest(
  "keva watch ends if its output is not read",
  { needs: [BASH], nodes: 1 },
  async (test) => {
    const { cluster } = test;
    await cluster.start();
    await cluster.keva(["put", "first", "1"]);
    let ended = false;
    const watch = shell("keva watch --initial | head -n 1 > taken", cluster.directory)
      .finally(() => ended = true);
    for (let count = 0; !ended; count++) await cluster.keva(["put", "next", String(count)]);
    assert.deepEqual(await watch, { code: 0, stderr: "" });
  },
);
