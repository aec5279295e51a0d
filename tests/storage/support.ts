/** Data directories for tests, with fixed identities and recorded events. */

import assert from "node:assert/strict";
import { type Disk, type Result, utf8 } from "../../src/base/mod.ts";
import { nativeHash } from "../../src/server/platform/mod.ts";
import type {
  Entry,
  HardState,
  LogWrite,
  Membership,
  SnapshotRef,
} from "../../src/consensus/raft/mod.ts";
import {
  type DataDirectory,
  openDataDirectory,
  type OpenOptions,
  type StorageError,
} from "../../src/storage/mod.ts";
import { MemoryLog } from "../support/memory_log.ts";
import { SeededRandom } from "../support/seeded_random.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

export const hash = nativeHash();
export const DATA = "data";
export const CLUSTER = utf8("cluster-16-bytes");
export const BOOTSTRAP: Membership = {
  voters: [{ id: "n1", directory: "" }, { id: "n2", directory: "" }, { id: "n3", directory: "" }],
  learners: [],
};

/** The events that the log has reported. */
export class Events {
  readonly stored: LogWrite[] = [];
  readonly failures: StorageError[] = [];
  readonly full: StorageError[] = [];
  spaceCount = 0;
  /** Called for each batch of stored writes. */
  onBatch: ((writes: readonly LogWrite[]) => void) | undefined;

  onStored(writes: readonly LogWrite[]): void {
    this.stored.push(...writes);
    this.onBatch?.(writes);
  }
  onFailure(error: StorageError): void {
    this.failures.push(error);
  }
  onFull(error: StorageError): void {
    this.full.push(error);
  }
  onSpace(): void {
    this.spaceCount++;
  }
}

export type Overrides = Partial<Omit<OpenOptions, "settings" | "events">> & {
  segmentBytes?: number;
  events?: Events;
  seed?: number;
};

export function optionsFor(disk: Disk, overrides: Overrides = {}): OpenOptions {
  const { segmentBytes = 64 * 1024 * 1024, events = new Events(), seed = 1, ...rest } = overrides;
  return {
    disk,
    hash,
    random: new SeededRandom(seed),
    // No test runs this clock, so `yield` must not wait for it.
    clock: Object.assign(new VirtualClock(), { yield: () => Promise.resolve() }),
    log: new MemoryLog(),
    path: DATA,
    cluster: CLUSTER,
    node: "n1",
    bootstrap: BOOTSTRAP,
    settings: { segmentBytes },
    events: {
      onStored: (writes) => events.onStored(writes),
      onFailure: (error) => events.onFailure(error),
      onFull: (error) => events.onFull(error),
      onSpace: () => events.onSpace(),
    },
    ...rest,
  };
}

export type Open = DataDirectory & {
  readonly events: Events;
  /** The rows of the decision tables that recovery has logged. */
  readonly decisions: readonly string[];
};

export async function openOn(disk: Disk, overrides: Overrides = {}): Promise<Open> {
  const events = overrides.events ?? new Events();
  const log = new MemoryLog();
  const opened = await openDataDirectory(optionsFor(disk, { log, ...overrides, events }));
  return { ...value(opened), events, decisions: loggedDecisions(log) };
}

/** The rows of the decision tables that recovery has logged. */
export function loggedDecisions(log: MemoryLog): string[] {
  return log.of("recovery decision").map(({ fields }) => String(fields.row));
}

export async function refusalOn(disk: Disk, overrides: Overrides = {}): Promise<StorageError> {
  const opened = await openDataDirectory(optionsFor(disk, overrides));
  if (opened.ok) await opened.value.release();
  assert.ok(!opened.ok, "it must be refused");
  return opened.error;
}

export function value<T>(result: Result<T, unknown>): T {
  if (!result.ok) assert.fail(JSON.stringify(result.error));
  return result.value;
}

export function failure<E>(result: Result<unknown, E>): E {
  assert.ok(!result.ok, "it must fail");
  return result.error;
}

export function entry(index: number, term: number, payload: Uint8Array | string = ""): Entry {
  const bytes = typeof payload === "string" ? utf8(payload) : payload;
  return { index, term, kind: "command", payload: bytes };
}

/** Entries `from` to `to`, each with its position as payload. */
export function entries(from: number, to: number, term: number): Entry[] {
  const all: Entry[] = [];
  for (let index = from; index <= to; index++) all.push(entry(index, term, `${index}@${term}`));
  return all;
}

export function write(id: number, parts: Partial<LogWrite>): LogWrite {
  return { id, entries: [], thenSend: [], ...parts };
}

export function hardState(term: number, vote: string | null = null, commit = 0): HardState {
  return { term, vote, commit };
}

export function snapshotAt(index: number, term: number): SnapshotRef {
  return { position: { index, term }, membership: BOOTSTRAP };
}

export async function appendAll(directory: Open, writes: readonly LogWrite[]): Promise<void> {
  const wanted = directory.events.stored.length + writes.length;
  for (const one of writes) directory.wal.append(one);
  await until(() => directory.events.stored.length >= wanted);
}

/** Waits for promises until `holds`. The simulated disk needs no real time. */
export async function until(holds: () => boolean, turns = 10_000): Promise<void> {
  for (let turn = 0; turn < turns && !holds(); turn++) await Promise.resolve();
  assert.ok(holds(), "it never happened");
}

/** A snapshot file of `blocks` blocks, as the state machine would write it. */
export async function createSnapshot(
  directory: DataDirectory,
  ref: SnapshotRef,
  blocks: readonly Uint8Array[] = [utf8("state")],
  level = 1,
): Promise<void> {
  const writer = value(directory.snapshots.create(ref, level));
  for (const block of blocks) value(await writer.append(block));
  value(await writer.finish(`digest of ${ref.position.index}`));
}

/** The entries as `1@1:payload`, for comparison. */
export function shown(list: readonly Entry[]): string[] {
  return list.map(({ index, term, payload }) =>
    `${index}@${term}:${new TextDecoder().decode(payload)}`
  );
}

/** Overwrites a part of a file, to simulate damage. */
export function overwrite(disk: Disk, path: string, offset: number, bytes: Uint8Array): void {
  const file = disk.open(path, "write");
  file.writeAt(offset, bytes);
  file.close();
}

export function cutTo(disk: Disk, path: string, sizeBytes: number): void {
  const file = disk.open(path, "write");
  file.truncate(sizeBytes);
  file.close();
}
