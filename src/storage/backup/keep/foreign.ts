/** Makes a backup from the data of another database, such as etcd, while that data arrives. */

import { type Hash, utf8 } from "../../../base/mod.ts";
import {
  type Item,
  type Lease,
  type SnapshotDataHead,
  SnapshotDataWriter,
  type StateRecord,
} from "../../../state/kv/mod.ts";
import { SnapshotStream } from "../../mod.ts";

export type ImportedDatabase = SnapshotDataHead & {
  /** A text that identifies the source database. The backup's cluster id is derived from it. */
  readonly source: string;
  /** The records of its users and roles. */
  readonly records?: readonly StateRecord[];
  /** The data of the source database. An error that this iterable throws cancels the backup. */
  readonly parts: AsyncIterable<ImportedDataBatch>;
};

export type ImportedDataBatch = {
  /** The leases that no earlier part had. */
  readonly leases: readonly Lease[];
  readonly items: readonly (readonly [key: Uint8Array, item: Item])[];
};

const ID_BYTES = 16;

/** Yields the bytes of the backup file. Each chunk is valid until the next one is requested. */
export async function* encodeImportAsBackup(
  hash: Hash,
  data: ImportedDatabase,
): AsyncGenerator<Uint8Array, void, undefined> {
  const snapshotData = new SnapshotDataWriter(hash, data.records);
  const file = new SnapshotStream(hash);
  const position = { index: data.revision, term: 1 };
  yield* file.head({
    cluster: hash.sha256(utf8(data.source)).slice(0, ID_BYTES),
    ref: { position, membership: { voters: [], learners: [] } },
    level: snapshotData.level,
  });
  yield* file.blocks(snapshotData.begin(data));
  for await (const { leases, items } of data.parts) {
    yield* file.blocks(snapshotData.leases(leases));
    yield* file.blocks(snapshotData.items(items));
  }
  yield* file.trailer(snapshotData.digest);
}
