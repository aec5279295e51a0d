/** Lists the first of many names in a message. */

import { listText } from "../../base/mod.ts";

const SHOWN_MAX = 5;

export function namesText(names: readonly string[]): string {
  const more = names.length - SHOWN_MAX;
  return listText(more > 0 ? [...names.slice(0, SHOWN_MAX), `${more} more`] : names);
}
