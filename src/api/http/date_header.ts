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

const WEEKDAYS = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
const MONTHS = "Mar Apr May Jun Jul Aug Sep Oct Nov Dec Jan Feb".split(" ");

/** Formats a time in seconds since 1970 for the Date header. */
export function httpDate(second: number): string {
  const day = Math.floor(second / 86_400);
  // Years are counted from March, so that the leap day is the last day of a year.
  const sinceMarch0 = day + 719_468;
  const era = Math.floor(sinceMarch0 / 146_097); // 400 years
  const dayOfEra = sinceMarch0 - era * 146_097;
  const leapDays = Math.floor(dayOfEra / 1_460) - Math.floor(dayOfEra / 36_524) +
    Math.floor(dayOfEra / 146_096);
  const yearOfEra = Math.floor((dayOfEra - leapDays) / 365);
  const dayOfYear = dayOfEra - 365 * yearOfEra - Math.floor(yearOfEra / 4) +
    Math.floor(yearOfEra / 100);
  const month = Math.floor((5 * dayOfYear + 2) / 153);
  const dayOfMonth = dayOfYear - Math.floor((153 * month + 2) / 5) + 1;
  const year = era * 400 + yearOfEra + (month >= 10 ? 1 : 0);
  const time = [second / 3_600 % 24, second / 60 % 60, second % 60];
  const [weekday, monthName] = [WEEKDAYS[day % 7], MONTHS[month]];
  const date = `${two(dayOfMonth)} ${monthName} ${String(year).padStart(4, "0")}`;
  return `${weekday}, ${date} ${time.map(two).join(":")} GMT`;
}

function two(part: number): string {
  return String(Math.floor(part)).padStart(2, "0");
}
