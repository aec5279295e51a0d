/**
 * The increments of a data directory: snapshot files without items, which only make a start quicker.
 * They hold no value files, and nothing is deleted because of them, so losing one loses nothing.
 *
 * Their names end like those of temporary files, so every release deletes them at a start. That is
 * necessary, because the node may then reuse the numbers of the value files that they name.
 */

import type { Result } from "../../base/mod.ts";
import type { Index, Position, SnapshotRef } from "../../consensus/raft/mod.ts";
import { type StorageError, tryDisk } from "../format/errors.ts";
import { TEMP_SUFFIX } from "../format/segment.ts";
import { snapshotName, snapshotPosition } from "../format/snapshot_file.ts";
import type { IncrementStore, SnapshotReader, SnapshotWriter } from "../types.ts";
import type { SnapshotContext } from "./context.ts";
import { SnapshotFileReader } from "./reader.ts";
import { SnapshotFileWriter } from "./writer.ts";

const SUFFIX = `.increment${TEMP_SUFFIX}`;
/** The log may not have stored yet that the newest one is committed, so one more is kept. */
const KEPT = 2;

export class IncrementFiles implements IncrementStore {
  readonly #context: SnapshotContext;

  constructor(context: Omit<SnapshotContext, "naming" | "added">) {
    this.#context = {
      ...context,
      naming: () => {},
      added: () => this.removeThrough(this.positions()[KEPT]?.index ?? 0),
    };
  }

  positions(): Position[] {
    return this.#list().filter(({ name }) => name.endsWith(SUFFIX)).map(({ position }) => position)
      .reverse();
  }

  create(ref: SnapshotRef, level: number): Result<SnapshotWriter, StorageError> {
    const head = { cluster: this.#context.cluster, ref, level, valueFiles: [] };
    return tryDisk(() => new SnapshotFileWriter(this.#context, head, nameOf(ref.position)));
  }

  open(position: Position): Result<SnapshotReader, StorageError> {
    const { disk, hash, cluster, path } = this.#context;
    const file = tryDisk(() => disk.open(`${path}/${nameOf(position)}`, "read"));
    if (!file.ok) return file;
    return SnapshotFileReader.open(file.value, { hash, cluster, position, closed: () => {} });
  }

  /** One that is being written is removed too, and its writer then fails. */
  removeThrough(index: Index): void {
    const { disk, path } = this.#context;
    for (const { name, position } of this.#list()) {
      // After a failure, the next removal or the next start tries again.
      if (position.index <= index) tryDisk(() => disk.remove(`${path}/${name}`));
    }
  }

  #list(): { readonly name: string; readonly position: Position }[] {
    const names = tryDisk(() => this.#context.disk.list(this.#context.path));
    return (names.ok ? names.value : []).flatMap((name) => {
      const position = incrementPosition(name);
      return position === undefined ? [] : { name, position };
    });
  }
}

/** The position of the increment with this file name, also while it is being written. */
export function incrementPosition(name: string): Position | undefined {
  const end = name.indexOf(SUFFIX);
  return end < 0 ? undefined : snapshotPosition(name.slice(0, end));
}

function nameOf(position: Position): string {
  return snapshotName(position) + SUFFIX;
}
