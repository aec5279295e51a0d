/** The shortcut for a directory that has not changed for a while. */

import assert from "node:assert/strict";
import { MovedFileDetector } from "../../../../src/server/platform/disk/open_path.ts";

Deno.test("OpenPath notices each change at once, also in a directory that was quiet", async () => {
  const root = Deno.makeTempDirSync();
  const changes: ((folder: string) => void)[] = [
    (folder) => Deno.removeSync(`${folder}/file`),
    (folder) => Deno.renameSync(`${folder}/other`, `${folder}/file`),
    (folder) => Deno.renameSync(folder, `${folder}.old`),
  ];
  const files = changes.map((_, at) => {
    Deno.mkdirSync(`${root}/${at}`);
    Deno.writeTextFileSync(`${root}/${at}/other`, "");
    return Deno.createSync(`${root}/${at}/file`);
  });
  await new Promise((resolve) => setTimeout(resolve, 2_100));
  for (const [at, file] of files.entries()) {
    const path = new MovedFileDetector(`${root}/${at}/file`, file);
    assert.ok(path.leadsToFile() && path.leadsToFile());
    changes[at]!(`${root}/${at}`);
    assert.equal(path.leadsToFile(), false);
    file.close();
  }
  Deno.removeSync(root, { recursive: true });
});
