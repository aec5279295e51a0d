/**
 * Runs a cluster, clients and faults for a given time. Afterwards all nodes must have the same state,
 * and the history of the clients must be linearizable.
 */

import assert from "node:assert/strict";
import { checkHistory, type Verdict } from "../../lin/checker.ts";
import type { Operation } from "../../lin/history.ts";
import { areMet } from "../../support/needs.ts";
import { type ClusterTest, withCluster } from "../support/cluster.ts";
import { KEYED, keysFor } from "../support/keys.ts";
import { MOUNTS, withTmpfs } from "../support/tmpfs.ts";
import { Clients } from "./clients.ts";
import { Mesh } from "./mesh.ts";
import { type Done, Nemesis } from "./nemesis.ts";
import { FAULT_KINDS, plan } from "./plan.ts";
import { checkedCount } from "./report.ts";
import { Visitor } from "./visitor.ts";

export type ChaosOptions = {
  /** How long faults occur. */
  readonly durationMs: number;
  /** Continues after `durationMs` until so many operations and faults have happened. */
  readonly atLeast?: { readonly operations: number; readonly faults: number };
  /** The longest pause between two operations of a client. Absent: they use all processors. */
  readonly thinkMsMax?: number;
  /** Nodes know each other by keys, and links are encrypted. */
  readonly keyed?: boolean;
  readonly seed?: number;
  readonly say?: (line: string) => void;
};

export type ChaosRun = {
  readonly durationMs: number;
  readonly history: readonly Operation[];
  readonly verdict: Verdict;
  readonly checkMs: number;
  readonly done: readonly Done[];
  /** How often a node has joined, become a voter and been removed. */
  readonly visits: number;
  readonly acknowledgedAt: readonly number[];
  /** How many operations had no effect or an unknown effect, by reason. */
  readonly failures: ReadonlyMap<string, number>;
  readonly recoveryMsMax: number;
  /** The final index of all nodes, and the digest of their state. */
  readonly converged: { readonly applied: number; readonly digest: string };
};

/** Several times the data of a node, so that only the fault `fullDisk` fills it. */
const SMALL_DISK_BYTES = 64 * 1024 * 1024;
const SMALL_DISK_NODE = "n3";
const WAIT_TIME_SECONDS = 0.5;
const CLIENTS_PER_NODE = 8;
/** Frequent snapshots, so that restarted nodes need one to catch up. */
const SETTINGS = "[storage]\nsegment_bytes = 1048576\nsnapshot_entries = 2000\n";

export async function runChaos(options: ChaosOptions): Promise<ChaosRun> {
  if (!areMet(MOUNTS)) return await runOn(options, null);
  let run: ChaosRun | undefined;
  await withTmpfs(`size=${SMALL_DISK_BYTES}`, async (path) => {
    run = await runOn(options, path);
  });
  return run as ChaosRun;
}

async function runOn(options: ChaosOptions, smallDisk: string | null): Promise<ChaosRun> {
  const mesh = new Mesh();
  const { seed, keyed } = options;
  const clusterOptions = {
    waitTime: WAIT_TIME_SECONDS,
    settings: keyed === true ? KEYED + SETTINGS : SETTINGS,
    dialed: mesh.connect.bind(mesh),
    ...(seed !== undefined && { seed }),
    ...(smallDisk !== null && { dataOf: { [SMALL_DISK_NODE]: `${smallDisk}/data` } }),
  };
  let run: ChaosRun | undefined;
  try {
    await withCluster(clusterOptions, async (test) => {
      run = await storm({ ...test, ...options, mesh, hasSmallDisk: smallDisk !== null });
    });
  } finally {
    mesh.close();
  }
  return run as ChaosRun;
}

type Storm = ClusterTest & ChaosOptions & { readonly mesh: Mesh; readonly hasSmallDisk: boolean };

async function storm(
  { cluster, random, mesh, hasSmallDisk, ...options }: Storm,
): Promise<ChaosRun> {
  await mesh.listen();
  if (options.keyed === true) await keysFor(cluster);
  await cluster.start();
  if (!hasSmallDisk) console.log(`no full disks: ${MOUNTS()}`);
  const kinds = FAULT_KINDS.filter((kind) => kind !== "fullDisk" || hasSmallDisk);
  const nemesis = new Nemesis({
    cluster,
    mesh,
    steps: plan(random.fork(), kinds),
    smallDisk: hasSmallDisk ? cluster.node(SMALL_DISK_NODE) : null,
    say: options.say ?? (() => {}),
  });
  const visitor = new Visitor(cluster, random.fork());
  const nodes = [...cluster.nodes, visitor.node];
  const { thinkMsMax = 0 } = options;
  const clients = new Clients({ nodes, random, perNode: CLIENTS_PER_NODE, thinkMsMax });
  const startedAt = performance.now();
  const { operations, faults } = options.atLeast ?? { operations: 0, faults: 0 };
  const isOver = (): boolean =>
    performance.now() >= startedAt + options.durationMs && nemesis.faults >= faults &&
    checkedCount(clients.recorder.history()) >= operations;
  await Promise.race([Promise.all([nemesis.run(isOver), visitor.run(isOver)]), clients.failed]);
  await clients.stop();
  await clients.readAll(cluster.nodes);
  const durationMs = performance.now() - startedAt;
  const statuses = await cluster.settled();
  const [{ applied, digest }] = statuses as [typeof statuses[number]];
  for (const status of statuses) assert.equal(status.digest, digest, `${status.id} at ${applied}`);
  const history = clients.recorder.history();
  const checkedFrom = performance.now();
  const verdict = checkHistory(history);
  return {
    durationMs,
    history,
    verdict,
    checkMs: performance.now() - checkedFrom,
    done: nemesis.done,
    visits: visitor.visits,
    acknowledgedAt: clients.acknowledgedAt,
    failures: clients.failures,
    recoveryMsMax: nemesis.recoveryMsMax,
    converged: { applied, digest },
  };
}
