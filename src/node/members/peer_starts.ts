/**
 * The last start of each peer that this node has seen, stored in the file `peers`. It lets this
 * node recognise an older copy of a peer's data directory, even after its own restart.
 */

import { bytesEqual, ByteWriter, decode, limits } from "../../base/mod.ts";
import { readU8PrefixedList } from "../../members/mod.ts";
import type { PeerBootRecord, PeerBootRecordStore } from "../../peers/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { SideFile } from "../../storage/mod.ts";
import type { NodeOptions } from "../core/options.ts";

const ID_BYTES = 16;

export class PeerBootRecordFile implements PeerBootRecordStore {
  readonly file: SideFile;
  /** The last start of each peer, in order of change, so that the oldest is dropped first. */
  readonly #starts: Map<NodeId, PeerBootRecord>;
  #storing: Promise<unknown> = Promise.resolve();
  #isQueued = false;
  #isClosed = false;

  constructor({ ports, directory }: NodeOptions) {
    this.file = new SideFile({ ...ports, path: directory }, "peers");
    this.#starts = new Map(decodePeerBootRecords(this.file.found));
  }

  get(peer: NodeId): PeerBootRecord | undefined {
    return this.#starts.get(peer);
  }

  /** Records that a peer has started. A failed write of the file is harmless, and is ignored. */
  set(peer: NodeId, start: PeerBootRecord): void {
    const last = this.#starts.get(peer);
    const isKnown = last?.boot === start.boot && last.process === start.process &&
      bytesEqual(last.directory, start.directory);
    if (isKnown) return;
    this.#starts.delete(peer);
    this.#starts.set(peer, { ...start, directory: start.directory.slice() });
    if (this.#starts.size > limits.nodesMax) this.#starts.delete(this.#starts.keys().next().value!);
    if (this.#isQueued || this.#isClosed) return;
    this.#isQueued = true;
    this.#storing = this.#storing.then(() => {
      this.#isQueued = false;
      return this.file.store(encodeStarts(this.#starts));
    });
  }

  /** Waits for the last write of the file, so that the lock of the directory can be released. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#storing;
  }
}

function encodeStarts(starts: ReadonlyMap<NodeId, PeerBootRecord>): Uint8Array {
  const writer = new ByteWriter().u8(starts.size);
  for (const [peer, { directory, boot, process = 0 }] of starts) {
    writer.text(peer).raw(directory).u64(boot).u32(process);
  }
  return writer.finish();
}

/** Decodes the file `peers`. Returns an empty list if the file is missing or damaged. */
export function decodePeerBootRecords(file: SideFile["found"]): [NodeId, PeerBootRecord][] {
  if (!file.ok || file.value === undefined) return [];
  const read = decode(
    file.value,
    (reader) =>
      readU8PrefixedList(reader, (): [NodeId, PeerBootRecord] => {
        const [peer, directory, boot] = [reader.text(), reader.raw(ID_BYTES), reader.u64()];
        const process = reader.u32();
        return [peer, { directory, boot, ...process !== 0 && { process } }];
      }),
  );
  return read.ok ? read.value : [];
}
