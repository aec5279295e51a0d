/**
 * The cluster from whose data a restored one was made. Its nodes may return, and form a majority that
 * acknowledges writes. When they call the new cluster at the old addresses, it tells them to stop.
 */

import { assert, ByteWriter, decode, limits, type PublicKeyBytes } from "../base/mod.ts";
import type { Mutation, RecordSource } from "../kv/mod.ts";
import { type Book, readKeys, writeKeys } from "./book.ts";

export type Predecessor = {
  /** Its id in greetings, in hexadecimal. */
  readonly cluster: string;
  readonly origin: string;
  /** Of its members, which need them to call. */
  readonly keys: readonly PublicKeyBytes[];
};

const RECORD = { of: "setting", name: "predecessor" } as const;
/** The revision of the empty book that tells a node that its cluster has a successor. */
const SUCCEEDED = Number.MAX_SAFE_INTEGER;

export function storedPredecessor(state: RecordSource): Predecessor | null {
  const record = state.record(RECORD.of, RECORD.name);
  if (record === undefined) return null;
  const read = decode(record.body, (reader) => ({
    cluster: reader.text(),
    origin: reader.text(),
    keys: readKeys(reader),
  }));
  assert(read.ok, "only this file writes the record of the predecessor");
  return read.value;
}

/** Null deletes the record, which a backup may have brought. */
export function predecessorMutation(predecessor: Predecessor | null): Mutation {
  if (predecessor === null) return { kind: "deleteRecord", ...RECORD };
  const { cluster, origin, keys } = predecessor;
  const writer = new ByteWriter().text(cluster).text(origin);
  const body = writeKeys(writer, keys.slice(0, limits.nodesMax)).finish();
  return { kind: "setRecord", ...RECORD, body };
}

/** It is a removal, so that nodes of level 2 understand it too. */
export function successionNotice({ origin }: Predecessor): Book {
  return { origin, revision: SUCCEEDED, entries: [] };
}

export function isSuccessionNotice({ revision }: Book): boolean {
  return revision === SUCCEEDED;
}
