/** The time zone of the user. */

import { tryOrUndefined } from "../calls.ts";

/**
 * Undefined if `variable`, the value of TZ, names no zone of the IANA database. The runtime takes a
 * rule such as `JST-9` for UTC, so times would silently differ from those of `date`.
 */
export function timeZoneOf(variable: string | undefined): string | undefined {
  if (variable === "") return "UTC";
  const name = variable?.replace(/^:?(.*\/zoneinfo\/)?/, "");
  if (name === undefined) return Temporal.Now.timeZoneId();
  return tryOrUndefined(() => Temporal.Now.zonedDateTimeISO(name).timeZoneId);
}
