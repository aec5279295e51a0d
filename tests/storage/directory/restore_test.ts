/** A restore that is interrupted never leaves a directory that starts without its data. */

import assert from "node:assert/strict";
import { type Disk, ok, utf8 } from "../../../src/base/mod.ts";
import { openDataDirectory, restoreDataDirectory } from "../../../src/storage/mod.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { BOOTSTRAP, DATA, failure, openOn, optionsFor, snapshotAt, value } from "../support.ts";

function restore(disk: Disk) {
  const blocks = [utf8("one"), utf8("two")];
  const state: Parameters<typeof restoreDataDirectory<never>>[1] = {
    ref: snapshotAt(7, 1),
    level: 1,
    snapshotData: { next: () => Promise.resolve(ok(blocks.shift())), digest: "00".repeat(32) },
    role: () => ok({ kind: "founder", membership: BOOTSTRAP }),
  };
  return restoreDataDirectory(optionsFor(disk), state);
}

Deno.test("an interrupted restore refuses a start, and a repetition finishes it", async () => {
  const disk = new SimDisk();
  const killed: SimDisk[] = [];
  disk.onOperation = () => void killed.push(disk.afterCrash("keep"));
  value(await restore(disk));
  disk.onOperation = undefined;
  const begun = killed.filter((one) => one.exists(`${DATA}/snapshots`));
  assert.ok(begun.length > 10);
  for (const left of begun) {
    const opened = await openDataDirectory(optionsFor(left.afterCrash("keep")));
    if (opened.ok) assert.equal(opened.value.recovered.snapshot.position.index, 7);
    else assert.match(opened.error.reason, /was interrupted here/);
    value(await restore(left));
    assert.equal((await openOn(left)).recovered.snapshot.position.index, 7);
  }
  assert.equal(failure(await restore(disk)).code, "used");
});

Deno.test("a restore does not replace the data of a node that has run", async () => {
  const disk = new SimDisk();
  value(await restore(disk));
  await (await openOn(disk)).release();
  // An older version leaves this file where it is.
  disk.open(`${DATA}/restoring`, "create").close();
  assert.equal(failure(await restore(disk)).code, "used");
});

Deno.test("the file joined is written again when it is missing", async () => {
  const disk = new SimDisk();
  value(await restore(disk));
  const file = disk.open(`${DATA}/joined`, "create");
  file.writeAt(0, new Uint8Array(32).fill(5));
  file.close();
  const { scrub } = await openOn(disk);
  disk.remove(`${DATA}/joined`);
  for await (const { repair } of scrub.all(() => Promise.resolve(true))) await repair({} as never);
  assert.deepEqual(disk.read(`${DATA}/joined`, 32), new Uint8Array(32).fill(5));
});
