/** The Date header of responses. */

import { type Clock, EMPTY, latin1Bytes } from "../../base/mod.ts";

/** Caches the Date header, so that it is formatted once a second for all connections. */
export class DateHeader {
  readonly #clock: Pick<Clock, "wallTime">;
  #second = NaN;
  #text = "";
  #line: Uint8Array = EMPTY;

  constructor(clock: Pick<Clock, "wallTime">) {
    this.#clock = clock;
  }

  /** The whole HTTP/1.1 header line, including CR LF. */
  line(): Uint8Array {
    this.text();
    return this.#line;
  }

  text(): string {
    const second = Math.floor(this.#clock.wallTime() / 1000);
    if (second !== this.#second) {
      this.#second = second;
      this.#text = httpDate(second);
      this.#line = latin1Bytes(`Date: ${this.#text}\r\n`);
    }
    return this.#text;
  }
}

const WEEKDAYS = "Mon Tue Wed Thu Fri Sat Sun".split(" ");
const MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(" ");

/** Formats a time in seconds since 1970 for the Date header. */
export function httpDate(second: number): string {
  const time = Temporal.Instant.fromEpochMilliseconds(1000 * second).toZonedDateTimeISO("UTC");
  const date = `${String(time.day).padStart(2, "0")} ${MONTHS[time.month - 1]} ${time.year}`;
  return `${WEEKDAYS[time.dayOfWeek - 1]}, ${date} ${time.toPlainTime()} GMT`;
}
