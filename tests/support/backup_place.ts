/** Restores and checks the backups that simulated clusters have written to a shared disk. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import {
  type Age,
  type ClusterFiles,
  listClusters,
  openStore,
  replayTo,
  type RestoreTarget,
  Scratch,
  unpackBackup,
  type Verification,
  verifyCluster,
} from "../../src/storage/backup/mod.ts";
import { type Disk, err, latin1Bytes, ok, type Result } from "../../src/base/mod.ts";
import { imageBlocks, type KvState, SnapshotLoader } from "../../src/state/kv/mod.ts";
import { MemoryDisk } from "../../src/server/memory/mod.ts";
import { gunzip, nativeHash, systemClock } from "../../src/server/platform/mod.ts";
import { BACKUPS } from "./sim_cluster.ts";
import { valueOf } from "./value_of.ts";

const HEADER = "age-encryption.org/fake\n";
const hash = nativeHash();

/**
 * Inverts all bits, after the first letter of the key. The real cipher uses other threads, and
 * randomness that no seed repeats.
 */
export const fakeAge: Age = {
  keyProblem: () => Promise.resolve(null),
  async *encrypt(chunks, [key = ""]) {
    yield latin1Bytes(HEADER + key[0]);
    for await (const chunk of chunks) yield chunk.map((byte) => ~byte);
  },
  async decrypt(chunks, identities) {
    const bytes = Buffer.concat(await Array.fromAsync(chunks, (chunk) => chunk.slice()));
    if (!identities.some((key) => key.charCodeAt(0) === bytes[HEADER.length])) return null;
    return (async function* () {
      yield Uint8Array.from(bytes.subarray(HEADER.length + 1), (byte) => ~byte);
    })();
  },
  sha256() {
    const sum = createHash("sha256");
    return { update: (bytes) => void sum.update(bytes), hex: () => sum.digest("hex") };
  },
};

export type PlaceOptions = {
  readonly hasKey?: boolean;
  readonly key?: string;
  /** Chooses among the clusters in the place. */
  readonly backupId?: string;
  /** With 0, all values of a replay go to `scratchDisk`. */
  readonly memoryBytes?: number;
  readonly scratchDisk?: Disk;
  readonly onSkipped?: (reason: string) => void;
};

/** Nothing here waits for a timer or a thread, so a simulated run stays repeatable. */
export async function opened(
  disk: Disk,
  { hasKey = true, key = "key", backupId = "", ...options }: PlaceOptions,
) {
  const clock = { ...systemClock(), after: () => ({ cancel() {} }) };
  const store = openStore(
    { kind: "path", path: BACKUPS },
    {
      ports: { clock, disk, hash },
      settings: {},
      outside: { web: () => Promise.reject(new Error("nothing is outside")), variables: {} },
    },
  );
  const clusters = valueOf(await listClusters(store)).filter(({ id }) =>
    id.startsWith(backupId.slice(0, 8))
  );
  assert.equal(clusters.length, 1, "the place has the backups of one cluster");
  const unpacking = { gunzip, age: fakeAge, identities: hasKey ? [key] : [] };
  const { scratchDisk = new MemoryDisk(systemClock()) } = options;
  const withScratch = async <T>(use: (scratch: Scratch) => Promise<T>) => {
    const ports = { disk: scratchDisk, clock: systemClock(), hash };
    const scratch = new Scratch({ ...options, ports, path: "/scratch" });
    return await use(scratch).finally(() => scratch.close());
  };
  return {
    ...options,
    store,
    files: clusters[0] as ClusterFiles,
    hash,
    age: fakeAge,
    hasKey,
    pause: () => Promise.resolve(),
    unpack: (source: Parameters<typeof unpackBackup>[0]) => unpackBackup(source, unpacking),
    withScratch,
  };
}

/** The state that a restore to `target` would load. */
export async function restoredState(
  disk: Disk,
  target?: RestoreTarget,
  options: PlaceOptions = {},
): Promise<Result<KvState, string>> {
  const place = await opened(disk, options);
  return await place.withScratch(async (scratch) => {
    const replayed = await replayTo(target, { ...place, scratch });
    if (!replayed.ok) return err(replayed.error);
    const image = replayed.value.copies[0] ?? assert.fail();
    const loader = new SnapshotLoader(hash);
    for await (const block of imageBlocks(image.blocks(), scratch.values)) {
      valueOf(loader.block(new Uint8Array(Buffer.concat(block))));
    }
    return ok(valueOf(loader.finish(image.digest)));
  });
}

export async function verified(disk: Disk, options: PlaceOptions = {}): Promise<Verification> {
  return await verifyCluster(await opened(disk, options));
}
