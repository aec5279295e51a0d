/** A bucket in memory, and files for it. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { type BackupStore, openStore } from "../../../src/storage/backup/mod.ts";
import type { S3Settings } from "../../../src/storage/backup/stores/s3_sources.ts";
import type { Disk, FetchRoleKeys } from "../../../src/base/mod.ts";
import { parseBackupLocation } from "../../../src/model/mod.ts";
import { MemoryDisk } from "../../../src/server/memory/mod.ts";
import { nativeHash, systemClock } from "../../../src/server/platform/mod.ts";
import type { ObjectStore } from "../../support/object_store.ts";
import type { VirtualClock } from "../../support/virtual_clock.ts";

export const MIB = 1024 * 1024;
export const ENDPOINT = "http://store.test:9000/";

export type Given = {
  readonly where?: string;
  readonly variables?: Record<string, string>;
  readonly settings?: S3Settings;
  readonly fetchRoleKeys?: FetchRoleKeys;
  readonly disk?: Disk;
  readonly clock?: VirtualClock;
};

export function bucket(objects: ObjectStore, given: Given = {}): BackupStore {
  const location = parseBackupLocation(given.where ?? "s3://shop/a b/+ü(1)");
  assert.ok(location.ok);
  const clock = given.clock ?? systemClock();
  const disk = given.disk ?? new MemoryDisk(clock);
  const { fetchRoleKeys } = given;
  const variables = given.variables ?? objects.variables(ENDPOINT);
  return openStore(location.value, {
    ports: { clock, disk, hash: nativeHash() },
    settings: given.settings ?? {},
    outside: {
      web: objects.fetch,
      variables,
      home: "/home",
      ...fetchRoleKeys && { fetchRoleKeys },
    },
  });
}

/** Each chunk has bytes of its own, and none of them is as long as a part of an upload. */
export async function* content(
  sizeBytes: number,
  chunkBytes = 300_001,
): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < sizeBytes; at += chunkBytes) {
    const length = Math.min(chunkBytes, sizeBytes - at);
    yield await Promise.resolve(new Uint8Array(length).fill(1 + at / chunkBytes));
  }
}

/** The length and the SHA-256 of all bytes. */
export async function summary(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  let length = 0;
  for await (const chunk of chunks) {
    hash.update(chunk);
    length += chunk.length;
  }
  return `${length} ${hash.digest("hex")}`;
}

/** Advances time until `work` ends, and returns its error and the time. */
export async function timed(
  clock: VirtualClock,
  work: Promise<unknown>,
): Promise<{ readonly error?: string; readonly atMs: number }> {
  let ended: { readonly error?: string; readonly atMs: number } | undefined;
  void work.then(() => ended = { atMs: clock.now() }, ({ message }) => {
    ended = { error: message, atMs: clock.now() };
  });
  // Signatures are made in other threads, so virtual time has to wait for them.
  while (ended === undefined) {
    await clock.advance(500);
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  return ended;
}
