/** Combines places that lie close to each other in a file, so that one call reads them all. */

import { limits } from "../../base/mod.ts";
import type { Place } from "./types.ts";

/** Reading this many bytes in vain costs about as much as another call. */
const GAP_BYTES_MAX = 16 * 1024;

/** A part of a file. `members` are the positions of its places in the list that was given. */
export type Span = {
  readonly file: number;
  readonly offset: number;
  length: number;
  readonly members: number[];
};

export function spansOf(places: readonly Place[]): Span[] {
  const placeAt = (at: number) => places[at] as Place;
  const order = places.map((_, at) => at).sort((a, b) =>
    placeAt(a).file - placeAt(b).file || placeAt(a).offset - placeAt(b).offset
  );
  const spans: Span[] = [];
  for (const at of order) {
    const { file, offset, length } = placeAt(at);
    const last = spans.at(-1);
    const isNear = last?.file === file && offset <= last.offset + last.length + GAP_BYTES_MAX &&
      offset + length - last.offset <= limits.turnBytesMax;
    if (!isNear) spans.push({ file, offset, length, members: [at] });
    else {
      last.length = Math.max(last.length, offset + length - last.offset);
      last.members.push(at);
    }
  }
  return spans;
}
