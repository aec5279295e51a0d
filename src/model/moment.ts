/** Moments of the past as people write them: a revision, a time, or an age. */

import { err, ok, parseDuration, type Result } from "../base/mod.ts";

/** A revision, a time in milliseconds since 1970, or the time since then. */
export type Moment = number | { readonly timeMs: number } | { readonly ageMs: number };

const REVISION = /^[1-9]\d{0,14}$/;
const TIME =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:[.,]\d{1,9})?)?))? ?(Z|UTC|[+-]\d\d(?::?\d\d)?)?$/i;

export const MOMENT_FORMS =
  "a revision above 0, an age such as 10m, or a time such as 2026-03-01T14:02:10Z";

/**
 * Parses a moment. A time without an offset is one in `zone`, and is refused if there is none. An
 * error is a clause that can follow "it".
 */
export function parseMoment(given: string, zone?: string): Result<Moment, string> {
  const text = given.trim();
  if (REVISION.test(text)) return ok(Number(text));
  const ageMs = parseDuration(text.replace(/ ago$/, ""));
  if (ageMs !== null) return ok({ ageMs });
  const [, date, time = "00:00", offset] = TIME.exec(text) ?? [];
  if (date === undefined) return err(`must be ${MOMENT_FORMS}`);
  const place = offset?.replace(/^z$/i, "UTC") ?? zone;
  if (place === undefined) return err("must end with its time zone, as in Z or +01:00");
  try {
    return timeIn(Temporal.PlainDateTime.from(`${date}T${time}`), place);
  } catch (error) {
    if (error instanceof RangeError) return err("is not a time of the calendar");
    throw error;
  }
}

function timeIn(time: Temporal.PlainDateTime, zone: string): Result<Moment, string> {
  const first = time.toZonedDateTime(zone, { disambiguation: "earlier" });
  const second = time.toZonedDateTime(zone, { disambiguation: "later" });
  if (first.equals(second)) return ok({ timeMs: first.epochMilliseconds });
  return err(
    first.toPlainDateTime().equals(time)
      ? `occurred twice in ${zone}; add ${first.offset} for the first, or ${second.offset}`
      : `does not exist in ${zone}, where the clocks were put forward`,
  );
}

/** Formats a time so that {@link parseMoment} reads it, as in `2026-03-01T14:02:10.500+01:00`. */
export function timeText(timeMs: number, zone = "UTC"): string {
  const time = Temporal.Instant.fromEpochMilliseconds(timeMs).toZonedDateTimeISO(zone);
  return time.toString({ fractionalSecondDigits: 3, timeZoneName: "never" })
    .replace("+00:00", "Z");
}
