/** Builds the parts that several etcd responses share: headers, key-values and long lists. */

import { limits, utf8 } from "../../base/mod.ts";
import {
  type Item,
  itemVersionOrRevision,
  type Pauser,
  type Revision,
  type Service,
} from "../service/mod.ts";
import type { Encodable, StreamedList } from "../protobuf/schema.ts";
import type { HEADER, KEY_VALUE } from "./messages.ts";

export type Header = Encodable<typeof HEADER>;
export type KeyValueMessage = Encodable<typeof KEY_VALUE>;

const FNV_OFFSET = 0xcbf29ce484222325n;
const FNV_PRIME = 0x100000001b3n;

/** Caches the cluster and member ids, because the header of every response contains them. */
const ids = new WeakMap<Service, { origin: string | null; cluster: bigint; member: bigint }>();

/** Builds a response header. `revision` defaults to the last one applied or acknowledged here. */
export function buildResponseHeader(service: Service, revision?: Revision): Header {
  const position = service.position;
  const { id, origin, term } = position;
  let known = ids.get(service);
  if (known?.origin !== origin) {
    ids.set(
      service,
      known = { origin, cluster: numericMemberId(origin, ""), member: numericMemberId(origin, id) },
    );
  }
  return {
    cluster_id: known.cluster,
    member_id: known.member,
    revision: revision ?? position.revision,
    raft_term: term,
  };
}

/**
 * The numeric id of a member, equal on all nodes: an FNV-1a hash, cut to 53 bits for JavaScript.
 */
export function numericMemberId(origin: string | null, member: string): bigint {
  let hash = FNV_OFFSET;
  for (const byte of utf8(`${origin} ${member}`)) {
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * FNV_PRIME);
  }
  return hash >> 11n;
}

export function keyValueOf(key: Uint8Array, item: Item): KeyValueMessage {
  return {
    key,
    create_revision: itemVersionOrRevision(item, "created"),
    mod_revision: item.revision,
    version: itemVersionOrRevision(item, "version"),
    value: item.value,
    lease: item.lease,
  };
}

/** Maps `values`; a long list is mapped in batches, so other requests are served in between. */
export function mapInBatches<T, U>(
  values: readonly T[],
  convert: (value: T) => U,
  turns: Pauser,
): U[] | StreamedList<U> {
  const { rangeItemsPerTurnMax: countMax } = limits;
  if (values.length <= limits.keptItemsMax) return values.map(convert);
  return async function* () {
    for (let at = 0; at < values.length; at += countMax) {
      await turns.pause();
      yield values.slice(at, at + countMax).map(convert);
    }
  };
}
