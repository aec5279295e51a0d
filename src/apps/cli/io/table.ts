/** Aligned columns for a terminal. */

import { printableText } from "../../../base/mod.ts";

/** A number, with or without a unit, or "-" for an unknown one. */
const NUMBER = /^(?:\d+(?:\.\d+)?(?: ms)?|-)$/;

/**
 * Formats rows as a table, the first as its heading. Columns of numbers are aligned to the right.
 * Control characters are escaped, because cells may come from a server.
 */
export function table(given: readonly (readonly string[])[]): string {
  const rows = given.map((row) => row.map(printableText));
  const [heading = [], ...body] = rows;
  const columns = heading.map((title, column) => {
    const cells = body.map((row) => row[column] ?? "");
    const width = cells.reduce((most, cell) => Math.max(most, cell.length), title.length);
    return { width, isNumber: cells.length > 0 && cells.every((cell) => NUMBER.test(cell)) };
  });
  return rows.map((row) =>
    row.map((cell, column) => {
      const { width, isNumber } = columns[column] ?? { width: 0, isNumber: false };
      return isNumber ? cell.padStart(width) : cell.padEnd(width);
    }).join("  ").trimEnd() + "\n"
  ).join("");
}
