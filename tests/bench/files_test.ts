/** Cold reads are cold, and only for the system that is measured. */

import assert from "node:assert/strict";
import { evict, spaceBytesOf } from "../../bench/files.ts";
import type { Target } from "../../bench/target.ts";
import { ROOT } from "../../tools/paths.ts";
import { printed } from "../e2e/support/process.ts";
import { LINUX, program, testWith } from "../support/needs.ts";

const BYTES = 1024 ** 2;

async function cachedBytes(path: string): Promise<number> {
  return Number(await printed("fincore", { args: ["--bytes", "--noheadings", "-o", "RES", path] }));
}

testWith(
  "evict() takes the files of a target out of the page cache, and no others",
  [LINUX, program("fincore (Debian: util-linux-extra)", "fincore", "--version")],
  async () => {
    // The system's temporary directory may be in memory.
    Deno.mkdirSync(`${ROOT}/dist`, { recursive: true });
    const root = Deno.makeTempDirSync({ dir: `${ROOT}/dist` });
    try {
      const [directory, own, other] = [`${root}/keva`, `${root}/keva/n1/file`, `${root}/other`];
      Deno.mkdirSync(`${directory}/n1`, { recursive: true });
      for (const path of [own, other]) Deno.writeFileSync(path, new Uint8Array(BYTES).fill(1));
      const target: Partial<Target> = { directory, nodes: [{ name: "n1", pid: Deno.pid }] };
      assert.ok(await evict(target as Target));
      assert.deepEqual([await cachedBytes(own), await cachedBytes(other)], [0, BYTES]);
      assert.equal(spaceBytesOf(directory), BYTES);
    } finally {
      Deno.removeSync(root, { recursive: true });
    }
  },
);
