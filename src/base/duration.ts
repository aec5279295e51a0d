/** Durations as people write them in flags and settings. */

const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 7 * 86_400_000,
  y: 365 * 86_400_000,
};
const PART = /(\d{1,15}(?:\.\d{1,9})?)\s*(ms|min|[smhdwy])\s*/g;

/**
 * Parses a duration such as `500ms`, `1.5h` or `1h30m` into whole milliseconds. Null if `text` is
 * not one. Capitals are refused, because whoever writes 6M means months, not minutes.
 */
export function parseDuration(text: string): number | null {
  let ms: number | null = null;
  let lastUnitMs = Infinity;
  const rest = text.trim().replace(PART, (part, count: string, unit: string) => {
    const unitMs = UNITS_MS[unit] as number;
    // `48h 30d` is a list that lacks its comma.
    if (unitMs >= lastUnitMs) return part;
    lastUnitMs = unitMs;
    ms = (ms ?? 0) + Number(count) * unitMs;
    return "";
  });
  return rest === "" && ms !== null ? Math.round(ms) : null;
}

/** Formats a duration for tables, as in "3 h", in the largest unit that gives at least 2. */
export function shortDurationText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 2 * 3_600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 2 * 86_400) return `${Math.floor(seconds / 3_600)} h`;
  return `${Math.floor(seconds / 86_400)} days`;
}
