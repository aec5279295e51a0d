/**
 * The keys that a revoked token could write, kept while it owns leases. Its rules end with it, so
 * nothing else would tell the token that replaces it from a stranger.
 */

import { EMPTY, limits } from "../../../base/mod.ts";
import { type KeyRange, type KvState, type Mutation, RecordTable } from "../../../state/kv/mod.ts";

type FormerOwner = { readonly name: string; readonly writable: readonly KeyRange[] };

/** A revocation also deletes up to this many records whose leases have ended. */
const SWEPT_MAX = 16;

export const FORMER_OWNERS = new RecordTable<FormerOwner>({
  kind: "setting",
  prefix: "former-owner/",
  nameOf: ({ name }) => name,
  read: (reader, name) => {
    const writable: KeyRange[] = [];
    while (reader.remaining > 0) {
      const [start, end] = [reader.bytes(), reader.bytes()];
      writable.push({ start, end: end.length > 0 ? end : null });
    }
    return { name, writable };
  },
  write: (writer, { writable }) => {
    for (const { start, end } of writable) writer.bytes(start).bytes(end ?? EMPTY);
  },
});

/** What to write together with the revocation of a token. */
export function planFormerOwner(state: KvState, owner: FormerOwner): Mutation[] {
  const hasLeases = (name: string) => state.leases.pool.heldBy(name) > 0;
  const names = FORMER_OWNERS.names(state);
  const swept = names.filter((name) => !hasLeases(name)).slice(0, SWEPT_MAX);
  const isKept = hasLeases(owner.name) && names.length - swept.length < limits.formerOwnersMax &&
    FORMER_OWNERS.toRecord(owner, 0).body.length <= limits.recordBodyBytesMax;
  return [
    ...swept.map((name) => FORMER_OWNERS.delete(name)),
    ...isKept ? [FORMER_OWNERS.set(owner)] : [],
  ];
}
