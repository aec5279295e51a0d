/** Numbers and times as short text. */

import { printableText, shortDurationText } from "../../../base/mod.ts";
import type { PastChange } from "../../../client/mod.ts";
import type { HistoryReach } from "../../../model/diagnosis/mod.ts";

const COUNT = new Intl.NumberFormat("en-US");
const ROUNDED = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });
const SHORT = new Intl.NumberFormat("en-US", { notation: "compact" });
const TIME = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });
const DAY = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric" });

/** The time of day, with the day unless that is today. */
export function momentText(timeMs: number): string {
  const isToday = new Date(timeMs).toDateString() === new Date().toDateString();
  return `${isToday ? "" : `${DAY.format(timeMs)} `}${TIME.format(timeMs)}`;
}

/** Who or what has made a change. Empty for a caller without a name. */
export function authorText({ author, cause }: Pick<PastChange, "author" | "cause">): string {
  const why = cause && (cause === "expiry" ? "expired" : "lease ended");
  return [author && printableText(author), why].filter(Boolean).join(", ");
}

export function countText(count: number): string {
  return COUNT.format(count);
}

/** Formats a count briefly, as in "12K". */
export function shortCountText(count: number): string {
  return SHORT.format(count);
}

/** Formats a count with its noun, as in "1 key" and "2 keys". */
export function pluralText(count: number, noun: string): string {
  return `${countText(count)} ${noun}${count === 1 ? "" : "s"}`;
}

export function roundedText(value: number): string {
  return ROUNDED.format(value);
}

/** How far back a history reaches. */
export function reachText(reach: HistoryReach | undefined): string | undefined {
  if (reach === undefined) return undefined;
  const { ageMs, oldestRevision, isFetching } = reach;
  if (oldestRevision === 0 && !isFetching) return "from the start";
  const text = ageMs === undefined
    ? `from revision ${oldestRevision}`
    : `last ${shortDurationText(ageMs)}`;
  return isFetching ? `${text}, fetching` : text;
}

/** Capitalises the text, and adds a full stop if it has none. */
export function asSentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? "" : "."}`;
}
