/**
 * The differences between two values.
 *
 * Duty: compare two texts line by line, for `keva diff` and the web UI. Invariants: the work is
 * limited, whatever the values are.
 */

import { diffArrays } from "diff";
import { fromUtf8 } from "../../base/mod.ts";

/** `skipped` stands for unchanged lines that are left out. */
export type DiffLine = {
  readonly kind: "removed" | "added" | "same" | "skipped";
  readonly text: string;
};

const CONTEXT_LINES = 2;
/** The time for a comparison grows with the product of these two. */
const [LINES_MAX, CHANGED_LINES_MAX] = [20_000, 1_000];

/** The changed lines, and a few around them. Null for bytes that are no text, or differ too much. */
export function lineDiff(before: Uint8Array, after: Uint8Array): DiffLine[] | null {
  const [old, now] = [linesOf(before), linesOf(after)];
  const parts = old && now && diffArrays(old, now, { maxEditLength: CHANGED_LINES_MAX });
  if (!parts) return null;
  // What follows the last line end is no line, unless only one of the texts has that line end.
  const last = parts.at(-1);
  if (last?.value.at(-1) === "" && !last.added && !last.removed) last.value.pop();
  return parts.flatMap(({ added, removed, value }, at): DiffLine[] => {
    const kind = added ? "added" : removed ? "removed" : "same";
    const lines = value.map((text): DiffLine => ({ kind, text }));
    const head = at === 0 ? 0 : CONTEXT_LINES;
    const tail = at === parts.length - 1 ? 0 : CONTEXT_LINES;
    const count = lines.length - head - tail;
    if (kind !== "same" || count < 2) return lines;
    return lines.toSpliced(head, count, { kind: "skipped", text: `${count} unchanged lines` });
  });
}

function linesOf(value: Uint8Array): string[] | null {
  const text = fromUtf8(value);
  const lines = text.ok && !text.value.includes("\0")
    ? text.value.split("\n", LINES_MAX + 1)
    : null;
  return lines && lines.length <= LINES_MAX ? lines : null;
}
