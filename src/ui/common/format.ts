/** Numbers and times as short text. */

const COUNT = new Intl.NumberFormat("en-US");
const ROUNDED = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });
const SHORT = new Intl.NumberFormat("en-US", { notation: "compact" });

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

export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 2 * 3_600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 2 * 86_400) return `${Math.floor(seconds / 3_600)} h`;
  return `${countText(Math.floor(seconds / 86_400))} days`;
}

/** Capitalises the text, and adds a full stop if it has none. */
export function asSentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? "" : "."}`;
}
