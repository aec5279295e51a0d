/**
 * Mistakes in storage: what is durable and when, and recovery after a crash.
 */

import { hasFaults, type Mutant } from "./mutant.ts";

function of(file: string, net: Mutant["net"]): Pick<Mutant, "file" | "net"> {
  return { file: `src/storage/${file}`, net };
}

/** The disk must work again soon, and before the failed sync of a value file halts the node. */
export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    name: "ack-before-sync",
    story: "The log reports a write as stored before its sync has ended.",
    ...of("wal/wal.ts", "sim"),
    find: "        await this.#sync();",
    replace: "        this.#sync().catch(() => {});",
    suits: (swarm) => swarm.syncMsMax === 20,
    expects: /but its disk (says|ends)|only the disks of/,
  },
  {
    name: "sync-error-ignored",
    story: "A failed sync counts as successful.",
    ...of("wal/wal.ts", "sim"),
    find: "    await this.#file.sync();",
    replace: "    await this.#file.sync().catch(() => {});",
    suits: (swarm) =>
      hasFaults(swarm, "failedSync") && swarm.snapshotEntries >= 500 &&
      swarm.segmentBytes > 100_000 && swarm.electionTimeoutMs >= 1_000,
    expects: /but its disk (says|ends)|only the disks of|a damaged frame stands before/,
  },
  {
    name: "sync-error-retried",
    story: "A failed sync is repeated, although the kernel has marked the pages as clean.",
    ...of("wal/wal.ts", "sim"),
    find: "    await this.#file.sync();",
    replace: "    for (let left = 50; left >= 0; left--) {\n" +
      "      const failed = await this.#file.sync().then(() => null, (error) => error);\n" +
      "      if (failed === null) break;\n" +
      "      if (left === 0) throw failed;\n" +
      "      await new Promise<void>((next) => clock.after(10, next));\n" +
      "    }",
    suits: (swarm) =>
      hasFaults(swarm, "failedSync") && swarm.snapshotEntries >= 500 &&
      swarm.segmentBytes > 100_000 && swarm.electionTimeoutMs >= 1_000,
    expects: /but its disk (says|ends)|only the disks of|a damaged frame stands before/,
  },
  {
    name: "new-file-name-not-synced",
    story: "A new segment is used before its name is durable in the directory.",
    ...of("format/segment.ts", "crash"),
    find: '  await disk.syncDirectory(path.slice(0, path.lastIndexOf("/")));',
    replace: "",
    expects: /each start is counted/,
  },
  {
    name: "new-file-content-not-synced",
    story: "A new segment is renamed before its head is durable.",
    ...of("format/segment.ts", "crash"),
    file: "src/base/replace_file.ts",
    find: "    await file.sync();\n  } finally {",
    replace: "  } finally {",
    expects: /the identity file is damaged/,
  },
  {
    name: "snapshot-name-not-synced",
    story: "The log starts at a snapshot whose name is not durable in the directory.",
    ...of("snapshots/writer.ts", "crash"),
    find: "      await disk.syncDirectory(path);\n",
    replace: "",
    expects: /found term \d+ vote/,
  },
  {
    name: "snapshot-content-not-synced",
    story: "The log starts at a snapshot whose bytes are not durable.",
    ...of("snapshots/writer.ts", "crash"),
    find: "await (this.#bulk?.finish() ?? this.#sync());",
    replace: "await this.#bulk?.finish();",
    expects: /found term \d+ vote/,
  },
  {
    name: "received-name-not-synced",
    story: "A received snapshot replaces the log before its name is durable.",
    ...of("snapshots/receiver.ts", "crash"),
    find: "      await disk.syncDirectory(path);\n",
    replace: "",
    expects: /the snapshot is missing/,
  },
  {
    name: "received-content-not-synced",
    story: "A received snapshot replaces the log before its content is durable.",
    ...of("snapshots/receiver.ts", "crash"),
    find: "      await this.#open().sync();\n      this.suspend();",
    replace: "      this.suspend();",
    expects: /the snapshot is damaged/,
  },
  {
    name: "truncation-not-recorded",
    story: "A truncation happens only in memory, not in the log on disk.",
    ...of("format/records.ts", "crash"),
    find: "  if (write.truncateFrom !== undefined) {\n    records",
    replace: "  if (write.truncateFrom === -1) {\n    records",
    expects: /invariant W8 broken/,
  },
  {
    name: "vote-not-recorded",
    story: "The hard state on disk contains the term but not the vote.",
    ...of("format/records.ts", "crash"),
    find: 'text(hard.vote ?? "");',
    replace: 'text("");',
    expects: /found term \d+ vote null/,
  },
  {
    name: "torn-frame-accepted",
    story: "The payload of a frame is not checked, so that a torn tail is accepted.",
    ...of("format/frame.ts", "crash"),
    find: "  if (hash.crc32(bytes.subarray(start, endOffset), seed) !== header.payloadCheck) {",
    replace: "  if (hash.crc32(bytes.subarray(start, endOffset), seed) === -1) {",
    expects: /found term \d+ vote/,
  },
  {
    name: "torn-tail-refused",
    story:
      "A frame that was cut short by a loss of power counts as damage, and the start is refused.",
    ...of("format/decision.ts", "crash"),
    find: '    action: "cut",\n    reason: "torn tail: the file ends inside the last frame",',
    replace: '    action: "refuse",\n    reason: "torn tail: the file ends inside the last frame",',
    expects: /refused: .*torn tail/,
  },
  {
    name: "damaged-frame-cut",
    story: "A damaged frame and the sound ones after it are cut off like a torn tail.",
    ...of("format/decision.ts", "sim"),
    find: '    action: "refuse",\n    code: "corrupt",\n' +
      '    reason: "a damaged frame stands before a sound one",',
    replace: '    action: "cut",\n    code: "corrupt",\n' +
      '    reason: "a damaged frame stands before a sound one",',
    suits: (swarm) =>
      hasFaults(swarm, "bitFlip") && !swarm.memberChanges && swarm.snapshotEntries >= 500 &&
      swarm.limits.walRoomBytes === 512 && swarm.segmentBytes > 100_000,
    expects: /starts with a log up to/,
  },
  {
    name: "page-cache-believed",
    story: "A start treats the last frame as durable, although its sync may have failed.",
    ...of("directory/directory.ts", "sim"),
    find: "    file.writeAt(log.lastFrame.offset, log.lastFrame.bytes);\n",
    replace: "",
    suits: (swarm) => hasFaults(swarm, "failedSync"),
    expects: /a damaged frame stands before/,
  },
  {
    name: "boot-not-counted",
    story:
      "A start does not raise the boot counter, so that an earlier process looks like this one.",
    ...of("directory/directory.ts", "crash"),
    find: "  const identity = { ...before, boot: before.boot + 1 };",
    replace: "  const identity = { ...before, boot: before.boot };",
    expects: /boot \d+ after \d+/,
  },
  {
    name: "segments-retired-too-far",
    story: "Segments are deleted before a durable snapshot covers their entries.",
    ...of("wal/wal.ts", "crash"),
    find: "        if (this.#lastLiveIndex(oldest) > through) return;",
    replace: "        if (this.#lastLiveIndex(oldest) > through + 5) return;",
    expects: /log segments are missing/,
  },
  {
    name: "open-segment-not-reread",
    story:
      "A node rereads only the closed segments, so damage in the open one stays until the start.",
    ...of("repair/scrub.ts", "sim"),
    find: "of [...wal.segments])",
    replace: "of wal.segments.slice(0, -1))",
    suits: (swarm) => swarm.trial === "damagedFiles" && swarm.snapshotEntries >= 500,
    expects: /never repairs its files/,
  },
  {
    name: "deleted-segment-acknowledged",
    story: "A write is reported as stored although its segment has lost its name.",
    ...of("wal/wal.ts", "tests/node/maintenance/scrubber_test.ts"),
    only: "acknowledges nothing",
    find: "if (this.checkPlace()) this.#stored(sealed);",
    replace: "this.#stored(sealed);",
    expects: /true[^]*unknown/,
  },
];
