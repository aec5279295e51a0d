/** Which running scripts may stop their own commands. */

import assert from "node:assert/strict";
import { kindOf } from "../../../src/platform/process/shell_scripts.ts";
import { BASH, LINUX, testWith } from "../../support/needs.ts";

const CASES = [
  ["script", ["-c"], "true"],
  ["script", ["-euo", "pipefail", "-c"], "trap 'rm -f x' EXIT"],
  ["script", ["-c"], "trap : EXIT; : --shutdown-timeout 5; echo 'press q to quit' > /dev/null"],
  ["script", ["-c"], ". /dev/null; tidy() { :; }; trap tidy EXIT"],
  ["stoppingScript", ["-c"], "trap ': --stop' TERM"],
  ["stoppingScript", ["-c"], "trap ': ./stop-server.sh' EXIT"],
  ["stoppingScript", ["-c"], ". /dev/null; trap : TERM"],
] as const;

for (const [kind, options, script] of CASES) {
  testWith(`bash ${options.join(" ")} ${script}: ${kind}`, [LINUX, BASH], async () => {
    const args = [...options, `${script}; echo; read _`];
    const child = new Deno.Command("bash", { args, stdin: "piped", stdout: "piped" }).spawn();
    for await (const _ready of child.stdout) break;
    const found = kindOf(child.pid);
    await Promise.all([child.stdin.close(), child.status]);
    assert.equal(found, kind);
  });
}
