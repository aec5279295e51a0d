/** Puts items that are read while they are sent into a repeated field. */

import { NetworkError } from "../../base/mod.ts";
import type { ItemStream, ServiceError } from "../service/mod.ts";
import type { StreamedList } from "./schema.ts";

/** Breaks a response off, because just ending it would make it look complete. */
export class ItemsMissingError extends NetworkError {
  constructor(readonly failure: ServiceError) {
    super("reset", failure.detail);
  }
}

export function streamedListOf<One, T>(
  items: ItemStream<One>,
  convert: (found: One) => T,
): StreamedList<T> {
  const list: StreamedList<T> = async function* (use) {
    for await (const page of items(use)) {
      if (page === null) throw new ItemsMissingError(items.failure());
      yield page.map(convert);
    }
  };
  return Object.assign(list, { heldBytes: items.heldBytes });
}
