/** Path arguments may be pipes or /dev/stdin. */

import assert from "node:assert/strict";
import { BINARY, clusterTest } from "./support/cluster.ts";
import { output } from "./support/process.ts";
import { BASH } from "../support/needs.ts";

clusterTest(
  "paths may be pipes or standard input",
  { needs: [BASH], nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    const shell = (script: string) => {
      const args = ["-c", `keva() { "$0" "$@"; }; set -o pipefail; ${script}`, BINARY];
      return output("bash", { args, cwd: cluster.directory });
    };
    const scripts = [
      "keva check-config -c <(cat keva.toml)",
      "cat keva.toml | keva check-config -c /dev/stdin",
      "keva check-config --config-file /dev/stdin < keva.toml",
      "printf value | keva put piped --file /dev/stdin",
      "keva export | keva import /dev/stdin",
      "test $(keva get piped) = value",
      "keva put whole < keva.toml",
      "{ read -r line; keva put rest --file -; } < keva.toml",
    ];
    for (const script of scripts) {
      const { code, stderr } = await shell(script);
      assert.equal(code, 0, `${script}: ${stderr}`);
    }
    const loop = "while read -r key value; do keva put $key $value || exit; done < lines";
    const swallowing = await shell(`printf 'piped\\nother 2\\n' > lines; ${loop}`);
    assert.match(swallowing.stderr, /rest of a file that another command reads/);
    assert.equal((await shell("test $(keva get piped) = value")).code, 0);
    const drained = await shell("keva get piped --token-file <(true)");
    assert.match(drained.stderr, /is empty; if it is a pipe/);
    // A node reads its configuration more than once. This one fails only at the lock of the data
    // directory.
    const second = await shell("keva serve -c <(cat keva.toml) -i n1 -w n1");
    assert.match(second.stderr, /another process/);
  },
);
