/**
 * Stores the latest known boot number of each peer in the file `peers`. A peer that connects with a
 * lower number runs on an old copy of its data directory. The file lets this node detect that even
 * after this node has restarted.
 */

import { bytesEqual, ByteWriter, decode, limits } from "../../base/mod.ts";
import { readU8PrefixedList } from "../../consensus/members/mod.ts";
import type { PeerBootRecord, PeerBootRecordStore } from "../../consensus/peers/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import { SideFile } from "../../storage/mod.ts";
import type { NodeOptions } from "../core/options.ts";

const ID_BYTES = 16;

export class PeerBootRecordFile implements PeerBootRecordStore {
  readonly file: SideFile;
  /** The latest boot of each peer. The least recently updated comes first, and is evicted first. */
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

  /** Records a peer's latest boot in memory and in the file `peers`. A failed write is ignored. */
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

  /** Stops writing the file `peers`. Await it before unlocking the data directory. */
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
