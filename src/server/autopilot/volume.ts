/** A replica's data directory, and what the autopilot remembers there (storage/FORMAT.md). */

import { ByteWriter, decode, DiskError, err, ok, type Result } from "../../base/mod.ts";
import {
  decodeRegistry,
  isClusterReplacedNotice,
  type MemberRegistry,
} from "../../consensus/members/mod.ts";
import {
  checkDirectoryHasNoData,
  describeStorageError,
  discardData,
  mayHaveIdentity,
  readSideFile,
  SideFile,
  type StorageError,
  syncAncestors,
} from "../../storage/mod.ts";
import type { AutopilotOptions } from "./options.ts";

/**
 * How far the setup of the volume is. In `joining`, data without an identity file is left from an
 * interrupted join, and is discarded. In `founding`, the new cluster has admitted nobody yet.
 */
const STAGES = ["settled", "joining", "founding"] as const;

type VolumeState = {
  readonly stage: typeof STAGES[number];
  readonly hasSeenCluster: boolean;
  /** The id of the only founding attempt that this replica supports; empty if there is none. */
  readonly promise: string;
};

const BLANK: VolumeState = { stage: "settled", hasSeenCluster: false, promise: "" };

export class Volume {
  readonly file: SideFile;
  readonly #place: AutopilotOptions["ports"] & { readonly path: string };
  #state: VolumeState;
  #written: Promise<unknown> = Promise.resolve();

  constructor({ ports, directory: path }: AutopilotOptions) {
    this.#place = { ...ports, path };
    this.file = new SideFile(this.#place, "autopilot");
    const read = this.file.found;
    const state = read.ok ? read.value && decodeState(read.value) : read;
    // A damaged file may have said that a cluster exists, so this assumes that it did.
    if (state === undefined) this.#state = BLANK;
    else this.#state = state.ok ? state.value : { ...BLANK, hasSeenCluster: true };
  }

  get state(): VolumeState {
    return this.#state;
  }

  /** Whether the directory has the data of a node, even if that is unreadable. */
  get hasData(): boolean {
    if (checkDirectoryHasNoData(this.#place).ok) return false;
    // During a join, the data is complete only once the file `identity`, written last, exists.
    return this.#state.stage !== "joining" || mayHaveIdentity(this.#place);
  }

  /** Whether the data belongs to a current member. Such data must never be discarded. */
  get isMember(): boolean {
    return this.hasData && this.removal === null;
  }

  /** The stored notice that this node was removed from a cluster that still exists, or null. */
  get removal(): MemberRegistry | null {
    const read = this.hasData ? readSideFile(this.#place, "members") : undefined;
    const registry = read?.ok && read.value !== undefined ? decodeRegistry(read.value) : undefined;
    const isRemoval = registry?.ok && registry.value.entries.length === 0;
    return isRemoval && !isClusterReplacedNotice(registry.value) ? registry.value : null;
  }

  /** Stores a change of `state`. Concurrent callers see it at once, before it is durable. */
  async update(change: Partial<VolumeState>): Promise<Result<void, string>> {
    const bytes = encodeState(this.#state = { ...this.#state, ...change });
    const written = this.#written.then(() => this.#write(bytes));
    this.#written = written;
    return await written;
  }

  async #write(bytes: Uint8Array): Promise<Result<void, string>> {
    const { disk, path } = this.#place;
    try {
      // A power loss could undo a newly created directory, so its parents are synced.
      await syncAncestors(disk, path);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return err(`cannot sync ${error.path}: ${error.reason}`);
    }
    return described(await this.file.store(bytes));
  }

  /** Fails if a member's data has appeared in the directory, as it may still be being copied. */
  checkVacant(): Result<void, string> {
    if (!this.isMember) return ok();
    return err(`${this.#place.path} has data now; when that is complete, restart this replica`);
  }

  /** Empties the directory for a join. */
  async clear(): Promise<Result<void, string>> {
    const vacant = this.checkVacant();
    if (!vacant.ok) return vacant;
    const stored = await this.update({ stage: "joining", hasSeenCluster: true });
    return stored.ok ? described(await discardData(this.#place)) : stored;
  }
}

function described(result: Result<void, StorageError>): Result<void, string> {
  return result.ok ? ok() : err(describeStorageError(result.error));
}

function encodeState({ stage, hasSeenCluster, promise }: VolumeState): Uint8Array {
  return new ByteWriter().u8(STAGES.indexOf(stage)).u8(Number(hasSeenCluster)).text(promise)
    .finish();
}

function decodeState(bytes: Uint8Array): Result<VolumeState, string> {
  return decode(bytes, (reader) => ({
    stage: STAGES[reader.tag([...STAGES.keys()], "stage")] as VolumeState["stage"],
    hasSeenCluster: reader.flag(),
    promise: reader.text(),
  }));
}
