/** Each test measures a process of its own, because the allocator's state depends on all that ran before. */

import assert from "node:assert/strict";

const FILE_MIB = 40;
const PRELUDE = `
import { backgroundDisk } from "${
  import.meta.resolve("../../../../src/server/platform/disk/background_disk.ts")
}";
import { prepareTrim, returnMemory } from "${
  import.meta.resolve("../../../../src/server/platform/workarounds/memory.ts")
}";
import { until } from "${import.meta.resolve("../../../support/wait.ts")}";
const [disk, path, MIB] = [backgroundDisk(new Map()), Deno.args[0], 2 ** 20];
const usedMib = () => /RssAnon:\\s*(\\d+)/.exec(Deno.readTextFileSync("/proc/self/status"))[1] / 1024;
// After freeing a large buffer, as every node has, glibc keeps smaller ones in its arenas.
new ArrayBuffer(31 * MIB).transfer(0);
await disk.exists(path);
const limitMib = usedMib() + ${FILE_MIB / 2};`;

const PROGRAMS = {
  "frees what it has written at once": `
    const [file, chunk] = [await disk.open(path, "create"), new Uint8Array(MIB).fill(1)];
    for (let at = 0; at < ${FILE_MIB}; at++) {
      await file.append(chunk);
      if (usedMib() > limitMib) throw new Error("the chunks pile up");
    }`,
  "leaves no memory behind after reads": `
    Deno.createSync(path).truncateSync(${FILE_MIB} * MIB);
    const [file, chunks] = [await disk.open(path, "read"), []];
    for (let at = 0; at < ${FILE_MIB}; at++) chunks.push(await file.readAt(at * MIB, MIB));
    for (const { buffer } of chunks) buffer.transfer(0);
    prepareTrim();
    returnMemory();
    await until("the memory has returned", () => usedMib() < limitMib);`,
};

for (const [name, program] of Object.entries(PROGRAMS)) {
  Deno.test(`a file thread ${name}`, { ignore: Deno.build.os !== "linux" }, async () => {
    const directory = await Deno.makeTempDir();
    try {
      const args = ["eval", `${PRELUDE}${program}\nDeno.exit();`, `${directory}/file`];
      const { code, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
      assert.equal(code, 0, new TextDecoder().decode(stderr));
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
}
