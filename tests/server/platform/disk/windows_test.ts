/** The file calls with the answers that Deno gives on Windows. */

import assert from "node:assert/strict";
import { lchownSync } from "node:fs";
import { dirname } from "node:path";
import { syncDirectory } from "../../../../src/server/platform/disk/directory_sync.ts";
import { nativeDisk } from "../../../../src/server/platform/disk/disk.ts";
import { whenNotInUse } from "../../../../src/server/platform/disk/files_in_use.ts";
import { createFileOwnershipHelpers } from "../../../../src/server/platform/disk/owner.ts";

function failure(code: string): Error {
  return Object.assign(new Error(code), { code });
}

/** Opens a directory that, as on Windows, is flushed only if it is open for writing. */
function directory(calls: string[], code?: string) {
  return ({ write }: Deno.OpenOptions) => ({
    sync(): Promise<void> {
      if (!write || code !== undefined) return Promise.reject(failure(code ?? "EPERM"));
      return Promise.resolve(void calls.push("flushed"));
    },
    close: () => void calls.push("closed"),
  });
}

Deno.test("Windows: a directory is opened for writing, and flushed", async () => {
  const calls: string[] = [];
  await syncDirectory("data", directory(calls), "windows");
  assert.deepEqual(calls, ["flushed", "closed"]);
});

Deno.test("Windows: a directory that cannot be flushed is accepted, a failing disk is not", async () => {
  const calls: string[] = [];
  await syncDirectory("share", directory(calls, "EISDIR"), "windows");
  await syncDirectory("C:/", () => Promise.reject(failure("EPERM")), "windows");
  const failed = { name: "DiskError", code: "io" };
  await assert.rejects(syncDirectory("data", directory(calls, "EIO"), "windows"), failed);
  await assert.rejects(syncDirectory("data", directory(calls, "EINVAL"), "linux"), failed);
  assert.deepEqual(calls, ["closed", "closed", "closed"]);
});

Deno.test("Windows: a rename waits for a file that is in use, but not for ever", () => {
  const attempts = (os: string, { code, times }: { code: string; times: number }): string => {
    let count = 0;
    try {
      whenNotInUse(() => {
        if (++count <= times) throw failure(code);
      }, os);
      return `done after ${count}`;
    } catch (error) {
      return `${(error as Error).message} after ${count}`;
    }
  };
  assert.equal(attempts("windows", { code: "EBUSY", times: 3 }), "done after 4");
  assert.equal(attempts("windows", { code: "EPERM", times: Infinity }), "EPERM after 10");
  assert.equal(attempts("windows", { code: "ENOENT", times: 1 }), "ENOENT after 1");
  assert.equal(attempts("linux", { code: "EPERM", times: 1 }), "EPERM after 1");
});

Deno.test("Windows: a private key is not refused for the mode 0666 that all files report", () => {
  const path = Deno.makeTempFileSync();
  try {
    Deno.chmodSync(path, 0o666);
    const on = (os: string) => createFileOwnershipHelpers({ lchownSync }, { dirname }, os);
    assert.deepEqual(on("windows").permissions(path), { mode: 0o600, isOwn: true });
    assert.throws(() => on("windows").permissions(`${path}.missing`), Deno.errors.NotFound);
    if (Deno.build.os !== "windows") assert.equal(on("linux").permissions(path).mode, 0o666);
  } finally {
    Deno.removeSync(path);
  }
});

Deno.test("Windows: /dev/null is empty without being opened", { permissions: "none" }, async () => {
  const disk = nativeDisk();
  assert.equal(disk.read("/dev/null", 1).length, 0);
  assert.equal((await disk.background?.read("/dev/null", 1))?.length, 0);
});
