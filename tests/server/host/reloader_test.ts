/** When a node reads the files that it watches, on the real disk. */

import assert from "node:assert/strict";
import { asBackground } from "../../../src/base/outside_files.ts";
import { FileChangeReloader } from "../../../src/server/host/reloader.ts";
import { nativeDisk } from "../../../src/server/platform/disk/disk.ts";
import { world } from "../../apps/cli/fake_context.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import { until } from "../../support/wait.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/** Watches `name` in a new data directory, which has the file `key` and a `link` to it. */
async function watching(name: string, { isSecret = false } = {}) {
  const dataDirectory = await Deno.makeTempDir();
  const key = `${dataDirectory}/key`;
  Deno.writeTextFileSync(key, "1");
  Deno.symlinkSync("key", `${dataDirectory}/link`);
  Deno.symlinkSync(".", `${dataDirectory}/share`);
  const [{ context }, clock, real] = [world(), new VirtualClock(), nativeDisk()];
  const seen = { reads: 0, reloads: 0 };
  const background = asBackground(real, () => Promise.resolve(void seen.reads++));
  const ports = { ...context.ports, clock, disk: { ...real, background } };
  const groups = [[`${dataDirectory}/${name}`, "/dev/null"]];
  const reloader = new FileChangeReloader({ ...context, ports }, new MemoryLog(), {
    groups,
    secrets: isSecret ? groups.flat() : [],
    dataDirectory,
  });
  await reloader.prepare();
  reloader.start(() => seen.reloads++);
  return {
    key,
    seen,
    clock,
    [Symbol.dispose]() {
      reloader.stop();
      Deno.removeSync(dataDirectory, { recursive: true });
    },
  };
}

Deno.test("a file in the data directory is read only after a change", async () => {
  using t = await watching("key");
  await t.clock.advance(10_000);
  assert.deepEqual(t.seen, { reads: 2, reloads: 0 });
  // The change keeps the size and the time of modification, as `cp -p` may.
  const { atime, mtime, ctime } = Deno.statSync(t.key);
  await until("a later tick of the file system's clock", () => {
    Deno.writeTextFileSync(t.key, "2");
    Deno.utimeSync(t.key, atime!, mtime!);
    return Deno.statSync(t.key).ctime! > ctime!;
  });
  await t.clock.advance(10_000);
  assert.deepEqual(t.seen, { reads: 4, reloads: 1 });
});

Deno.test("a file behind a link is read each time, because it may be elsewhere", async () => {
  for (const name of ["link", "share/key"]) {
    using t = await watching(name);
    await t.clock.advance(10_000);
    assert.equal(t.seen.reads, 21, name);
  }
});

Deno.test("a corrected mode of a secret causes a reload", async () => {
  using t = await watching("link", { isSecret: true });
  Deno.chmodSync(t.key, 0o400);
  await t.clock.advance(10_000);
  assert.equal(t.seen.reloads, 1);
});
