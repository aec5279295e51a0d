/** Metrics in which every number is different, so that tests notice swapped values. */

import { Histogram, type HistogramSnapshot } from "../../src/base/mod.ts";
import type { NodeMetrics } from "../../src/node/mod.ts";
import type { NodeStatus } from "../../src/model/wire/mod.ts";

export function fakeMetrics(status: NodeStatus): NodeMetrics {
  return {
    status: {
      dataBytes: 91,
      usedBytes: 9_101,
      quotaBytes: 9_102,
      usedKeyBytes: 9_103,
      keyQuotaBytes: 9_104,
      valueFileBytes: 9_105,
      history: {
        oldestRevision: 9_106,
        sinceMs: 9_107,
        sizeBytes: 9_108,
        limitBytes: 9_120,
        periodMs: 9_121,
        fileBytes: 9_122,
        endedBy: "size",
        mainAuthor: { name: "shop", share: 0.75 },
      },
      diskSizeBytes: 92,
      memoryLimitBytes: 93,
      connections: { open: 94, max: 95, configured: 96 },
      certificate: { expiresMs: 97, isRenewed: true },
      backup: { everyMs: 98_000, pruneProblem: "denied" },
      ...status,
    },
    startedAtMs: 1_700_000_000_000,
    timesDiverged: 0,
    clockTimesSet: 11,
    members: {
      listed: [{
        id: "n1",
        role: "voter",
        peerAddress: "n1:1",
        clientAddress: "n1:2",
        version: "1",
      }],
      events: new Map([["joined", 12]]),
    },
    raft: {
      leaderChanges: 21,
      elections: 22,
      ignored: 23,
      readRounds: 24,
      matched: new Map([["n2", 10], ["n3", 6]]),
      appendEntries: batches(1, 3, 9_000),
    },
    wal: {
      state: "open",
      frames: 31,
      bytes: 32,
      syncs: 33,
      pendingSyncMs: 34,
      syncedAgoMs: 38,
      queuedWrites: 35,
      segments: 36,
      sizeBytes: 37,
      snapshotRef: { index: 0, term: 0 },
      syncMs: latencies(0.03, 0.7, 12, 60_000),
      frameEntries: batches(0, 1, 70),
    },
    writes: { pending: 41, proposals: 42, forwardCommands: batches(5) },
    reads: { pending: 51, batchReads: batches(64, 65) },
    links: {
      refused: 61,
      malformed: 62,
      dropped: 63,
      received: new Map([["n2", 64]]),
      up: new Map([["n2", true], ["n3", false]]),
    },
    snapshots: { durationMs: latencies(150), failed: 71, lastBytes: 72, received: 73 },
    loopDelayMs: latencies(0, 0.1, 1.5),
    values: {
      historyFileBytes: 9_115,
      cachedReads: 9_109,
      fileReads: 9_110,
      cleanedFiles: 9_111,
      repaired: 9_112,
    },
    memory: {
      items: 86,
      unused: 87,
      history: 88,
      requests: 97,
      views: 90,
      log: 89,
      cache: 9_113,
      unwritten: 9_114,
      tables: 9_115,
    },
    process: { cpuSeconds: 8.1, residentBytes: 82, heapBytes: 83, bufferBytes: 85, openFiles: 84 },
  };
}

function latencies(...valuesMs: number[]): HistogramSnapshot {
  return observed(Histogram.ofLatency(), valuesMs);
}

function batches(...sizes: number[]): HistogramSnapshot {
  return observed(Histogram.ofBatches(), sizes);
}

function observed(histogram: Histogram, values: readonly number[]): HistogramSnapshot {
  for (const value of values) histogram.observe(value);
  return histogram.snapshot();
}
